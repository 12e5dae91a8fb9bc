package worker

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// stateDirOf returns a task's host.Host.StateDir. It uses hashes, since names can be long, or differ only in case.
func (o *Options) stateDirOf(id taskID) string {
	if o.StateDir == "" {
		return ""
	}
	return filepath.Join(o.StateDir, fmt.Sprintf("%s%s-%d", o.stateDirPrefix(), hashOfName(id.Connector), id.Task))
}

func hashOfName(name string) string { return fmt.Sprintf("%.12x", sha256.Sum256([]byte(name))) }

// stateDirPrefix tells the directories of this group's tasks from all else in Options.StateDir.
func (o *Options) stateDirPrefix() string {
	return fmt.Sprintf("task-%.4x-", sha256.Sum256([]byte(o.Group)))
}

// sweepStateDirs deletes the directories of the tasks that have left, until the context ends. It compares the disk with the state,
// and so also finds those that left while the worker was down.
func (w *Worker) sweepStateDirs(ctx context.Context) {
	ticker := time.NewTicker(w.options.HeartbeatInterval)
	defer ticker.Stop()
	for hasWarned := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		entries, err := os.ReadDir(w.options.StateDir)
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		for _, name := range w.leftStateDirs(entries) {
			err = errors.Join(err, w.options.removeStateDir(name))
		}
		if err != nil && !hasWarned {
			w.logger.Warn("cannot delete the state of tasks that have left", "error", err)
		}
		hasWarned = err != nil
	}
}

func (w *Worker) leftStateDirs(entries []os.DirEntry) (left []string) {
	w.state.mu.Lock()
	defer w.state.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.state.live || w.ending {
		return nil
	}
	connectors := map[string]string{} // by hash
	for name, c := range w.state.connectors {
		if w.options.kind(c.config).keepsStateDir(c.config) {
			connectors[hashOfName(name)] = name
		}
	}
	for _, entry := range entries {
		rest, isOwn := strings.CutPrefix(entry.Name(), w.options.stateDirPrefix())
		hash, number, _ := strings.Cut(rest, "-")
		task, err := strconv.Atoi(number)
		name, isKept := connectors[hash]
		if isOwn && err == nil && (!isKept || w.hasLeft(taskID{name, task})) {
			left = append(left, entry.Name())
		}
	}
	return left
}

// hasLeft is false for a task that runs nowhere, since it may come back. The caller holds both locks.
func (w *Worker) hasLeft(id taskID) bool {
	tasks := len(w.state.connectors[id.Connector].tasks) // 0 while the connector is stopped
	s := w.state.statuses[id.statusKey()]
	hasStarted := s.State == running || s.State == failed // a pause can date from an earlier address of this worker
	isElsewhere := hasStarted && s.WorkerID != w.ID() && !slices.Contains(w.held, id)
	return isElsewhere || tasks > 0 && id.Task >= tasks
}

// removeStateDir spares a directory that is still in use. It renames the directory while it holds the lock, so that a task that
// starts meanwhile gets a new one. No connector has the new name, so the next sweep finishes an interrupted removal.
func (o *Options) removeStateDir(name string) error {
	dir, removed := filepath.Join(o.StateDir, name), filepath.Join(o.StateDir, o.stateDirPrefix()+"removed-0")
	if err := os.RemoveAll(removed); err != nil || dir == removed {
		return err
	}
	lock, err := vfs.OS(false).Lock(filepath.Join(dir, host.StateLock))
	if errors.Is(err, vfs.ErrLocked) {
		return nil
	}
	if err == nil {
		defer lock.Close()
	}
	if err := os.Rename(dir, removed); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return os.RemoveAll(removed)
}
