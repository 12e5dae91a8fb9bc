package agreement

import (
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// round is one question to all other nodes. Its durations say how far a clock is ahead of this node's at began.
type round struct {
	began    time.Time
	current  bool // the node had registered by then, so it knew all others
	pending  int
	clocks   map[kafka.NodeID]time.Duration // of the nodes that have answered, and this one
	agreed   []time.Duration                // see report.AgreedMs
	offset   int64                          // the newest metadata among the answers
	waiting  []func()                       // see Check
	stopTime func()
}

// beginRound asks all other nodes, unless a round is in progress.
func (s *Service) beginRound() {
	if s.round != nil || s.stopped {
		return
	}
	image := s.Image()
	if image.Broker(s.Node) == nil { // the node does not know its cluster yet
		s.Clock.Set(&clock.Estimate{At: s.Runtime.Now(), Doubtful: true})
		s.waiting = release(s.waiting)
		return
	}
	s.track(image)
	r := &round{began: s.Runtime.Now(), current: s.registered, clocks: map[kafka.NodeID]time.Duration{s.Node: 0}, waiting: s.waiting}
	s.round, s.waiting, s.next = r, nil, r.began.Add(roundInterval)
	r.stopTime = s.loop.After(answerTime, func() { s.endRound(r) })
	for b := range image.Brokers {
		if b.ID != s.Node {
			s.ask(r, b)
		}
	}
	if r.pending == 0 {
		s.endRound(r)
	}
}

func (s *Service) ask(r *round, b *metadata.Broker) {
	r.pending++
	if p := s.peers[b.ID]; p.silentSince.IsZero() {
		p.silentSince = r.began
	}
	answered := func(answer report, err error) {
		elapsed := s.Runtime.Now().Sub(r.began)
		s.loop.Do(func() {
			p := s.peers[b.ID]
			isValid := err == nil && answer.Node == b.ID && p != nil
			if p != nil {
				p.answers = isValid
				p.answersFenced = isValid && b.Fenced && p.fenced
			}
			if isValid {
				p.silentSince = time.Time{}
				s.measure(p, elapsed)
			}
			if s.round != r {
				return
			}
			if isValid {
				s.note(r, p, answer, elapsed)
			}
			r.pending--
			if r.pending == 0 {
				s.endRound(r)
			} else {
				s.judgeEarly(r)
			}
		})
	}
	route.Ask(s.Cluster, b.ID, wire.ReportOpinion, struct{}{}, answered)
}

// note takes an answer that has arrived some time after the round began.
func (s *Service) note(r *round, p *peer, answer report, elapsed time.Duration) {
	p.heard, p.answered, p.absent = s.Runtime.Now(), true, false
	p.opinion = opinion{settings: answer.Settings}
	r.offset = max(r.offset, answer.Offset)
	r.clocks[answer.Node] = r.difference(answer.TimeMs, elapsed)
	if answer.AgreedMs != 0 {
		r.agreed = append(r.agreed, r.difference(answer.AgreedMs, elapsed))
	}
	for _, id := range answer.Absent {
		// A restart of this node must not give a dead one its say back.
		if other := s.peers[id]; other != nil && !other.answered {
			other.heard = r.began.Add(-s.Patience)
		}
	}
}

// difference returns how far another clock is ahead. It was read at some moment between the question and the answer. A slow
// answer must not make a good clock look wrong. If the clocks do differ, the result is a time that the other has reached.
func (r *round) difference(readingMs int64, elapsed time.Duration) time.Duration {
	most := time.UnixMilli(readingMs).Sub(r.began)
	least := most - elapsed
	if smallest := min(max(0, least), most); smallest.Abs() < clock.Tolerance {
		return smallest
	}
	return least
}

// judgeEarly spares a starting node the wait for silent ones. It lets the node go on once they cannot change the result.
func (s *Service) judgeEarly(r *round) {
	switch {
	case len(r.waiting) > 0 && s.amongAll(r).agrees():
		s.judge(r)
		s.publish()
		r.waiting = release(r.waiting)
	case !s.verdict.agreed.known() && !s.verdict.confirmed:
		s.judgeWithoutMajority(r)
	}
}

func (s *Service) endRound(r *round) {
	r.stopTime()
	s.round = nil
	s.excuseSilentNodes(r)
	s.judge(r)
	s.newestOffset = max(s.newestOffset, r.offset)
	s.publish()
	s.logChanges()
	if retry := r.began.Add(retryInterval); s.hasOpenQuestions() && retry.Before(s.next) {
		s.next = retry
	}
	if len(r.waiting) > 0 && s.shouldHaveAnswer(r) && s.checks < maxChecks {
		s.checks++
		s.waiting = append(s.waiting, r.waiting...)
	} else {
		release(r.waiting)
	}
	if len(s.waiting) > 0 {
		s.beginRound()
	}
}

// shouldHaveAnswer reports whether a round has no other clock, although the node knows another node as the controller.
func (s *Service) shouldHaveAnswer(r *round) bool {
	controller := s.Image().Broker(s.Cluster.Controller())
	return len(r.clocks) == 1 && controller != nil && controller.ID != s.Node
}

func release(waiting []func()) []func() {
	for _, done := range waiting {
		done()
	}
	return nil
}

// excuseSilentNodes ends the say of the nodes that have been silent for too long. A node that is cut off hears nobody, so
// it needs a witness: a controller that has fenced the silent node, or the answers of most nodes.
func (s *Service) excuseSilentNodes(r *round) {
	image, hasController := s.Image(), s.Cluster.Controller() != kafka.NoNode
	mostAnswer := s.amongPresent(r).ok
	for _, id := range slices.Sorted(maps.Keys(s.peers)) {
		p, b := s.peers[id], image.Broker(id)
		if b == nil || r.began.Sub(p.heard) < s.Patience {
			continue
		}
		p.absent = b.Fenced && (p.absent || hasController)
		if p.absent || mostAnswer {
			p.opinion.ignored = true
		}
	}
}

func (s *Service) hasOpenQuestions() bool {
	if s.Clock.Confirmed(s.Runtime.Now()) == clock.Unconfirmed {
		return true
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(s.peers)), func(p *peer) bool { return p.opinion.unknown() })
}

func (o opinion) unknown() bool { return o.settings == nil && !o.ignored }
