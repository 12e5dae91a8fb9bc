package agreement

// The clocks are settled when a majority of all nodes has the same time, the dead and the old ones included. Without that, it
// is tempting to take the majority of the nodes that are left. But then stopping a node with a good clock would hand the
// decision to a bad one, and of two nodes, either would decide alone.
//
// So a node remembers the time on which a majority last agreed, and continues it with the monotonic clock. A node that has
// just started learns it from the others. While the clocks are not settled, nothing expires ahead of that time, and nothing is
// stamped before it. If no node remembers such a time, the earliest clock decides, and may not leap forward.

import (
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// verdict is what the rounds have found out about the clocks.
type verdict struct {
	confirmed bool // most of the nodes that are not absent have answered the last round
	split     bool // and the clocks differ, without a majority
	// ahead is how far this node's clock is ahead of the most credible time.
	ahead time.Duration
	// agreed is the time on which a majority last agreed, and ceiling the last time that has decided about deletions.
	agreed, ceiling timeline
}

// timeline is a time that advances with the monotonic clock. The zero value is unknown.
type timeline struct {
	at    time.Time // by the node's own clock
	ahead time.Duration
}

func (t timeline) known() bool { return !t.at.IsZero() }

// aheadOf returns how far the timeline is ahead of a reading of the node's own clock.
func (t timeline) aheadOf(own time.Time) time.Duration {
	return t.ahead - (&clock.Estimate{At: t.at}).Step(own)
}

// bounds is the result of clock.Bounds.
type bounds struct {
	earliest, latest time.Duration
	ok               bool
}

func (b bounds) agrees() bool { return b.ok && b.latest-b.earliest < clock.Tolerance }

// amongAll compares the clocks of a round, with all nodes in the count.
func (s *Service) amongAll(r *round) bounds {
	return s.among(r, func(*metadata.Broker) bool { return true })
}

// amongPresent leaves out the nodes that are absent.
func (s *Service) amongPresent(r *round) bounds {
	return s.among(r, func(b *metadata.Broker) bool {
		p := s.peers[b.ID]
		return p == nil || !p.absent
	})
}

func (s *Service) among(r *round, counts func(*metadata.Broker) bool) (b bounds) {
	nodes := 1
	for other := range s.Image().Brokers {
		if other.ID != s.Node && counts(other) {
			nodes++
		}
	}
	b.earliest, b.latest, b.ok = clock.Bounds(slices.Collect(maps.Values(r.clocks)), max(nodes, len(r.clocks)))
	return b
}

// judge sets the clock from the answers of a round.
func (s *Service) judge(r *round) {
	all, b := s.amongAll(r), s.amongPresent(r)
	switch {
	case !r.current || !b.ok:
		s.judgeWithoutMajority(r)
		return
	case len(s.peers) == 0:
		s.verdict = verdict{confirmed: true}
		s.Clock.Set(nil)
		return
	case all.ok:
		b = all
	}
	v, estimate := &s.verdict, &clock.Estimate{At: r.began, Reached: b.earliest, Stamp: b.latest}
	s.inheritAgreed(r)
	switch {
	case all.agrees():
		v.agreed = timeline{r.began, b.earliest}
	case v.agreed.known():
		continueAgreed(estimate, v.agreed, b)
	case v.ceiling.known() && !all.ok:
		estimate.Reached = min(b.earliest, v.ceiling.aheadOf(r.began))
	}
	v.confirmed, v.ceiling, v.ahead = true, timeline{r.began, estimate.Reached}, -estimate.Reached
	v.split = max(estimate.Stamp, b.latest)-min(estimate.Reached, b.earliest) >= clock.Tolerance
	if v.agreed.known() {
		v.ahead = -v.agreed.aheadOf(r.began)
	}
	estimate.Doubtful = v.split && !v.agreed.known()
	// A node that is behind with the metadata may not know that a retention has been lifted.
	if s.Image().Offset() >= s.newestOffset {
		estimate.ValidFor = validFor
	}
	s.Clock.Set(estimate)
}

// judgeWithoutMajority lets the last estimate run on if that came from a majority. Otherwise, the few clocks that have
// answered are better than the node's own alone.
func (s *Service) judgeWithoutMajority(r *round) {
	v := &s.verdict
	v.confirmed, v.split = false, false
	if v.agreed.known() {
		v.ahead = -v.agreed.aheadOf(r.began)
		return
	}
	clocks := slices.Collect(maps.Values(r.clocks))
	b := bounds{earliest: slices.Min(clocks), latest: slices.Max(clocks)}
	estimate := &clock.Estimate{At: r.began, Reached: b.earliest, Stamp: b.latest}
	if s.inheritAgreed(r); v.agreed.known() {
		continueAgreed(estimate, v.agreed, b)
	}
	estimate.Doubtful = !v.agreed.known()
	s.Clock.Set(estimate)
}

// inheritAgreed takes the time that other nodes remember, unless this one remembers its own.
func (s *Service) inheritAgreed(r *round) {
	if !s.verdict.agreed.known() && len(r.agreed) > 0 {
		s.verdict.agreed = timeline{r.began, slices.Min(r.agreed)}
	}
}

// continueAgreed sets an estimate to the time on which a majority last agreed. That majority may have been wrong, and
// corrected since. So if all clocks have left that time, the estimate follows them as far as that keeps records longer.
func continueAgreed(e *clock.Estimate, agreed timeline, b bounds) {
	ahead := agreed.aheadOf(e.At)
	e.Reached, e.Stamp = min(ahead, b.latest), max(ahead, b.earliest)
}
