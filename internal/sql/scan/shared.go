package scan

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/base/bytesize"
)

// Shared is the memory of a process that runs the queries of many users. What they leave free holds tables; see kept.go. It is safe for
// concurrent use.
type Shared struct {
	limit, used atomic.Int64
	keptBytes   atomic.Int64 // a part of used

	mu   sync.Mutex // guards kept, and the tenancy of each table
	kept map[keptKey]*keptTable
}

// NewShared returns memory of which none is used.
func NewShared(limit int64) *Shared {
	s := &Shared{kept: map[keptKey]*keptTable{}}
	s.limit.Store(limit)
	return s
}

// Limit returns the bytes that can be used.
func (s *Shared) Limit() int64 { return s.limit.Load() }

// SetLimit changes them, and drops the tables that no longer fit.
func (s *Shared) SetLimit(bytes int64) {
	s.limit.Store(bytes)
	s.evictUntil(func() bool { return s.Used() <= bytes && s.keptBytes.Load() <= s.keptLimit() })
}

// largeLimit is the limit for large queries and for tables. It leaves room for sessions and their small queries.
func (s *Shared) largeLimit() int64 { return s.Limit() - s.Limit()/8 }

// Used returns the bytes that have been taken, including those of the kept tables.
func (s *Shared) Used() int64 { return s.used.Load() }

// Take takes either all the bytes, or none. what names their use in the *MemoryError.
func (s *Shared) Take(bytes int64, what string) error { return s.takeWithin(s.Limit(), bytes, what) }

// takeWithin is like Take with a lower limit.
func (s *Shared) takeWithin(limit, bytes int64, what string) error {
	for bytes > 0 {
		used := s.Used()
		if used+bytes <= limit {
			if s.used.CompareAndSwap(used, used+bytes) {
				return nil
			}
			continue
		}
		isOfUse := used-s.keptBytes.Load()+bytes <= limit
		if !isOfUse || !s.evictUntil(func() bool { return s.Used()+bytes <= limit }) {
			return &MemoryError{fmt.Sprintf("there is no memory for %s, because other queries use the %s that all share; try again",
				what, bytesize.Format(s.Limit()))}
		}
	}
	return nil
}

// Give returns bytes that have been taken.
func (s *Shared) Give(bytes int64) { s.used.Add(-bytes) }
