//go:build !linux

package server

import "syscall"

func readSocket(fd uintptr, p []byte) (int, error) { return syscall.Read(int(fd), p) }

func (kernelSocket) hasHungUp() bool                   { return false }
func (kernelSocket) unread() int                       { return 0 }
func (kernelSocket) unsent() (bytes int, isKnown bool) { return 0, false }
func (kernelSocket) discardOnClose()                   {}
