package scan

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// ErrChanged means that a topic is no longer as a Snapshot has first seen it.
var ErrChanged = errors.New("could not serialize access")

// Snapshot makes the reads of several queries repeatable. Compaction removes old versions, so a query cannot go back to an earlier state.
// It can only fail if there is a later one. The zero value is ready, and it is safe for concurrent use.
type Snapshot struct {
	mu     sync.Mutex
	topics map[string]firstRead
}

// firstRead has the offsets of a topic at the start of its first read.
type firstRead struct {
	by     *statement
	id     string
	ranges []admin.Range
}

// see takes the committed offsets of a whole topic. A statement's own reads may differ, as they do without a snapshot. s may be nil.
func (s *Snapshot) see(by *statement, topic admin.Topic, ranges []admin.Range) error {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	first, wasRead := s.topics[topic.Name]
	switch {
	case !wasRead:
		if s.topics == nil {
			s.topics = map[string]firstRead{}
		}
		s.topics[topic.Name] = firstRead{by, topic.ID, slices.Clone(ranges)}
	case first.by != by && (first.id != topic.ID || !slices.Equal(first.ranges, ranges)):
		return fmt.Errorf("%w, because %s has changed since this transaction first read it", ErrChanged, topic.Name)
	}
	return nil
}
