package worker

// A task commits, rebalances and stops only between two calls of Put, so a call should take about a second. But the worker cannot
// know what makes a sink slow. If it is each record, as for a webhook, small batches cost nothing, and records from many partitions
// let it work in parallel. If it is each call or each table, small or mixed batches would ruin its throughput.
//
// So the worker measures. A batch takes the same number of records from each partition, its depth. The
// depth doubles while calls are short, or while that raises the throughput. It halves if calls are long and the depth gains
// nothing. Once a batch has sinkBatch records, more depth means fewer partitions, down to one.

import (
	"cmp"
	"math"
	"math/bits"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// putTime is how long a call of Put should take.
	putTime = time.Second
	// firstDepth is small, because the sink may be slow.
	firstDepth = 8
	// worthwhile is the gain in throughput for which calls may take twice as long.
	worthwhile = 1.12
	// clearLoss is the loss of throughput that undoes the drop after a slow call.
	clearLoss = 1.3
	// clearGain is most of what a doubling can gain.
	clearGain = 1.6
	// mostGroups keeps the running call short when the other system of a groupingSink slows down.
	mostGroups = 32
	// paceMemory is the number of batches after which the other depths are measured again.
	paceMemory = 50
)

// bulkSink writes a batch in one transaction or a few requests. Which records share a batch can even matter, as for a foreign key
// between two topics' tables. It gets large batches unless they stay slow.
type bulkSink interface{ WritesInBulk() }

// groupingSink sends a partition's records in one request after the other, each with up to GroupSize records.
type groupingSink interface{ GroupSize() int }

// pace chooses the size of a sink's batches.
type pace struct {
	depth   int
	took    time.Duration // the last call
	rates   map[int]rates // by depth
	batches int
	least   int // the depth is this times a power of two
	most    int // from here on, the depth does not grow
	// slowCall is a call after which the depth has dropped, until the next one shows whether that helps.
	slowCall *measurement
	// patience is how long two calls in a row may each take before the depth first changes.
	patience time.Duration
}

type measurement struct {
	depth int
	rate  float64
}

// paceFor returns the pace that a sink starts with.
func paceFor(sink connect.Sink) pace {
	p := newPace()
	switch sink := sink.(type) {
	case connect.Keeper, host.TableSink: // it decides itself when to write, and how much
		p.depth, p.patience = sinkBatch, math.MaxInt64
	case groupingSink:
		p.least = min(max(sink.GroupSize(), 1), sinkBatch)
		p.depth, p.most = p.first(), min(mostGroups*p.least, sinkBatch)
	case bulkSink:
		p.depth, p.patience = 1<<bits.Len(sinkBatch), finishTimeout
	}
	return p
}

func newPace() pace {
	return pace{depth: firstDepth, least: 1, most: sinkBatch, rates: map[int]rates{}}
}

func (p *pace) first() int {
	depth := p.least
	for 2*depth <= firstDepth {
		depth *= 2
	}
	return depth
}

// mixes reports whether the task should read ahead, to have records of all partitions.
func (p *pace) mixes() bool { return p.depth < sinkBatch && p.took >= putTime/8 }

// observe notes a call of Put. isFull is false if the batch was smaller than allowed, which says nothing about the depth.
func (p *pace) observe(records int, took time.Duration, isFull bool) {
	before := p.took
	p.took = took
	if p.patience > 0 && min(took, before) <= p.patience { // one long call can be a wait for a lock
		return
	}
	rate := float64(records) / max(took, time.Microsecond).Seconds()
	if hasSlowedDown := took > 5*putTime && took > 4*before && p.depth > p.first(); hasSlowedDown || p.patience > 0 {
		p.slowCall = &measurement{p.depth, rate}
		p.depth, p.patience = p.first(), 0
		return
	}
	if !isFull {
		return
	}
	if slow := p.slowCall; slow != nil {
		p.slowCall = nil
		if slow.rate > clearLoss*rate {
			p.depth = slow.depth
			return
		}
		clear(p.rates)
	}
	if p.batches++; p.batches%paceMemory == 0 {
		clear(p.rates)
	}
	p.rates[p.depth] = p.rates[p.depth].with(rate)
	p.choose(records, took)
}

// rates are the records per second of some calls.
type rates struct {
	calls       int
	best, worst float64
}

func (r rates) with(rate float64) rates {
	return rates{r.calls + 1, max(r.best, rate), min(cmp.Or(r.worst, rate), rate)}
}

// gainsOn reports whether the larger of two depths is worth its longer calls. If the calls vary widely, it is, because throughput
// matters more.
func (r rates) gainsOn(smaller rates) bool {
	isKnown := r.calls > 0 && smaller.calls > 0
	return isKnown && (r.best > worthwhile*smaller.best || r.best > clearGain*smaller.worst)
}

// choose compares the depth with its neighbours.
func (p *pace) choose(records int, took time.Duration) {
	smaller, own, larger := p.rates[p.depth/2], p.rates[p.depth], p.rates[p.depth*2]
	isCapped := records == sinkBatch && p.mixes()
	wouldLoseWidth := 2*records > sinkBatch && larger.calls > 0 && own.worst > larger.best
	isSure := own.calls >= 3 || took > 3*putTime
	switch {
	case larger.gainsOn(own):
		p.grow()
	case isCapped && smaller.worst > own.best:
		p.depth /= 2
	case took <= putTime/2 && !isCapped:
		if !wouldLoseWidth {
			p.leap(records, took)
		}
	case p.depth == p.least || own.gainsOn(smaller):
		if larger.calls == 0 {
			p.grow()
		}
	case smaller.calls == 0 || took > putTime && isSure:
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
	if p.depth < p.most {
		p.depth *= 2
	}
}
