package registry

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/service/follow"
)

// logs holds the log of the current topic. An operator may delete the topic, so that a link can copy another cluster's.
// The same schema IDs and offsets then mean something else, so no schema of the old log may stay.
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
	if l.closed.Err() == nil && g.logs.current.Load() == l {
		next := newTopicLog(g.Options, &g.Gaps)
		next.usedIDs = l.highestIDs()
		g.logs.current.Store(next)
		l.failed(follow.Event{Kind: follow.Deleted, Topic: Topic, Partition: follow.WholeTopic}) // unless the reader has said why
		g.logs.stopping.Go(l.stop)
	}
	return g.logs.current.Load()
}

// highestIDs returns the highest ID that each context has had, in this topic or an earlier one. Records in other topics
// still have those IDs, so a new schema must not get them.
func (l *topicLog) highestIDs() map[string]int {
	highest := map[string]int{}
	maps.Copy(highest, l.usedIDs)
	for context, id := range l.current().maxIDs.Scan {
		highest[context] = max(highest[context], id)
	}
	return highest
}

func (s *logs) stop() {
	s.mu.Lock()
	l := s.current.Load()
	l.close()
	s.mu.Unlock()
	l.stop()
	s.stopping.Wait()
}

// outdated reports whether the first topic that it has seen is gone. The reader finds that out after a moment. A
// registry inside a node knows at once, from the node's metadata.
func (l *topicLog) outdated() bool {
	if l.replaced.Load() {
		return true
	}
	if l.TopicID == nil {
		return false
	}
	first := l.id.Load()
	now := l.TopicID()
	if first == nil && !now.IsZero() {
		l.id.CompareAndSwap(nil, new(now))
	}
	return first != nil && (now.IsZero() || follow.ID(*first).Differs(follow.ID(now)))
}

// wholeTopic returns a cursor at offset 0, so that a topic that has lost its start is a gap.
func wholeTopic() follow.Cursor { return follow.Cursor{Topic: Topic, Next: map[int32]int64{0: 0}} }

// failed handles an error or a gap of the reader.
func (l *topicLog) failed(err error) {
	e, isGap := errors.AsType[follow.Event](err)
	switch {
	case !isGap:
		l.Logger.Warn("cannot read schemas", "error", err)
	case e.Kind == follow.Unreadable:
		l.gaps.Add(e)
		l.Logger.Warn("cannot read schemas", "error", err)
	case e.Kind == follow.Vanished:
		l.gaps.Add(e)
		l.Logger.Warn("schemas may be missing; restore the topic, or import them with their ids", "error", err)
	case l.replaced.CompareAndSwap(false, true):
		l.gaps.Add(e)
		l.Logger.Warn("forgetting the schemas that the topic no longer has", "error", err)
	}
}

// verify follows the topic, and fails unless the state comes from it. A new writer knows the topic only by its name.
func (l *topicLog) verify(ctx context.Context) error {
	reader, err := l.follow()
	if err != nil {
		return err
	}
	err = reader.Verify(ctx, Topic)
	if errors.As(err, new(follow.Event)) {
		l.failed(err)
	}
	return err
}
