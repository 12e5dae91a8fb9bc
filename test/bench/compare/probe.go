package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/payload"
	"github.com/gregorhq/gregor/test/harness"
)

// probe is a producer with default settings that sends a record to each partition every few milliseconds. The timing of
// the acknowledgements shows how a failure affects users.
type probe struct {
	client     *kgo.Client
	seeds      []string
	topic      string
	partitions int32
	stop       chan struct{}
	stopped    sync.WaitGroup

	mu        sync.Mutex
	last      []time.Time     // time of the last acknowledgement, by partition
	longest   []time.Duration // longest time between two acknowledgements, by partition
	latencies []time.Duration // time from produce to acknowledgement
	acked     [][]time.Time   // when a record was acknowledged, or the zero time, by partition and number
	failed    []error
}

const (
	probeEvery = 5 * time.Millisecond
	probeMagic = "probe" // prefix of each value, followed by the 8-byte record number
	probeSize  = 100     // size of each value in bytes
)

func startProbe(c *cluster, topic string, partitions int32) (*probe, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.brokers().Addresses()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return nil, err
	}
	p := &probe{client: client, seeds: c.brokers().Addresses(), topic: topic, partitions: partitions, stop: make(chan struct{}),
		last: make([]time.Time, partitions), longest: make([]time.Duration, partitions), acked: make([][]time.Time, partitions)}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for n := range partitions {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: n, Value: []byte("first")}).FirstErr(); err != nil {
			client.Close()
			return nil, err
		}
	}
	p.reset()
	p.stopped.Go(p.run)
	return p, nil
}

func (p *probe) run() {
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	for number := uint64(0); ; number++ {
		select {
		case <-p.stop:
			return
		case <-tick.C:
		}
		for n := range p.partitions {
			value := payload.Random(probeSize)
			binary.BigEndian.PutUint64(value[copy(value, probeMagic):], number)
			sent := time.Now()
			p.client.Produce(context.Background(), &kgo.Record{Topic: p.topic, Partition: n, Value: value}, func(_ *kgo.Record, err error) { p.acknowledged(n, number, sent, err) })
		}
	}
}

func (p *probe) acknowledged(n int32, number uint64, sent time.Time, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.failed = append(p.failed, fmt.Errorf("partition %d: %w", n, err))
		return
	}
	for uint64(len(p.acked[n])) <= number {
		p.acked[n] = append(p.acked[n], time.Time{})
	}
	now := time.Now()
	p.acked[n][number] = now
	p.latencies = append(p.latencies, now.Sub(sent))
	p.longest[n] = max(p.longest[n], now.Sub(p.last[n]))
	p.last[n] = now
}

// ackedAt returns when a record was acknowledged, or the zero time.
func (p *probe) ackedAt(partition int32, number uint64) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	if acked := p.acked[partition]; number < uint64(len(acked)) {
		return acked[number]
	}
	return time.Time{}
}

// reset starts a new measurement. It keeps the list of acknowledged records.
func (p *probe) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for n := range p.last {
		p.last[n], p.longest[n] = time.Now(), 0
	}
	p.latencies = p.latencies[:0]
}

// waitForAcks waits until each partition has acknowledged a record after time t.
func (p *probe) waitForAcks(t time.Time, timeout time.Duration) error {
	try := harness.Until("each partition acknowledges a record", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return !slices.ContainsFunc(p.last, func(last time.Time) bool { return last.Before(t) })
	})
	return harness.AwaitEvery(context.Background(), 10*time.Millisecond, timeout, try)
}

// pause returns the longest time without an acknowledgement in any partition since the last reset.
func (p *probe) pause() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	worst := time.Duration(0)
	for n, longest := range p.longest {
		worst = max(worst, longest, time.Since(p.last[n]))
	}
	return worst
}

// percentile returns a percentile of the latencies since the last reset.
func (p *probe) percentile(q float64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.latencies) == 0 {
		return 0
	}
	slices.Sort(p.latencies)
	return p.latencies[min(int(q*float64(len(p.latencies))), len(p.latencies)-1)]
}

// close stops the producer and returns the number of failed records and the first error.
func (p *probe) close() (failures int, first error) {
	close(p.stop)
	p.stopped.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_ = p.client.Flush(ctx)
	p.client.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.failed) > 0 {
		first = p.failed[0]
	}
	return len(p.failed), first
}

// probeNumber returns the record number in a probe record's value. It returns false for any other record.
func probeNumber(value []byte) (number uint64, ok bool) {
	if len(value) != probeSize || string(value[:len(probeMagic)]) != probeMagic {
		return 0, false
	}
	return binary.BigEndian.Uint64(value[len(probeMagic):]), true
}

// outcome summarizes what happened to a probe's records.
type outcome struct{ acknowledged, lost, duplicates int }

// readBack reads the whole topic after the probe is closed, and compares it with the acknowledged records.
func (p *probe) readBack() (o outcome, err error) {
	from := map[int32]kgo.Offset{}
	for n := range p.partitions {
		from[n] = kgo.NewOffset().AtStart()
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(p.seeds...), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{p.topic: from}))
	if err != nil {
		return o, err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, p.topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return o, err
	}
	seen := make([]map[uint64]bool, p.partitions)
	for n := range seen {
		seen[n] = map[uint64]bool{}
	}
	for left := int(p.partitions); left > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return o, fmt.Errorf("read topic %s: %w", p.topic, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if end, _ := ends.Lookup(p.topic, r.Partition); r.Offset == end.Offset-1 {
				left--
			}
			number, ok := probeNumber(r.Value)
			if !ok {
				return
			}
			if seen[r.Partition][number] {
				o.duplicates++
			}
			seen[r.Partition][number] = true
		})
	}
	for n, acked := range p.acked {
		for number, at := range acked {
			if !at.IsZero() {
				o.acknowledged++
				if !seen[n][uint64(number)] {
					o.lost++
				}
			}
		}
	}
	return o, nil
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
