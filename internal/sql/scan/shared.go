package scan

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/bytesize"
)

// Shared is the memory of a process that runs the queries of many users. It is safe for concurrent use.
type Shared struct{ limit, used atomic.Int64 }

// NewShared returns memory of which none is used.
func NewShared(limit int64) *Shared {
	s := &Shared{}
	s.limit.Store(limit)
	return s
}

// Limit returns the bytes that can be used.
func (s *Shared) Limit() int64 { return s.limit.Load() }

// SetLimit changes them.
func (s *Shared) SetLimit(bytes int64) { s.limit.Store(bytes) }

// Used returns the bytes that have been taken.
func (s *Shared) Used() int64 { return s.used.Load() }

// Take takes either all the bytes, or none. what names their use in the *MemoryError.
func (s *Shared) Take(bytes int64, what string) error {
	if s.used.Add(bytes) <= s.Limit() || bytes == 0 {
		return nil
	}
	s.Give(bytes)
	return &MemoryError{fmt.Sprintf("there is no memory for %s, because other queries use the %s that all share; try again",
		what, bytesize.Format(s.Limit()))}
}

// Give returns bytes that have been taken.
func (s *Shared) Give(bytes int64) { s.used.Add(-bytes) }

// Snapshot makes the reads of several queries repeatable. Its zero value is ready, and it is safe for concurrent use.
type Snapshot struct{}

// ErrChanged means that a topic is no longer as a Snapshot has first seen it.
var ErrChanged = errors.New("could not serialize access")
