package streams

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// cleanStateDirs periodically deletes the state directories of tasks that moved to other instances, once the
// directories have not changed for Config.StateCleanupDelay. Old directories take up space and are of little use: if a
// task moves back to this instance after so long, it has to restore much of its state from the changelogs anyway.
func (a *App) cleanStateDirs(ctx context.Context) {
	if a.config.StateDir == "" || a.config.StateCleanupDelay < 0 {
		return
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(min(a.config.StateCleanupDelay, time.Minute)):
		}
		dirs, err := os.ReadDir(filepath.Join(a.config.StateDir, a.config.ApplicationID))
		if err != nil {
			continue // no task has created the directory yet
		}
		for _, f := range dirs {
			if id, ok := parseTaskID(f.Name()); ok && f.IsDir() {
				a.cleanStateDir(id)
			}
		}
	}
}

func (a *App) cleanStateDir(id TaskID) {
	dir := a.stateDir(id)
	changed, err := lastChange(dir)
	if err != nil || time.Since(changed) < a.config.StateCleanupDelay {
		return
	}
	a.mu.Lock()
	_, starting := a.starting[id]
	free := a.stateDirLocks[id]
	if free == nil {
		free = make(chan struct{}, 1)
		a.stateDirLocks[id] = free
	}
	a.mu.Unlock()
	if starting {
		return
	}
	select {
	case free <- struct{}{}: // no task uses the directory, and the lock keeps tasks out during the deletion
		defer func() { <-free }()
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

// parseTaskID parses the result of [TaskID.String].
func parseTaskID(name string) (id TaskID, ok bool) {
	n, err := fmt.Sscanf(name, "%d_%d", &id.Subtopology, &id.Partition)
	return id, err == nil && n == 2 && id.String() == name
}

// lockStateDir waits until a task's state directory is free, and reserves it until release is called. If a task was
// revoked and is assigned to this instance again, the old task may still be closing.
func (a *App) lockStateDir(ctx context.Context, id TaskID) (release func(), err error) {
	a.mu.Lock()
	free := a.stateDirLocks[id]
	if free == nil {
		free = make(chan struct{}, 1)
		a.stateDirLocks[id] = free
	}
	a.mu.Unlock()
	select {
	case free <- struct{}{}:
		return func() { <-free }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// stateDir returns a task's state directory, which has the same name as in Java's Kafka Streams.
func (a *App) stateDir(id TaskID) string {
	if a.config.StateDir == "" {
		return ""
	}
	return filepath.Join(a.config.StateDir, a.config.ApplicationID, id.String())
}

// CleanUp deletes this instance's state directories, so that its tasks restore their stores from the beginning of the
// changelogs (KafkaStreams.cleanUp). The app must not be running.
func (a *App) CleanUp() error {
	if a.config.StateDir == "" {
		return nil
	}
	return os.RemoveAll(filepath.Join(a.config.StateDir, a.config.ApplicationID))
}
