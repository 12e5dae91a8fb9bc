package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/streams"
)

// generator generates the readings. For a while, one machine reports a high CPU load, and another sends no readings.
// One reading in ten arrives up to two seconds late, and one in fifty much later.
type generator struct {
	s     *demo.Demo
	began time.Time

	mu                sync.Mutex
	sent, late, stale int
	counted           int
	rows              map[int64]Summary // totals across all machines, keyed by window start
}

const machines = 8

func (p *generator) sendReadings(ctx context.Context) error {
	return p.s.Repeat(ctx, func(n int) error {
		which, now := n%machines, time.Now()
		age := now.Sub(p.began)
		if which == 5 && age > 6*time.Second && age < 12*time.Second {
			return nil // this machine is silent for now
		}
		cpu := 30 + 20*p.s.Rand.Float64()
		if which == 2 && age > 4*time.Second && age < 9*time.Second {
			cpu += 50
		}
		at := now
		p.mu.Lock()
		defer p.mu.Unlock()
		switch chance := p.s.Rand.IntN(50); {
		case chance == 0:
			at = at.Add(-10 * time.Second)
			p.stale++
		case chance <= 5:
			at = at.Add(-time.Duration(p.s.Rand.Int64N(int64(grace))))
			p.late++
		}
		p.sent++
		machine := fmt.Sprint("machine-", which)
		return demo.Produce(p.s, readings, machine, Reading{cpu, at.UnixMilli()}, now)
	})
}

// showSummaries prints a row for each window, with the totals across all machines. It prints a window as soon as it
// receives any summary that is two windows newer. By then, the summaries for all machines have normally arrived.
func (p *generator) showSummaries(ctx context.Context) error {
	p.s.Printf("%-10s %9s %9s %9s", "window", "readings", "mean cpu", "highest")
	return demo.Consume(ctx, p.s, summaries, func(w streams.Windowed[string], one Summary, _ time.Time) bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.counted += one.Readings
		start := w.Start.UnixMilli()
		sum := p.rows[start]
		p.rows[start] = Summary{sum.Readings + one.Readings, sum.Sum + one.Sum, max(sum.Highest, one.Highest)}
		p.print(start - 2*window.Milliseconds())
		return true
	})
}

// print prints the rows for all windows that start at upTo or earlier.
func (p *generator) print(upTo int64) {
	for _, start := range slices.Sorted(maps.Keys(p.rows)) {
		if start > upTo {
			return
		}
		row := p.rows[start]
		delete(p.rows, start)
		p.s.Printf("%-10s %9d %7.0f %% %7.0f %%", time.UnixMilli(start).Format(time.TimeOnly), row.Readings, row.Mean(), row.Highest)
	}
}

func (p *generator) showAlarms(ctx context.Context) error {
	return demo.Consume(ctx, p.s, alarms, func(_ string, a Alarm, _ time.Time) bool {
		p.s.Printf("  ALARM: %s %s", a.Machine, a.What)
		return true
	})
}

func (p *generator) report() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.print(1 << 62)
	p.s.Printf("Sent %d readings, %d of them late and %d too late. Closed windows contain %d readings.",
		p.sent, p.late, p.stale, p.counted)
}
