package worker

// A task commits, rebalances and stops only between two calls of Put, so a call should take about a second. But the worker cannot
// know what makes a sink slow. If it is each record, as for a webhook, small batches cost nothing, and records from many partitions
// let it work in parallel. If it is each call or each table, small or mixed batches would ruin its throughput.
//
// So the worker measures. A batch takes the same number of records from each partition, its depth, which is a power of two. The
// depth doubles while calls are short, or while that raises the throughput. It halves if calls are long and the depth gains
// nothing. Once a batch has sinkBatch records, more depth means fewer partitions, down to one.

import (
	"math"
	"time"

	"github.com/gregorhq/gregor/connect"
)

const (
	// putTime is how long a call of Put should take.
	putTime = time.Second
	// firstDepth is small, because the sink may be slow.
	firstDepth = 8
	// worthwhile is the gain in throughput for which calls may take twice as long.
	worthwhile = 1.05
	// clearLoss is the loss of throughput that undoes a step up, even if calls are short.
	clearLoss = 1.3
	// paceMemory is the number of batches after which the other depths are measured again.
	paceMemory = 50
)

// atomicSink is a sink for which it matters which records share a batch, as for a foreign key between two topics' tables.
type atomicSink interface{ WritesBatchesAtomically() }

// pace chooses the size of a sink's batches.
type pace struct {
	depth   int
	took    time.Duration   // the last call
	rates   map[int]float64 // records per second, by depth
	batches int
	// patience is how long two calls in a row may each take before the depth first changes.
	patience time.Duration
}

// paceFor returns the pace that a sink starts with.
func paceFor(sink connect.Sink) pace {
	p := newPace()
	switch sink.(type) {
	case connect.Keeper: // it decides itself when to write, and how much
		p.depth, p.patience = sinkBatch, math.MaxInt64
	case atomicSink:
		p.depth, p.patience = sinkBatch, finishTimeout
	}
	return p
}

func newPace() pace { return pace{depth: firstDepth, rates: map[int]float64{}} }

// mixes reports whether the task should read ahead, to have records of all partitions.
func (p *pace) mixes() bool { return p.depth < sinkBatch && p.took >= putTime/8 }

// observe notes a call of Put. isFull is false if the batch was smaller than allowed, which says nothing about the depth.
func (p *pace) observe(records int, took time.Duration, isFull bool) {
	if p.patience > 0 && min(took, p.took) <= p.patience { // one long call can be a wait for a lock
		p.took = took
		return
	}
	if hasSlowedDown := took > 5*putTime && took > 4*p.took && p.depth > firstDepth; hasSlowedDown || p.patience > 0 {
		*p = newPace()
		p.took = took
		return
	}
	p.took = took
	if !isFull {
		return
	}
	if p.batches++; p.batches%paceMemory == 0 {
		clear(p.rates)
	}
	rate := float64(records) / max(took, time.Microsecond).Seconds()
	p.rates[p.depth] = rate
	smaller, larger := p.rates[p.depth/2], p.rates[p.depth*2] // 0 if unknown
	isCapped := records == sinkBatch && p.mixes()
	switch {
	case larger > worthwhile*rate:
		p.grow()
	case smaller > clearLoss*rate && took >= putTime/8:
		p.depth /= 2
	case took <= putTime/2 && !isCapped:
		if larger == 0 || clearLoss*larger > rate {
			p.leap(records, took)
		}
	case p.depth == 1 || smaller > 0 && rate > worthwhile*smaller:
		if larger == 0 {
			p.grow()
		}
	case smaller == 0 || took > putTime:
		p.depth /= 2
	}
}

// leap takes all the steps up that a short call allows.
func (p *pace) leap(records int, took time.Duration) {
	p.grow()
	for factor := 4; factor*records <= sinkBatch && time.Duration(factor)*took <= putTime; factor *= 2 {
		p.grow()
	}
}

func (p *pace) grow() {
	if p.depth < sinkBatch {
		p.depth *= 2
	}
}
