package share

import "sync"

// largestLifetimeMs is longer than the time between two heartbeats of a group with members.
const largestLifetimeMs = 60_000

// Largest finds the size of a node's largest share group from the heartbeats. It is safe for concurrent use.
type Largest struct {
	mu      sync.Mutex
	group   string
	members int
	seenMs  int64
}

func (l *Largest) observe(group string, members int, nowMs int64) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if group == l.group || members >= l.members || nowMs-l.seenMs > largestLifetimeMs {
		l.group, l.members, l.seenMs = group, members, nowMs
	}
}

// Members returns the size.
func (l *Largest) Members(nowMs int64) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if nowMs-l.seenMs > largestLifetimeMs {
		return 0
	}
	return l.members
}
