package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// cleaner measures log compaction and its effect on the latency of other clients.
func (b builder) cleaner() workload {
	size, segment := 1024, max(b.scaled(128<<20), 2<<20)
	keys := b.scaled(5e5)
	paced := b.pacedLatency(20_000)
	n := 10 * keys
	return workload{name: "cleaner", columns: []string{"clean_s", "mb_per_cpu_s", "peak_mb", "before_p99_ms", "p99_ms"},
		what: fmt.Sprintf("Compaction of %.1f GB: %d records of %d bytes with %d keys. Meanwhile, a client "+
			"produces and consumes as in the end-to-end-20k workload. mb_per_cpu_s is the topic's size before "+
			"compaction divided by the broker's CPU time, excluding the time spent serving that client. peak_mb is "+
			"the broker's peak memory during compaction. before_p99_ms and p99_ms are the client's latencies "+
			"before and during compaction, as medians of short runs.", float64(n*size)/1e9, n, size, keys),
		skip:   func(system string) bool { return system != "gregor" && system != b.base() },
		output: suite, warm: paced.run, pace: "p50_ms", rehearse: true,
		run: func(r *cluster, d time.Duration) (figures, error) {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
			defer cancel()
			admin, topic := r.admin, r.newName("compacted")
			err := r.createTopic(topic, topicSpec{1, map[string]string{
				"cleanup.policy": "compact", "segment.bytes": strconv.Itoa(segment), "min.compaction.lag.ms": "86400000",
			}})
			if err != nil {
				return nil, err
			}
			if _, err := r.generate("franz", "-mode", "produce", "-addr", r.addr(), "-topic", topic, "-count", n, "-size", size, "-keys", keys); err != nil {
				return nil, err
			}
			latency := func() (figures, error) { return paced.run(r, d) }
			b.settle()
			var before []float64
			cpu, began := r.cpu(), time.Now()
			for range 5 {
				f, err := latency()
				if err != nil {
					return nil, err
				}
				before = append(before, f["p99_ms"])
			}
			loadCPU := (r.cpu() - cpu) / time.Since(began).Seconds()

			r.resetPeak()
			if _, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "min.compaction.lag.ms", Value: kadm.StringPtr("0")}}, topic); err != nil {
				return nil, err
			}
			cpu, began = r.cpu(), time.Now()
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
				dirs, err := admin.DescribeAllLogDirs(ctx, kadm.TopicsSet{topic: {0: {}}})
				if err != nil {
					return nil, err
				}
				now := int64(0)
				dirs.Each(func(d kadm.DescribedLogDir) { now += d.Size() })
				if same++; now != last || now > int64(n*size/2) {
					last, same = now, 0
					elapsed, used = time.Since(began).Seconds(), r.cpu()-cpu
				}
			}
			slices.Sort(before)
			slices.Sort(during)
			return figures{
				"clean_s": elapsed, "mb_per_cpu_s": float64(n*size) / 1e6 / (used - loadCPU*elapsed),
				"peak_mb": r.memory(peakMB), "before_p99_ms": before[len(before)/2], "p99_ms": during[len(during)/2],
			}, nil
		}}
}
