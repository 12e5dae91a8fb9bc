package pattern

import (
	"sync"
	"time"
)

// RoundSteps is the number of steps after which a caller ends a round of matching. A step is the unit in which this
// package estimates the cost of a match. That many steps take a few milliseconds.
const RoundSteps = 200_000

// FirstRoundSteps is the smaller limit that applies instead of RoundSteps to a caller's first round, which the Pacer
// does not schedule.
const FirstRoundSteps = RoundSteps / 5

const (
	// pauseRatio is the length of a pause relative to the round before it.
	pauseRatio = 3
	// longestRound caps the duration of a round when the following pause is computed. Without this limit, a round
	// during which the process was suspended would cause a very long pause.
	longestRound = 100 * time.Millisecond
)

// Pacer throttles callers that need more than one round of matching. They take turns, and together use about a third of
// a core. A caller runs its first round without asking the Pacer: one round costs about as much as many other kinds of
// request, and one round is enough for an expression such as orders-.* in a cluster with thousands of topics.
//
// The zero value is ready to use, and a Pacer is safe for concurrent use.
type Pacer struct {
	mu   sync.Mutex
	next time.Time // when the most recently scheduled round starts
}

// Pause returns how long the caller must wait before its next round. The arguments are the start and end times of the
// caller's last round.
func (p *Pacer) Pause(began, now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next.Before(now) {
		p.next = now
	}
	p.next = p.next.Add(pauseRatio * min(max(now.Sub(began), 0), longestRound))
	return p.next.Sub(now)
}
