package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// fullLogInterval is the minimum time between two log messages about a full disk. Small writes may succeed where
	// large ones fail, so the disk can flip between full and not full many times a second.
	fullLogInterval = 30 * time.Second
	// The directory fails when maxUnreadableFiles files turn out to be unreadable within a minute.
	maxUnreadableFiles = 3
)

// health decides what a disk error means for a log directory.
//
// A full disk is temporary: appends fail until there is space again. Running out of file descriptors is also temporary.
// A failed sync or any other write error is permanent: the directory stays offline until the process restarts. Retrying
// would be wrong, because the operating system may have dropped the pages that it could not write, and would report
// success for the next sync.
type health struct {
	runtime  loop.Runtime
	loop     loop.Loop
	logger   *slog.Logger
	path     string
	reserve  *vfs.Reserve
	onFailed func(error) // may be nil

	failure      atomic.Pointer[failure] // set once; nothing is written, synced or read after that
	full         atomic.Bool             // the last write failed for lack of space
	overQuota    atomic.Bool             // a write has exceeded a quota, and checkRoom has found no room since
	stuck        atomic.Bool             // see Directory.SetStuck
	fullLoggedMs atomic.Int64            // when setFull last logged a full disk; 0 for never

	mu         sync.Mutex       // guards the fields below
	unreadable map[string]int64 // files that could not be read, and when (Unix ms)
}

type failure struct{ err error }

// err returns why the directory is offline, or nil.
func (h *health) err() error {
	if f := h.failure.Load(); f != nil {
		return f.err
	}
	return nil
}

// diskError handles an error from a disk operation and returns the error to report to the caller. It takes the
// directory offline unless the error is temporary. Kafka error codes are passed through: they have been handled
// already.
func (h *health) diskError(err error) error {
	if vfs.IsNoSpace(err) {
		h.setFull(err)
		return kafka.KafkaStorageError
	}
	if errors.As(err, new(kafka.ErrorCode)) {
		return err
	}
	if vfs.IsTooManyFiles(err) {
		h.logger.Error("too many open files; raise the limit (ulimit -n)", "directory", h.path, "error", err)
		return kafka.KafkaStorageError
	}
	h.fail(err)
	return kafka.KafkaStorageError
}

func (h *health) setFull(err error) {
	if errors.Is(err, vfs.ErrQuota) {
		h.overQuota.Store(true)
	}
	now, logged := h.runtime.Now().UnixMilli(), h.fullLoggedMs.Load()
	due := logged == 0 || now-logged >= fullLogInterval.Milliseconds()
	if !h.full.Swap(true) && due && h.fullLoggedMs.CompareAndSwap(logged, now) {
		h.logger.Error("log directory is full", "directory", h.path, "error", err)
	}
}

// fail takes the directory offline until the process restarts, regardless of the error. Callers use it after a failed
// sync, and when an error has left files partially modified.
func (h *health) fail(err error) {
	if !h.failure.CompareAndSwap(nil, &failure{err}) {
		return
	}
	h.logger.Error("log directory failed; check the disk and restart the node", "directory", h.path, "error", err)
	if h.onFailed != nil {
		h.loop.Do(func() { h.onFailed(err) })
	}
}

// fileUnreadable records that a file could not be read. Normally, only the affected log goes offline, and the caller
// is responsible for that. If several files are unreadable within a minute, the disk is failing, and fileUnreadable
// takes the directory offline.
func (h *health) fileUnreadable(name string, err error) {
	now := h.runtime.Now().UnixMilli()
	h.mu.Lock()
	h.unreadable[name] = now
	recent := 0
	for _, at := range h.unreadable { // any order
		if now-at <= 60_000 {
			recent++
		}
	}
	h.mu.Unlock()
	if recent >= maxUnreadableFiles {
		h.fail(fmt.Errorf("%d files could not be read within a minute, most recently %s: %w", recent, name, err))
	}
}
