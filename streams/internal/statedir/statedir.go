// Package statedir owns an instance's state directory: which instance has it, which task may use each of its subdirectories, how
// much state these have, and when they are deleted. It does not open the databases in them.
package statedir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/internal/filelock"
)

// Dirs has the state directories of an instance's tasks. It lets only one task or cleanup use each at a time.
type Dirs struct {
	first        string        // as configured; empty without Config.StateDir
	root         string        // first, or the subdirectory that Claim has taken
	cleanupDelay time.Duration // see Config.StateCleanupDelay
	offsets      sync.Map      // engine.TaskID -> int64; see offsetsFile

	mu    sync.Mutex
	locks map[engine.TaskID]chan struct{} // has an element while the directory is in use
}

// New returns the directories below root, which is empty if the instance has none.
func New(root string, cleanupDelay time.Duration) *Dirs {
	return &Dirs{first: root, root: root, cleanupDelay: cleanupDelay, locks: map[engine.TaskID]chan struct{}{}}
}

// Root returns the directory that the instance uses, or "".
func (s *Dirs) Root() string { return s.root }

func (s *Dirs) lockOf(id engine.TaskID) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.locks[id] == nil {
		s.locks[id] = make(chan struct{}, 1)
	}
	return s.locks[id]
}

// CleanPeriodically deletes the state directories of tasks that moved to other instances, once the
// directories have not changed for Config.StateCleanupDelay. Old directories take up space and are of little use: if a
// task moves back to this instance after so long, it has to restore much of its state from the changelogs anyway.
func (s *Dirs) CleanPeriodically(ctx context.Context, isStarting func(engine.TaskID) bool) {
	if s.root == "" || s.cleanupDelay < 0 {
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(min(s.cleanupDelay, time.Minute)):
		}
		dirs, err := os.ReadDir(s.root)
		if err != nil {
			continue // no task has created the directory yet
		}
		for _, f := range dirs {
			if id, ok := engine.ParseTaskID(f.Name()); ok && f.IsDir() {
				s.clean(id, isStarting)
			}
		}
	}
}

func (s *Dirs) clean(id engine.TaskID, isStarting func(engine.TaskID) bool) {
	dir := s.Of(id)
	changed, err := lastChange(dir)
	if err != nil || time.Since(changed) < s.cleanupDelay || isStarting(id) {
		return
	}
	free := s.lockOf(id)
	select {
	case free <- struct{}{}: // no task uses the directory, and the lock keeps tasks out during the deletion
		defer func() { <-free }()
		s.offsets.Delete(id)
		_ = os.RemoveAll(dir) // retried at the next cleanup
	default:
	}
}

// lastChange returns the latest modification time of any file in dir.
func lastChange(dir string) (last time.Time, err error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return last, err
	}
	for _, f := range files {
		info, err := f.Info()
		if err != nil {
			return last, err
		}
		if info.ModTime().After(last) {
			last = info.ModTime()
		}
	}
	return last, nil
}

// Lock waits until a task's state directory is free, and reserves it until release is called. If a task was
// revoked and is assigned to this instance again, the old task may still be closing.
func (s *Dirs) Lock(ctx context.Context, id engine.TaskID) (release func(), err error) {
	free := s.lockOf(id)
	select {
	case free <- struct{}{}:
		return func() { <-free }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Of returns a task's state directory, which has the same name as in Java's Kafka Streams.
func (s *Dirs) Of(id engine.TaskID) string {
	if s.root == "" {
		return ""
	}
	return filepath.Join(s.root, id.String())
}

// RemoveAll deletes the configured directory, with those of all instances in it. It fails while one of them runs.
func (s *Dirs) RemoveAll() error {
	if s.first == "" {
		return nil
	}
	dir := s.first
	others, _ := fs.Glob(os.DirFS(dir), "instance-[0-9]*") // the pattern is valid
	for _, name := range append(others, ".") {
		release, err := lockDir(filepath.Join(dir, name))
		if errors.Is(err, filelock.ErrLocked) {
			return fmt.Errorf("streams: an instance is using %s: stop it before CleanUp", dir)
		} else if err == nil {
			defer release()
		}
	}
	return os.RemoveAll(dir)
}
