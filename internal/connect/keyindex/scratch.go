package keyindex

import (
	"context"
	"os"
	"sync"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// Scratch is an index that a task needs only now and then. It is open while it has users, and its files last no longer. Without a
// state directory, it uses a temporary one. It is safe for concurrent use.
type Scratch struct {
	Host   host.Host
	Memory *Memory

	mu    sync.Mutex
	users int
	index *Index
}

// Use returns the index. The caller clears the tables that it uses, since a crash can leave some, and calls release in the end.
func (s *Scratch) Use(ctx context.Context) (_ *Index, release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users == 0 {
		if s.index, err = s.open(ctx); err != nil {
			return nil, nil, err
		}
	}
	s.users++
	return s.index, s.release, nil
}

func (s *Scratch) open(ctx context.Context) (_ *Index, err error) {
	h := s.Host
	if h.StateDir == "" {
		if h.StateDir, err = os.MkdirTemp("", "gregor-keys-"); err != nil {
			return nil, err
		}
	}
	index, err := Open(ctx, h, s.Memory)
	if err != nil && s.Host.StateDir == "" {
		_ = os.RemoveAll(h.StateDir) // it is empty
	}
	return index, err
}

func (s *Scratch) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.users--; s.users > 0 {
		return
	}
	_ = s.index.Close()                                      // it returns no error
	if dir := s.index.host.StateDir; s.Host.StateDir == "" { // the worker deletes a state directory that is not locked
		if err := os.RemoveAll(dir); err != nil {
			s.index.host.Logger.Warn("cannot delete the index of keys; delete it yourself", "directory", dir, "error", err)
		}
	}
	s.index = nil
}
