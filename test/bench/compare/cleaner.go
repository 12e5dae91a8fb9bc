package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/cputime"
)

// cleaner measures log compaction and its effect on the latency of other clients.
func (b builder) cleaner() workload {
	const size, segment = 1024, 128 << 20
	keys := b.scaled(1e6)
	n := 10 * keys
	return workload{name: "cleaner", columns: []string{"clean_s", "mb_per_cpu_s", "peak_mb", "before_p99_ms", "p99_ms"},
		what: fmt.Sprintf("Compaction of %.1f GB: %d records of %d bytes with %d keys. Meanwhile, a client "+
			"produces and consumes as in the end-to-end-20k workload. mb_per_cpu_s is the topic's size before "+
			"compaction divided by the broker's CPU time, excluding the time spent serving that client. peak_mb is "+
			"the broker's peak memory during compaction. before_p99_ms and p99_ms are the client's latencies "+
			"before and during compaction, as medians of 3-second runs.", float64(n*size)/1e9, n, size, keys),
		skip: func(system string) bool { return system != "gregor" && system != b.base() },
		run: func(r *broker) (figures, error) {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
			defer cancel()
			client, err := kgo.NewClient(kgo.SeedBrokers(r.addr()))
			if err != nil {
				return nil, err
			}
			defer client.Close()
			admin := kadm.NewClient(client)
			_, err = admin.CreateTopic(ctx, 1, 1, map[string]*string{
				"cleanup.policy": kadm.StringPtr("compact"), "segment.bytes": kadm.StringPtr(strconv.Itoa(segment)), "min.compaction.lag.ms": kadm.StringPtr("86400000"),
			}, "compacted")
			if err != nil {
				return nil, err
			}
			if err := createTopic(r.addr(), "paced", suitePartitions); err != nil {
				return nil, err
			}
			r.prewarm(float64(n * size))
			if _, _, err := r.load(1, b.tool("franz"), "-mode", "produce", "-addr", r.addr(), "-topic", "compacted", "-count", strconv.Itoa(n), "-size", strconv.Itoa(size), "-keys", strconv.Itoa(keys)); err != nil {
				return nil, err
			}
			latency := func() (figures, error) {
				f, out, err := r.load(1, b.tool("rdload"), "latency", r.addr(), "paced", "60000", "100", "20000", "p:linger.ms=1")
				if err != nil {
					return nil, err
				}
				return f, f.jsonFigures(out)
			}
			syscall.Sync() // otherwise the disk would still be busy writing the topic
			var before []float64
			cpu, began := 0.0, time.Now()
			for round := range 7 {
				if round == 2 { // the first rounds are a warm-up
					before, cpu, began = nil, cputime.Seconds(r.pid()), time.Now()
				}
				f, err := latency()
				if err != nil {
					return nil, err
				}
				before = append(before, f["p99_ms"])
			}
			loadCPU := (cputime.Seconds(r.pid()) - cpu) / time.Since(began).Seconds()

			r.resetPeak()
			if _, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "min.compaction.lag.ms", Value: kadm.StringPtr("0")}}, "compacted"); err != nil {
				return nil, err
			}
			cpu, began = cputime.Seconds(r.pid()), time.Now()
			var during []float64
			// The broker compacts in several passes. Compaction counts as finished once the topic has shrunk to less
			// than half its original size, and the size stays the same for three more runs of the load generator.
			var elapsed, used float64
			for last, same := int64(0), 0; same < 3; {
				f, err := latency()
				if err != nil {
					return nil, err
				}
				during = append(during, f["p99_ms"])
				dirs, err := admin.DescribeAllLogDirs(ctx, kadm.TopicsSet{"compacted": {0: {}}})
				if err != nil {
					return nil, err
				}
				now := int64(0)
				dirs.Each(func(d kadm.DescribedLogDir) { now += d.Size() })
				if same++; now != last || now > int64(n*size/2) {
					last, same = now, 0
					elapsed, used = time.Since(began).Seconds(), cputime.Seconds(r.pid())-cpu
				}
			}
			slices.Sort(before)
			slices.Sort(during)
			return figures{
				"clean_s": elapsed, "mb_per_cpu_s": float64(n*size) / 1e6 / (used - loadCPU*elapsed),
				"peak_mb": peakMB(r.pid()), "before_p99_ms": before[len(before)/2], "p99_ms": during[len(during)/2],
			}, nil
		}}
}

// trickle measures many partitions with little traffic each.
func (b builder) trickle() workload {
	const interval = 10 * time.Millisecond
	n := b.scaled(10_000)
	return workload{name: "trickle", columns: []string{"cores", "p50_ms", "p99_ms"},
		what: fmt.Sprintf("franz-go, one record per second to each of %d partitions. cores is the broker's CPU "+
			"time per second.", n),
		run: func(r *broker) (figures, error) {
			for i := range (n + 99) / 100 {
				if err := createTopic(r.addr(), fmt.Sprintf("many-%d", i), 100); err != nil {
					return nil, err
				}
			}
			client, err := kgo.NewClient(kgo.SeedBrokers(r.addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
			if err != nil {
				return nil, err
			}
			defer client.Close()
			results := make(chan result, n)
			next := 0
			send := func(seconds int) {
				tick := time.NewTicker(interval)
				defer tick.Stop()
				for range seconds * int(time.Second/interval) {
					<-tick.C
					for range n * int(interval) / int(time.Second) {
						sent := time.Now()
						record := &kgo.Record{Topic: fmt.Sprintf("many-%d", next%n/100), Partition: int32(next % n % 100), Value: make([]byte, 100)}
						client.Produce(context.Background(), record, func(_ *kgo.Record, err error) { results <- result{time.Since(sent), err} })
						next++
					}
				}
			}
			collect := func(count int) (took []time.Duration, err error) {
				for range count {
					r := <-results
					if r.err != nil {
						return nil, r.err
					}
					took = append(took, r.took)
				}
				slices.Sort(took)
				return took, nil
			}
			perSecond := n * int(interval) / int(time.Second) * int(time.Second/interval)
			go send(5)
			if _, err := collect(5 * perSecond); err != nil {
				return nil, err
			}
			cpu, began := cputime.Seconds(r.pid()), time.Now()
			go send(10)
			took, err := collect(10 * perSecond)
			if err != nil {
				return nil, err
			}
			return figures{
				"cores":  (cputime.Seconds(r.pid()) - cpu) / time.Since(began).Seconds(),
				"p50_ms": milliseconds(took[len(took)/2]), "p99_ms": milliseconds(took[len(took)*99/100]),
			}, nil
		}}
}

// result is the outcome of producing a record: the time until the broker acknowledged it, or an error.
type result struct {
	took time.Duration
	err  error
}
