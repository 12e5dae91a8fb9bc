// Package clock tells the time by the majority of a cluster's nodes.
//
// One wrong clock can destroy records in two ways. A fast one finds them expired too soon. A slow one gives them timestamps
// that the other nodes find expired. A node could stop deleting and writing while its clock is wrong, but then the
// partitions that it leads would fill their disks or stall. Instead, each node measures how far the others' clocks are from
// its own (see package agreement), and goes by theirs if most of them differ.
//
// With an odd number of clocks, the median is the answer. If a node is missing or the number is even, there may be two
// candidates, and nothing tells which is right. So there are two times. Reached is the earlier one, and decides what has
// expired. Stamp is not before it, and goes into whatever expires later. Either way, doubt keeps records longer.
//
// Between measurements, both advance with the monotonic clock, so a step of the node's own clock has no effect.
package clock

import (
	"slices"
	"sync/atomic"
	"time"
)

// Tolerance is how far a node's own clock may be from the majority's and still be used. A measurement is less exact than
// a synchronized clock, and would make timestamps jitter.
const Tolerance = time.Second

// Unconfirmed is the result of Confirmed without a majority. It is so early that nothing has expired by then.
const Unconfirmed = 0

// Majority is the time of most nodes. Its methods take the node's own time, and return Unix milliseconds. They may be called
// from any goroutine. A nil or zero Majority is that of a single node, which has only its own clock.
type Majority struct{ estimate atomic.Pointer[Estimate] }

// Estimate is the result of one measurement.
type Estimate struct {
	// At is the node's own time of the measurement. Reached and Stamp are how far the two times were ahead of it.
	At             time.Time
	Reached, Stamp time.Duration
	// ValidFor is how long after At the estimate may decide about deletions.
	ValidFor time.Duration
	// Doubtful is set if Stamp may come from a wrong clock, because the node knows no time on which most nodes agree.
	Doubtful bool
}

// Set replaces the estimate. nil means that the node is alone.
func (m *Majority) Set(e *Estimate) { m.estimate.Store(e) }

// Estimate returns the latest estimate, or nil.
func (m *Majority) Estimate() *Estimate {
	if m == nil {
		return nil
	}
	return m.estimate.Load()
}

// Stamp returns the time for a timestamp from which an expiry counts.
func (m *Majority) Stamp(own time.Time) int64 {
	if e := m.Estimate(); e != nil {
		return e.corrected(own, e.Stamp)
	}
	return own.UnixMilli()
}

// Trusts reports whether a recent result of Stamp is reason enough to refuse a record for good. One from before the node
// has corrected its time is not.
func (m *Majority) Trusts(stamp int64, own time.Time) bool {
	e := m.Estimate()
	if e == nil {
		return true
	}
	difference := time.Duration(e.corrected(own, e.Stamp)-stamp) * time.Millisecond
	return !e.Doubtful && difference.Abs() < Tolerance
}

// Reached returns the latest time that most clocks have reached, as far as the node knows. It is for decisions that cannot
// wait for a measurement, such as whether a consumer gets an expiring record.
func (m *Majority) Reached(own time.Time) int64 {
	if e := m.Estimate(); e != nil {
		return e.corrected(own, e.Reached)
	}
	return own.UnixMilli()
}

// Confirmed is like Reached, but returns Unconfirmed unless most nodes have answered recently. It is for deletions.
func (m *Majority) Confirmed(own time.Time) int64 {
	if e := m.Estimate(); e != nil && own.Sub(e.At) >= e.ValidFor {
		return Unconfirmed
	}
	return m.Reached(own)
}

func (e *Estimate) corrected(own time.Time, ahead time.Duration) int64 {
	if correction := ahead - e.Step(own); correction.Abs() >= Tolerance {
		return own.Add(correction).UnixMilli()
	}
	return own.UnixMilli()
}

// Step returns how far the node's own clock has been set forward since the measurement.
func (e *Estimate) Step(own time.Time) time.Duration {
	onTheWall := time.Duration(own.UnixNano() - e.At.UnixNano())
	return onTheWall - own.Sub(e.At)
}

// Bounds returns the latest time that most of a cluster's clocks have reached, and the earliest that most have not passed.
// The times are differences from any common clock. ahead has those of the nodes that have answered, and nodes counts the
// silent ones too. ok is false unless most have answered.
func Bounds(ahead []time.Duration, nodes int) (earliest, latest time.Duration, ok bool) {
	majority := nodes/2 + 1
	if len(ahead) < majority {
		return 0, 0, false
	}
	sorted := slices.Sorted(slices.Values(ahead))
	return sorted[len(sorted)-majority], sorted[majority-1], true
}
