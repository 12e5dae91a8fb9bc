//go:build !linux

package main

import "errors"

func enterMountNamespace() error { return nil }

func newDisks(string, string, int) (disks, error) {
	return nil, errors.New("disk faults need loop devices and FUSE, which exist only on Linux")
}
