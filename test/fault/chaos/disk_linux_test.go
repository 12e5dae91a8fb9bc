package main

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness/volume"
)

func TestStopTimeoutIsLongerOnSlowDisk(t *testing.T) {
	d := &ext4Disks{all: []*volume.Volume{{Device: volume.NewDevice(volume.Cached, nil)}, {Device: volume.NewDevice(volume.Cached, nil)}}}
	c := newCluster(nil, nil, "", "", 2)
	plain := c.stopTimeout(c.nodes[0])
	c.disks = d
	d.all[0].Set(volume.Faults{FlushDelay: time.Second})
	if slow, fast := c.stopTimeout(c.nodes[0]), c.stopTimeout(c.nodes[1]); slow <= plain || fast != plain {
		t.Errorf("got %v for a slow disk, %v for a fast one, %v for a directory", slow, fast, plain)
	}
}
