//go:build race

package server

import "golang.org/x/sys/unix"

// The race detector has to see these calls, to know that a request happens before its response.

func readSocket(fd uintptr, p []byte) (int, error) { return unix.Read(int(fd), p) }

func sendSocket(fd uintptr, p []byte, flags int) (int, error) {
	return unix.SendmsgN(int(fd), p, nil, nil, flags)
}
