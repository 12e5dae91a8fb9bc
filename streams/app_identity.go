package streams

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/streams/internal/filelock"
)

// An instance's identity is its state directory, which has the stores on disk and the transactional ID. Two instances with
// one identity abort each other's transactions and delete each other's stores. That comes about in two ways.
//
// If they share a directory, the second finds it locked, and takes a subdirectory. It finds the same one after a restart.
//
// If one directory is a copy of the other, no lock helps. Each instance then sees its producer fenced again and again,
// although no transaction has timed out, and takes a new ID.

// claim moves s.root to the first directory that no other instance uses, and keeps it until release is called.
func (s *stateDirs) claim(c Config) (release func(), err error) {
	first := filepath.Join(c.StateDir, c.ApplicationID)
	s.root = first
	for n := 2; ; n++ {
		if release, err = lockDir(s.root); !errors.Is(err, filelock.ErrLocked) {
			return release, err
		}
		s.root = filepath.Join(first, fmt.Sprint("instance-", n))
	}
}

// lockDir creates a directory if necessary, and locks it.
func lockDir(dir string) (release func(), err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	return filelock.Lock(filepath.Join(dir, "instance-lock"))
}

// claimStateDir gives the instance a state directory of its own, if it keeps anything there.
func (a *App) claimStateDir() (release func()) {
	keepsFiles := a.config.ExactlyOnce
	for _, s := range a.topology.stores {
		keepsFiles = keepsFiles || s.backendOf() != nil
	}
	if a.config.StateDir == "" || !keepsFiles {
		return func() {}
	}
	release, err := a.stateDirs.claim(a.config)
	if err != nil { // some file systems have no locks
		a.logger.Warn("cannot lock the state directory: make sure that no other instance uses it", "error", err)
		return func() {}
	}
	if a.stateDirs.root != filepath.Join(a.config.StateDir, a.config.ApplicationID) {
		a.logger.Warn("another instance uses the state directory, so this one takes a subdirectory: give each its own Config.StateDir",
			"directory", a.stateDirs.root)
	}
	return release
}

// setTransactionalID chooses the transactional ID of this instance. The ID is stored in the state directory, so that an
// instance that restarts after a crash aborts its old transaction immediately. Without a state directory, the restarted
// instance gets a new ID, and its tasks have to wait until that transaction times out.
func (s *session) setTransactionalID(renew bool) error {
	id := []byte(rand.Text())
	if dir := s.stateDirs.root; dir != "" {
		path := filepath.Join(dir, "instance-id")
		if saved, err := os.ReadFile(path); err == nil && len(saved) == len(id) && !renew {
			id = saved
		} else if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(path, id, 0o644)); err != nil {
			return fmt.Errorf("streams: write instance id: %w", err)
		}
	}
	s.transactionalID = s.config.ApplicationID + "-" + string(id)
	return nil
}

// twinTime is the time within which a second fencing shows that another instance has the same transactional ID. A single
// one can also come from an operator who has aborted the transaction.
const twinTime = time.Minute

// leaveTwin takes a new transactional ID if err shows that another instance has the current one.
func (s *session) leaveTwin(err error) error {
	fenced := errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch)
	mayHaveTimedOut := time.Since(s.transactionBegan) >= s.transactionTimeout
	if !fenced || mayHaveTimedOut || s.stateDirs.root == "" {
		return nil
	}
	if time.Since(s.fencedAt) > twinTime {
		s.fencedAt = time.Now()
		return nil
	}
	s.fencedAt = time.Time{}
	s.logger.Warn("another instance has this one's transactional id, as after a copy of Config.StateDir: taking a new id",
		"transactional_id", s.transactionalID)
	return s.setTransactionalID(true)
}
