package registry

import (
	"sync"
	"sync/atomic"
)

// logs holds the log of the current topic. An operator may delete the topic, so that a link can copy another cluster's.
// The same schema IDs and offsets then mean something else, so nothing of the old log may stay.
type logs struct {
	current atomic.Pointer[topicLog]

	mu       sync.Mutex // held while current is replaced or closed
	stopping sync.WaitGroup
}

// log returns the log of the current topic. It does not block.
func (g *Registry) log() *topicLog {
	l := g.logs.current.Load()
	if !l.outdated() {
		return l
	}
	g.logs.mu.Lock()
	defer g.logs.mu.Unlock()
	if l.closed.Err() == nil && g.logs.current.CompareAndSwap(l, newTopicLog(g.Options)) {
		g.logs.stopping.Go(l.stop)
	}
	return g.logs.current.Load()
}

func (s *logs) stop() {
	s.mu.Lock()
	l := s.current.Load()
	l.close()
	s.mu.Unlock()
	l.stop()
	s.stopping.Wait()
}

// outdated reports whether the first topic that it has seen is gone.
func (l *topicLog) outdated() bool {
	if l.TopicID == nil {
		return false
	}
	first := l.id.Load()
	now := l.TopicID()
	if first == nil && !now.IsZero() {
		l.id.CompareAndSwap(nil, new(now))
	}
	return first != nil && *first != now
}
