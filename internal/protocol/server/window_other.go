//go:build !linux

package server

import (
	"errors"
	"syscall"
	"time"
)

// Only Linux has containers, so no other system bounds its sockets.

func boundListener(syscall.RawConn, int) error          { return errors.ErrUnsupported }
func fixReceiveBuffer(syscall.RawConn) error            { return errors.ErrUnsupported }
func enlargeReceiveBuffer(syscall.RawConn, int64) int64 { return 0 }
func shrinkReceiveBuffer(syscall.RawConn) bool          { return false }
func roundTrip(syscall.RawConn) time.Duration           { return 0 }
