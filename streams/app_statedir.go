package streams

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

// stateDirs has the state directories of an instance's tasks. It lets only one task or cleanup use each at a time.
type stateDirs struct {
	root         string        // empty without Config.StateDir
	cleanupDelay time.Duration // see Config.StateCleanupDelay
	offsets      sync.Map      // taskID -> int64; see offsetsFile

	mu    sync.Mutex
	locks map[taskID]chan struct{} // has an element while the directory is in use
}

func newStateDirs(c Config) *stateDirs {
	s := &stateDirs{cleanupDelay: c.StateCleanupDelay, locks: map[taskID]chan struct{}{}}
	if c.StateDir != "" {
		s.root = filepath.Join(c.StateDir, c.ApplicationID)
	}
	return s
}

func (s *stateDirs) lockOf(id taskID) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.locks[id] == nil {
		s.locks[id] = make(chan struct{}, 1)
	}
	return s.locks[id]
}

// cleanPeriodically deletes the state directories of tasks that moved to other instances, once the
// directories have not changed for Config.StateCleanupDelay. Old directories take up space and are of little use: if a
// task moves back to this instance after so long, it has to restore much of its state from the changelogs anyway.
func (s *stateDirs) cleanPeriodically(ctx context.Context, isStarting func(taskID) bool) {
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

func (s *stateDirs) clean(id taskID, isStarting func(taskID) bool) {
	dir := s.of(id)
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

// lock waits until a task's state directory is free, and reserves it until release is called. If a task was
// revoked and is assigned to this instance again, the old task may still be closing.
func (s *stateDirs) lock(ctx context.Context, id taskID) (release func(), err error) {
	free := s.lockOf(id)
	select {
	case free <- struct{}{}:
		return func() { <-free }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// of returns a task's state directory, which has the same name as in Java's Kafka Streams.
func (s *stateDirs) of(id taskID) string {
	if s.root == "" {
		return ""
	}
	return filepath.Join(s.root, id.String())
}

// CleanUp deletes this instance's state directories, so that its tasks restore their stores from the beginning of the
// changelogs (KafkaStreams.cleanUp). The app must not be running.
func (a *App) CleanUp() error {
	if a.config.StateDir == "" {
		return nil
	}
	dir := filepath.Join(a.config.StateDir, a.config.ApplicationID)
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
