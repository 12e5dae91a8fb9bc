package agreement

// The rounds also measure the network, because every node asks every other one, which answers at once. One answer says little:
// it may have waited for a handshake, a busy processor or a lost packet. All of those only add time, so the quickest of
// several answers counts.

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// keptAnswers is how many answers of a node are kept. Deadlines follow the last recentAnswers, so that they adapt sooner.
	keptAnswers   = 6
	recentAnswers = 3
	// maxRoundTrip limits how far one node can stretch the others' deadlines.
	maxRoundTrip = time.Second
	// maxSilence is how long a node in service may fail to answer before it counts as unreachable.
	maxSilence = 3 * roundInterval
)

// answerTimes is how long a node's latest answers took, oldest first.
type answerTimes []time.Duration

func (a answerTimes) last(n int) answerTimes { return a[max(len(a)-n, 0):] }

// RoundTrip returns the round trip to the farthest node, or 0 before the first answer. Deadlines for other nodes grow with it.
func (s *Service) RoundTrip() time.Duration { return time.Duration(s.farthest.Load()) }

// measure takes the time of an answer, which may have come after the end of its round.
func (s *Service) measure(p *peer, elapsed time.Duration) {
	p.times = append(p.times, elapsed).last(keptAnswers)
	var farthest time.Duration
	for _, other := range s.peers { // any order
		if len(other.times) > 0 {
			farthest = max(farthest, slices.Min(other.times.last(recentAnswers)))
		}
	}
	s.farthest.Store(int64(min(farthest, maxRoundTrip)))
}

func (p *peer) isUnreachable(now time.Time) bool {
	return !p.fenced && !p.silentSince.IsZero() && now.Sub(p.silentSince) >= maxSilence
}

// contact describes a node that answers.
func (p *peer) contact(id kafka.NodeID) wire.Contact {
	c := wire.Contact{Node: int32(id), AnswersFenced: p.answersFenced}
	if len(p.times) == keptAnswers {
		c.RoundTripMicros = slices.Min(p.times).Microseconds()
	}
	return c
}
