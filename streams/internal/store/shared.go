package store

import (
	"iter"
	"sync"
)

// Shared makes a store safe for concurrent use. All stores of one Database must have the same lock.
//
//go:noinline
func Shared(rows KeyValue, lock *sync.RWMutex) KeyValue {
	s := &shared{rows: rows, lock: lock, getLock: lock}
	if _, onlyReads := rows.(*memory); onlyReads {
		s.getLock = lock.RLocker()
	}
	return s
}

type shared struct {
	rows          KeyValue
	lock, getLock sync.Locker
}

func (s *shared) Get(key []byte) []byte {
	s.getLock.Lock()
	defer s.getLock.Unlock()
	return s.rows.Get(key)
}

func (s *shared) Put(key, value []byte) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.rows.Put(key, value)
}

func (s *shared) Len() int {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.rows.Len()
}

// Range does not hold the lock during the body of the caller's loop, which may use the store.
func (s *shared) Range(from, to []byte, backwards bool) iter.Seq2[[]byte, []byte] {
	return func(yield func([]byte, []byte) bool) {
		s.lock.Lock()
		defer s.lock.Unlock()
		s.rows.Range(from, to, backwards)(func(key, value []byte) bool {
			s.lock.Unlock()
			defer s.lock.Lock()
			return yield(key, value)
		})
	}
}

// SharedVersioned is like Shared, for a store with a history.
func SharedVersioned(rows Versioned, lock sync.Locker) Versioned { return &sharedVersioned{rows, lock} }

type sharedVersioned struct {
	rows Versioned
	lock sync.Locker
}

func (s *sharedVersioned) Put(key, value []byte, time int64) (kept, latest bool) {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.rows.Put(key, value, time)
}

func (s *sharedVersioned) Restore(key, value []byte, time int64) {
	s.lock.Lock()
	defer s.lock.Unlock()
	s.rows.Restore(key, value, time)
}

func (s *sharedVersioned) Get(key []byte) (Version, bool) {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.rows.Get(key)
}

func (s *sharedVersioned) GetAsOf(key []byte, time int64) (Version, bool) {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.rows.GetAsOf(key, time)
}

func (s *sharedVersioned) Oldest() int64 {
	s.lock.Lock()
	defer s.lock.Unlock()
	return s.rows.Oldest()
}
