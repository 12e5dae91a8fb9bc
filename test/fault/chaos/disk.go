package main

import (
	"math/rand/v2"

	"github.com/gregorhq/gregor/test/harness/volume"
)

// disks provides one file system per node. The file systems have a limited size, so they can fill up. All faults other
// than a full disk need a simulated device underneath the file system.
type disks interface {
	// dir returns where a node's disk is mounted.
	dir(node int) string
	// fill uses up all free space on a disk, and free releases it again.
	fill(node int) error
	free(node int) error
	// device returns the device backing a disk, or nil.
	device(node int) *volume.Device
	// cutPower cuts and restores power to a disk. Each unflushed sector is lost with probability loss. The node must
	// not be running.
	cutPower(node int, random *rand.Rand, loss float64) error
	// flipBits flips a bit in each of the given files, bypassing the file system. The node must not be running.
	flipBits(node int, random *rand.Rand, files []string) error
	// String describes the disks.
	String() string
	close() error
}

// diskSize is the size of a disk in bytes. Blocks that were never written take no space.
const diskSize = 2 << 30

// volumeDisks is the kind of disk that emulates a cloud's volume. It also has room for the bulk topic.
const volumeDisks, volumeSize = "volume", 4 << 30
