package agreement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// noticeableSilence is how long a running node may fail to answer before that is reported. The controller fences a dead one
// sooner, and that is a problem of its own.
const noticeableSilence = 30 * time.Second

// holdsUp reports whether deletions wait for a node that should be able to answer.
func (s *Service) holdsUp(id kafka.NodeID, p *peer) bool {
	b := s.Image().Broker(id)
	if b == nil || b.Fenced || s.Runtime.Now().Sub(p.heard) < noticeableSilence {
		return false
	}
	return !s.verdict.confirmed || p.opinion.unknown()
}

// Health returns how this node differs from the others.
func (s *Service) Health() *wire.Agreement {
	known, image := s.known.Load(), s.Image()
	h := &wire.Agreement{ClockAheadMs: known.ahead.Milliseconds(), ClocksSplit: known.split, Unanswered: known.unanswered}
	h.Contacts, h.Unreachable = known.contacts, known.unreachable
	h.Unconfirmed = s.Clock.Confirmed(s.Runtime.Now()) == clock.Unconfirmed
	for _, r := range rules {
		own, others := s.votes(r, image, known)
		others = slices.DeleteFunc(others, func(v vote) bool { return v.unknown })
		if slices.ContainsFunc(others, func(v vote) bool { return v.value != own }) {
			h.Settings = append(h.Settings, r.disagreement(append(others, vote{node: s.Node, value: own})))
		}
	}
	return h
}

// disagreement groups the nodes by their values. The value that keeps the most comes first, or else the most common one.
func (r rule) disagreement(votes []vote) wire.Disagreement {
	nodes := map[string][]int32{}
	for _, v := range votes {
		nodes[v.value] = append(nodes[v.value], int32(v.node))
	}
	d := wire.Disagreement{Key: r.key, HoldsDeletions: r.keepsMore != nil}
	for _, value := range slices.Sorted(maps.Keys(nodes)) {
		slices.Sort(nodes[value])
		d.Values = append(d.Values, wire.NodesValue{Value: value, Nodes: nodes[value]})
	}
	slices.SortStableFunc(d.Values, func(a, b wire.NodesValue) int {
		switch {
		case !d.HoldsDeletions || r.keepsMore(a.Value, b.Value) == r.keepsMore(b.Value, a.Value):
			return cmp.Compare(len(b.Nodes), len(a.Nodes))
		case r.keepsMore(a.Value, b.Value):
			return -1
		}
		return 1
	})
	return d
}

// logged is what the log has last said.
type logged struct {
	clockDiffers bool
	settings     []string
}

// logChanges logs each difference once, when it begins.
func (s *Service) logChanges() {
	h := s.Health()
	ahead := time.Duration(h.ClockAheadMs) * time.Millisecond
	now := logged{clockDiffers: ahead.Abs() >= 2*clock.Tolerance || !s.verdict.confirmed && s.logged.clockDiffers}
	if now.clockDiffers && !s.logged.clockDiffers {
		s.Logger.Warn("this node's clock differs from the others', using theirs for timestamps and expiry", "ahead", ahead.Round(time.Second))
	}
	for _, d := range h.Settings {
		now.settings = append(now.settings, d.Key)
		if !slices.Contains(s.logged.settings, d.Key) {
			s.Logger.Warn("the nodes differ in a setting", "key", d.Key, "values_and_nodes", fmt.Sprint(d.Values))
		}
	}
	s.logged = now
}
