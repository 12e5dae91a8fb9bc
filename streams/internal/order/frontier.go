package order

import (
	"math"
	"time"
)

// A frontier is a promise about a partition of a repartition topic. It counts once the records before end are consumed.
type frontier struct {
	end int64
	// No later record comes from an input before this time. That is said only to the records that the observation has seen:
	// after a wrong timestamp, or for a backfill, the next promise is lower.
	time     int64
	observed *Observation
	// horizon is lower than time if upstream operators hold results back, like the final result of a window.
	horizon int64
	// released is the horizon of the operators that also wait for held, the earliest result that upstream tasks hold. See holds.go.
	released, held int64
	// cleared is set by a complete sweep: the task's records before these offsets need not wait for any other.
	cleared   map[Partition]int64
	clearedAt time.Time // when that sweep began
}

// upstream is what a task knows of the tasks that write to one of its inputs. It is nil if the task does not wait for them.
type upstream struct {
	frontier               // all promises that count
	pending     []frontier // ordered by their ends
	interleaved bool

	sweptAt time.Time // when the last complete sweep began, even if its frontier is pending
	laggard *Laggard  // nil if all sweeps are complete
	// overtakenUntil is the highest timestamp that has gone on without a complete sweep, since the last one.
	overtakenUntil int64
	overtaken      []int64 // the ascending offsets of the records that were counted for it, from the first unprocessed one
	holdWait       holdWait
}

// maxPendingFrontiers limits the memory of a task that is far behind. Its time then moves in larger steps.
const maxPendingFrontiers = 256

func (u *upstream) add(f frontier) {
	if n := len(u.pending); n > 0 && u.pending[n-1].end >= f.end {
		u.pending[n-1].include(f)
		return
	}
	if len(u.pending) == maxPendingFrontiers {
		for i := range maxPendingFrontiers / 2 {
			u.pending[2*i+1].include(u.pending[2*i])
			u.pending[i] = u.pending[2*i+1]
		}
		u.pending = u.pending[:maxPendingFrontiers/2]
	}
	u.pending = append(u.pending, f)
}

// include adds the promise of a frontier whose end is no later.
func (f *frontier) include(other frontier) {
	if f.observed == nil || other.observed.at.After(f.observed.at) {
		f.time, f.held, f.observed = other.time, other.held, other.observed
	}
	if other.clearedAt.After(f.clearedAt) {
		f.cleared, f.clearedAt = other.cleared, other.clearedAt
	}
	f.horizon, f.released = max(f.horizon, other.horizon), max(f.released, other.released)
}

// countFrontiers accepts the promises whose records have been processed or sorted.
func (q *Queue) countFrontiers() {
	position := max(q.Fetched, q.emptyUntil)
	if len(q.waiting) > 0 {
		position = q.waiting[0].Offset
	} else if q.First < 0 { // the client has chosen to start at the end
		position = math.MaxInt64
	}
	u := q.upstream
	for len(u.pending) > 0 && u.pending[0].end <= position {
		if u.pending[0].cleared != nil {
			u.overtakenUntil = 0
		}
		u.include(u.pending[0])
		u.pending = u.pending[1:]
	}
}
