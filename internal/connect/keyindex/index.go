// Package keyindex remembers where the row of each key is in the files of a table, or what a topic has for the key. It is a cache on a
// local disk.
//
// It has no log of its writes. After a crash, it has lost its latest writes, but never an earlier one without all later ones.
//
// Nothing is repaired. After its first error, an index answers no call, and deletes its files. Its task restarts, and finds it empty.
//
// One goroutine does all that touches the disk. So a caller can give up on a hung disk, and its write still precedes all later ones.
package keyindex

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// flushInterval is how long a write may be only in memory.
	flushInterval = 10 * time.Second
	// pollInterval is how often an index looks whether a lock is free, or a compaction done.
	pollInterval = 20 * time.Millisecond
)

var errClosed = errors.New("the index of keys is closed")

// Index has the keys of all tables of one task. It is safe for concurrent use. If the context of a call ends, its work may go on,
// so the caller must not change its arguments afterwards.
type Index struct {
	host   host.Host
	memory *Memory
	disk   disk
	tables sync.Map // by prefix: *Table

	calls chan func()
	life  context.Context // its cause is the error of all later calls
	end   context.CancelCauseFunc
	ended chan struct{}

	// These belong to the goroutine of run.
	db      *pebble.DB
	dir     string
	options *pebble.Options
	isDirty bool
	bytes   int64 // as counted in Memory.onDisk
}

// Open opens or creates the index in the task's state directory. Unless the disk lacks space, all errors of an index are of the
// type *connect.RetryError, and ask for a new Open.
func Open(ctx context.Context, h host.Host, m *Memory) (*Index, error) {
	return open(ctx, h, m, localDisk())
}

func open(ctx context.Context, h host.Host, m *Memory, d disk) (*Index, error) {
	if h.StateDir == "" {
		return nil, errors.New("the index of keys needs a directory; set the worker's " + host.StateSetting)
	}
	if h.Logger == nil {
		h.Logger = slog.New(slog.DiscardHandler)
	}
	x := &Index{host: h, memory: m, disk: d, calls: make(chan func()), ended: make(chan struct{})}
	x.life, x.end = context.WithCancelCause(context.Background())
	locked := make(chan struct{})
	go func() {
		defer close(x.ended)
		x.fail(host.Guard(func() error { return x.run(locked) }))
	}()
	done := h.Wait("the lock on " + h.StateDir + ", which a task that is ending, or another worker with that directory, may hold")
	select {
	case <-locked:
	case <-x.ended:
	case <-ctx.Done():
	}
	done()
	if err := x.do(ctx, x.checkSpace); err != nil {
		x.Close()
		return nil, err
	}
	return x, nil
}

// serve runs calls until the index is closed or has failed.
func (x *Index) serve() {
	ticker := time.NewTicker(x.disk.flushInterval)
	defer ticker.Stop()
	for x.life.Err() == nil {
		select {
		case <-x.life.Done():
		case call := <-x.calls:
			call()
		case <-ticker.C:
			done := x.waitForDisk()
			x.fail(host.Guard(x.flush))
			x.fail(host.Guard(x.measure))
			done()
		}
	}
}

func (x *Index) waitForDisk() (done func()) {
	return x.host.Wait("the disk with the index of keys, " + x.host.StateDir)
}

// do returns nil only if the index was still sound when the work had finished.
func (x *Index) do(ctx context.Context, work func() error) error {
	defer x.waitForDisk()()
	done := make(chan struct{})
	call := func() {
		defer close(done)
		x.fail(host.Guard(work))
	}
	select {
	case x.calls <- call:
	case <-x.life.Done():
		return context.Cause(x.life)
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case <-done:
		return context.Cause(x.life)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// fail ends the index, unless err is nil. It hides the error's type, so that a missing file does not pass for one of a table.
func (x *Index) fail(err error) {
	switch {
	case err == nil:
	case errors.Is(err, errLowSpace) || vfs.IsNoSpace(err):
		x.end(fmt.Errorf("the index of keys has no room in %s: %v; free space there or enlarge the disk, and restart the task",
			x.host.StateDir, err))
	default:
		err = fmt.Errorf("the index of keys in %s cannot be used, and will be built again: %v", x.host.StateDir, err)
		x.end(&connect.RetryError{Err: err})
	}
}

func (x *Index) flush() error {
	if !x.isDirty {
		return nil
	}
	x.isDirty = false
	return x.db.Flush()
}

// Close stores the latest writes. If the disk hangs, it returns before that, and the next Open waits.
func (x *Index) Close() error {
	x.end(errClosed)
	select {
	case <-x.ended:
	case <-time.After(x.host.Silence()):
		x.host.Logger.Warn("the disk does not answer, so the index of keys is still being closed", "directory", x.host.StateDir)
	}
	return nil
}
