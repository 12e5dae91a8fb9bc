package main

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/payload"
	"github.com/gregorhq/gregor/test/harness"
)

const (
	// stampSize is the length of the time at the start of each value. It says when the record was due, not when it was
	// sent, so a stall delays all records that it holds up.
	stampSize = 8
	// drainTimeout is how long the last records of a phase may take.
	drainTimeout = time.Minute
)

type result struct {
	Seconds  float64 `json:"seconds"`
	Records  float64 `json:"records_per_s"`
	MBs      float64 `json:"mb_per_s"`
	P50      float64 `json:"p50_ms"`
	P99      float64 `json:"p99_ms"`
	AckP99   float64 `json:"ack_p99_ms"`
	Cores    float64 `json:"cores"`
	CPUPerGB float64 `json:"cpu_s_per_gb"`
}

// phase collects the latencies of the records that are offered at one rate.
type phase struct {
	began time.Time

	mu           sync.Mutex
	acknowledged []time.Duration
	read         []time.Duration
	err          error
}

// offer sends bursts from random producers to random partitions, at random moments, and waits until all have arrived.
func (f *fleet) offer(rate float64, length time.Duration) (result, error) {
	p := &phase{began: time.Now()}
	f.phase.Store(p)
	random, sent, cpuBefore := rand.New(rand.NewPCG(1, 2)), 0, f.cpuSeconds()
	for due := p.began; due.Sub(p.began) < length; due = due.Add(time.Duration(random.ExpFloat64() / rate * 1e9)) {
		time.Sleep(time.Until(due))
		sender, partition := f.senders[random.IntN(f.producers)], random.Int32N(int32(f.partitions))
		for range f.burst {
			value := payload.Random(f.size)
			binary.BigEndian.PutUint64(value, uint64(due.UnixNano()))
			sender.Produce(context.Background(), &kgo.Record{Partition: partition, Value: value}, p.answered)
		}
		sent += f.burst
	}
	if err := harness.Await(context.Background(), drainTimeout, func() error { return p.checkComplete(sent, f.groups) }); err != nil {
		return result{}, err
	}
	cpu, seconds, bytes := f.cpuSeconds()-cpuBefore, length.Seconds(), float64(sent*f.size)
	p.mu.Lock()
	defer p.mu.Unlock()
	return result{
		Seconds: seconds, Records: float64(sent) / seconds, MBs: bytes / 1e6 / seconds,
		P50: percentileMs(p.read, 50), P99: percentileMs(p.read, 99), AckP99: percentileMs(p.acknowledged, 99),
		Cores: cpu / seconds, CPUPerGB: cpu / (bytes / 1e9),
	}, nil
}

func (f *fleet) cpuSeconds() (seconds float64) {
	for _, pid := range f.pids {
		seconds += cputime.Seconds(pid)
	}
	return seconds
}

func (p *phase) answered(r *kgo.Record, err error) {
	if err == nil {
		p.add(&p.acknowledged, r)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = err
}

func (p *phase) received(r *kgo.Record) { p.add(&p.read, r) }

// add ignores records from before the phase.
func (p *phase) add(latencies *[]time.Duration, r *kgo.Record) {
	if len(r.Value) < stampSize {
		return
	}
	due := time.Unix(0, int64(binary.BigEndian.Uint64(r.Value)))
	if due.Before(p.began) {
		return
	}
	latency := time.Since(due)
	p.mu.Lock()
	defer p.mu.Unlock()
	*latencies = append(*latencies, latency)
}

func (p *phase) checkComplete(sent, groups int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		return harness.Permanent(fmt.Errorf("produce: %w", p.err))
	}
	if len(p.acknowledged) < sent || len(p.read) < sent*groups {
		return fmt.Errorf("of %d records, %d were acknowledged, and %d groups have read %d", sent, len(p.acknowledged), groups, len(p.read))
	}
	return nil
}

func percentileMs(latencies []time.Duration, percent int) float64 {
	slices.Sort(latencies)
	return latencies[len(latencies)*percent/100].Seconds() * 1000
}
