//go:build integration

// Package filesystems runs a real node on real file systems: it fills them, cuts their power, and looks for every
// acknowledged record. "make filesystems" runs the tests, which need root.
package filesystems

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/volume"
)

var (
	binary = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary, which must be called gregor")
	runs   = flag.Int("runs", 1, "how often to fill each file system, and to cut its power")
	seed   = flag.Uint64("seed", 1, "chooses the load, and what a power cut loses")
)

func TestMain(m *testing.M) {
	if err := volume.EnterMountNamespace(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	m.Run()
}

// layout is a file system, and how its owner uses it.
type layout struct {
	system    volume.FileSystem
	snapshots bool // of the subvolume with the data directory
}

var layouts = []layout{{system: volume.Ext4}, {system: volume.XFS}, {system: volume.Btrfs}, {system: volume.Btrfs, snapshots: true}}

var diskSizes = map[volume.FileSystem]int64{volume.Ext4: 128 << 20, volume.XFS: 300 << 20, volume.Btrfs: 300 << 20}

func (l layout) String() string {
	if l.snapshots {
		return string(l.system) + "-snapshot"
	}
	return string(l.system)
}

// onEachLayout runs a test on a new machine, as often as -runs says for each layout.
func onEachLayout(t *testing.T, test func(m *machine, run int)) {
	for _, l := range layouts {
		for run := range *runs {
			t.Run(fmt.Sprintf("%v/%d", l, run), func(t *testing.T) { test(newMachine(harness.NewCluster(t, *binary), l, run), run) })
		}
	}
}

// machine is a node with a small disk of its own.
type machine struct {
	*harness.Cluster
	layout
	node   *harness.Node
	disk   *volume.Volume
	random *rand.Rand
}

// newMachine adds a node to a cluster, and starts it.
func newMachine(c *harness.Cluster, l layout, run int, flags ...string) *machine {
	m := &machine{Cluster: c, layout: l, random: rand.New(rand.NewPCG(*seed, uint64(run)))}
	m.node = c.Add(flags...)
	m.node.Set("offsets.topic.num.partitions=1", "log.segment.delete.delay.ms=500")
	var err error
	m.disk, err = l.system.New(volume.Cached, m.node.Dir, diskSizes[l.system])
	c.Check(err)
	c.Cleanup(func() { c.Check(m.disk.Close()) })
	m.node.Dir = m.path("data")
	if l.system == volume.Btrfs {
		c.Run("btrfs subvolume create %s", m.node.Dir)
	}
	m.node.Start()
	return m
}

func (m *machine) path(name string) string { return filepath.Join(m.disk.Dir, name) }

// snapshot takes a snapshot of the data directory, if the layout has them.
func (m *machine) snapshot() {
	if m.snapshots {
		m.Run("btrfs subvolume snapshot -r %s %s", m.node.Dir, m.path(fmt.Sprint("snapshot-", harness.Unique())))
	}
}

func (m *machine) freeBytes() int64 {
	var s syscall.Statfs_t
	m.Check(syscall.Statfs(m.disk.Dir, &s))
	return int64(s.Bavail) * s.Bsize
}

// takeSpace takes all but some bytes of the free space, as another program would.
func (m *machine) takeSpace(leave int64) {
	file, err := os.OpenFile(m.path("other"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	m.Check(err)
	defer file.Close()
	for piece := int64(16 << 20); piece >= volume.SectorSize; {
		if leave > 0 && m.freeBytes()-piece < leave {
			piece /= 2
			continue
		}
		info, err := file.Stat()
		m.Check(err)
		if syscall.Fallocate(int(file.Fd()), 0, info.Size(), piece) != nil {
			piece /= 4
		}
	}
	m.Check(file.Sync())
}

// returnSpace durably frees what takeSpace has taken.
func (m *machine) returnSpace() { m.Run("rm %s && sync -f %s", m.path("other"), m.disk.Dir) }

// cutPower is like powerOff, but starts the node again.
func (m *machine) cutPower() {
	m.Helper()
	m.powerOff()
	m.node.Start()
}

// powerOff ends the node, and loses some or all of what its disk has cached.
func (m *machine) powerOff() {
	m.Helper()
	m.expectRunning()
	m.Check(m.node.Process.Signal(syscall.SIGKILL))
	m.disk.PowerOff()
	m.node.AwaitExit()
	loss := []float64{0.5, 1}[m.random.IntN(2)]
	m.Check(m.disk.CutPower(m.random, loss))
}

func (m *machine) expectRunning() {
	m.Helper()
	if !m.node.Running() {
		m.Fatalf("the node has exited")
	}
}

// awaitLog waits until the node has logged some words.
func (m *machine) awaitLog(words string) {
	m.Helper()
	m.Eventually("the node logs "+words, func() bool {
		m.expectRunning()
		return strings.Contains(m.node.Process.Log(), words)
	})
}
