package vfs

import "sync"

// syncGuard gives the error of a failed sync to every later sync of the same open file. Linux gives it to only one caller, so
// a concurrent one would take its lost writes for durable.
type syncGuard struct {
	mu  sync.Mutex // held during a sync
	err error
}

func (g *syncGuard) do(sync func() error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.err = sync()
	}
	return g.err
}
