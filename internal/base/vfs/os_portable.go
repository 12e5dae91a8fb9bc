//go:build !linux && !darwin && !freebsd

package vfs

import (
	"math"
	"os"
)

// syncDirectory does nothing: these systems cannot sync a directory.
func syncDirectory(*os.File) error { return nil }

// lockFile does nothing: these systems have no portable way to lock a file. A directory is therefore not protected from
// a second process.
func lockFile(*os.File) error { return nil }

// Locked cannot tell whether a file is locked on these systems, and assumes that it is.
func Locked(string) bool { return true }

func typeOf(string) (Type, error) { return "", nil }

// usage returns the maximum values, so that unknown free space does not look like a full disk.
func usage(string) (total, free int64, err error) { return math.MaxInt64, math.MaxInt64, nil }
