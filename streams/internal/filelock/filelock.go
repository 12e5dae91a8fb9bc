// Package filelock keeps two processes from using one state directory.
package filelock

import "errors"

// ErrLocked means that the file is locked already.
var ErrLocked = errors.New("the file is locked")
