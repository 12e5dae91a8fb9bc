//go:build !linux

package server

import "syscall"

func readSocket(fd uintptr, p []byte) (int, error) { return syscall.Read(int(fd), p) }

// hasHungUp reports false, because only Linux tells that without a read.
func (c *conn) hasHungUp() bool { return false }

// hasInput reports false, which only makes a stall more likely to be blamed on the client.
func (c *conn) hasInput() bool { return false }
