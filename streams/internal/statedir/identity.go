package statedir

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/gregorhq/gregor/streams/internal/filelock"
)

// An instance's identity is its state directory, which has the stores on disk and the transactional ID. Two instances with
// one identity abort each other's transactions and delete each other's stores. That comes about in two ways.
//
// If they share a directory, the second finds it locked, and takes a subdirectory. It finds the same one after a restart.
//
// If one directory is a copy of the other, no lock helps. Each instance then sees its producer fenced again and again,
// although no transaction has timed out, and takes a new ID.

// Claim moves the root to the first directory that no other instance uses, and keeps it until release is called.
func (s *Dirs) Claim() (release func(), err error) {
	s.root = s.first
	for n := 2; ; n++ {
		if release, err = lockDir(s.root); !errors.Is(err, filelock.ErrLocked) {
			return release, err
		}
		s.root = filepath.Join(s.first, fmt.Sprint("instance-", n))
	}
}

// lockDir creates a directory if necessary, and locks it.
func lockDir(dir string) (release func(), err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	return filelock.Lock(filepath.Join(dir, "instance-lock"))
}

// InstanceID returns the id that is stored in the directory. It stores a new one if there is none, or if renew is set. Without a
// directory, each call returns a new id.
func (s *Dirs) InstanceID(renew bool) (string, error) {
	id := rand.Text()
	if s.root == "" {
		return id, nil
	}
	path := filepath.Join(s.root, "instance-id")
	if saved, err := os.ReadFile(path); err == nil && len(saved) == len(id) && !renew {
		return string(saved), nil
	}
	if err := errors.Join(os.MkdirAll(s.root, 0o755), os.WriteFile(path, []byte(id), 0o644)); err != nil {
		return "", fmt.Errorf("streams: write instance id: %w", err)
	}
	return id, nil
}
