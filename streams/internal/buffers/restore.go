package buffers

import (
	"context"
	"time"
)

// bytesPerRestore is the least that a restore needs: a batch of the usual maximum size that it applies, and the next one.
const bytesPerRestore = 2 << 20

// restoreCheckInterval is how often the first restore in line looks for room, which a loan can bring at any time.
const restoreCheckInterval = 10 * time.Millisecond

// AwaitRestore waits until there is room for another restore. One always fits. The share may be nil.
func (s *Share) AwaitRestore(ctx context.Context) (done func(), err error) {
	if s == nil {
		return func() {}, nil
	}
	select {
	case s.turnstile <- struct{}{}:
		defer func() { <-s.turnstile }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if s.beginRestore() {
		return s.endRestore, nil
	}
	s.NoteWait("restores")
	for !s.beginRestore() {
		s.NoteBacklog()
		select {
		case <-time.After(restoreCheckInterval):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return s.endRestore, nil
}

func (s *Share) beginRestore() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.restores >= max(s.Limit().Restores()/bytesPerRestore, 1) {
		return false
	}
	s.restores++
	return true
}

func (s *Share) endRestore() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.restores--
}
