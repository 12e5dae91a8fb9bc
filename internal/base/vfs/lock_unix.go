//go:build linux || darwin || freebsd

package vfs

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

func flock(f *os.File, how int) error {
	for {
		switch err := unix.Flock(int(f.Fd()), how|unix.LOCK_NB); {
		case errors.Is(err, unix.EWOULDBLOCK):
			return ErrLocked
		case !errors.Is(err, unix.EINTR):
			return err
		}
	}
}

// lockFile takes the exclusive lock. It waits for the shared locks of Locked, which last only a moment.
func lockFile(f *os.File) error {
	for tries := 1; ; tries++ {
		err := flock(f, unix.LOCK_EX)
		if err != ErrLocked || tries == 1000 || Locked(f.Name()) {
			return err
		}
		time.Sleep(time.Millisecond)
	}
}

// Locked reports whether a process holds the lock that FS.Lock takes on a file of the real disk. Unlike a call of Lock,
// it does not keep another process from taking the lock.
func Locked(name string) bool {
	f, err := os.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	return flock(f, unix.LOCK_SH) == ErrLocked
}
