package pattern

import (
	"sync"
	"time"
)

// RoundSteps is the number of steps after which a caller ends a round of matching. That many steps take a few
// milliseconds.
const RoundSteps = 200_000

// FirstRoundSteps replaces RoundSteps in a round that the Pacer has not scheduled.
const FirstRoundSteps = RoundSteps / 5

const (
	// pauseRatio is the length of a pause relative to the round before it.
	pauseRatio = 3
	// longestRound is the longest duration that a round is charged for. Without this limit, a round during which the
	// process was suspended would cause a very long pause.
	longestRound = 100 * time.Millisecond
)

// Pacer throttles callers that need more than one round of matching. They take turns, and together use about a third of
// a core. A caller runs its first round without asking the Pacer: many other requests cost as much as one round, and
// one round is enough for an expression such as orders-.* in a cluster with thousands of topics.
//
// The zero value is ready to use, and a Pacer is safe for concurrent use.
type Pacer struct {
	mu   sync.Mutex
	next time.Time // when the most recently scheduled round starts
}

// Pause returns how long the caller must wait before its next round. Its last round ran from began until now.
func (p *Pacer) Pause(began, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Before(now) {
		p.next = now
	}
	p.next = p.next.Add(pauseRatio * min(max(now.Sub(began), 0), longestRound))
	return p.next.Sub(now)
}
