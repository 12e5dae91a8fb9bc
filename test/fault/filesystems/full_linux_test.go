//go:build integration

package filesystems

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/volume"
)

func TestPowerCutLosesNothing(t *testing.T) {
	onEachLayout(t, func(m *machine, _ int) {
		m.Run("gregor topic create t -p %d -c segment.bytes=1048576", partitions)
		l := startLoad(m.Cluster, "t")
		l.await(500)
		m.snapshot()
		l.await(1 + m.random.IntN(2000))
		m.cutPower()
		l.await(1 + m.random.IntN(500))
		m.cutPower()
		l.stop()
		m.ExpectAll("t")
		m.Logf("found %d acknowledged records", len(m.Acked))
	})
}

// In even runs, another program fills the disk. In odd ones, the node's own records do.
func TestFullDiskLosesNothing(t *testing.T) {
	onEachLayout(t, func(m *machine, run int) {
		m.Run("gregor topic create t -p %d && gregor topic create old", partitions)
		m.Produce("old", 1000, 1000)
		m.Run("gregor group reset readers --topic t --to earliest --create")
		l := startLoad(m.Cluster, "t")
		l.await(2000 + m.random.IntN(1000))
		m.snapshot()
		if run%2 == 0 {
			m.takeSpace(0)
		} else {
			m.takeSpace(4<<20 + m.random.Int64N(8<<20))
		}
		m.awaitLog("log directory is full")
		m.awaitFullDisk()

		ends := []func(){m.powerOff, m.node.Kill, m.node.Stop}
		m.random.Shuffle(len(ends), func(i, j int) { ends[i], ends[j] = ends[j], ends[i] })
		for _, end := range ends {
			m.expectRunning()
			end()
			m.snapshot()
			m.takeSpace(0)
			m.node.Start()
		}
		m.Run("gregor consume t --group readers -n 10 >/dev/null")
		m.takeSpace(0)
		m.Run("gregor topic delete old")
		m.Eventually("the topic's files are gone", m.Succeeds("! find "+m.node.Dir+"/logs -size +0 -name '*.log' | grep -v -e /t- -e /__"))

		m.returnSpace()
		l.await(1 + m.random.IntN(500))
		m.cutPower()
		l.stop()
		m.AwaitHealthy()
		m.ExpectAll("t")
		m.Logf("found %d acknowledged records", len(m.Acked))
	})
}

// awaitFullDisk returns the output of gregor status, once that reports the full disk.
func (m *machine) awaitFullDisk() (status string) {
	m.Helper()
	m.Eventually("gregor status reports a full disk", func() bool {
		m.expectRunning()
		status, _ = m.Try("gregor status")
		return strings.Contains(status, "has a full disk")
	})
	return status
}

func TestDeletingATopicEndsAFullDisk(t *testing.T) {
	onEachLayout(t, func(m *machine, _ int) {
		m.Run("gregor topic create large other")
		m.Produce("large", 10_000, 1000)
		m.snapshot()
		m.takeSpace(0)
		if m.TryProduce("other", 5000, 1000, time.Second) == nil {
			m.Fatalf("the disk is not full")
		}
		m.awaitFullDisk()
		m.Run("gregor topic delete large")
		if m.snapshots {
			m.Find(m.awaitFullDisk(), "snapshots, which keep the space")
			m.Run("btrfs subvolume delete -c %s* && btrfs subvolume sync %s", m.path("snapshot-"), m.disk.Dir)
		}
		m.AwaitHealthy()
		m.Produce("other", 100, 1000)
		m.ExpectAll("other")
	})
}

func TestQuotaOfASubvolumeCountsAsAFullDisk(t *testing.T) {
	m := newMachine(harness.NewCluster(t, *binary), layout{system: volume.Btrfs}, 0)
	m.Run("btrfs quota enable %s && btrfs quota rescan -w %[1]s && btrfs qgroup limit 48M %s", m.disk.Dir, m.node.Dir)
	m.Run("gregor topic create large -p %d && gregor topic create other", partitions)
	l := startLoad(m.Cluster, "large")
	m.awaitLog("log directory is full")
	m.awaitFullDisk()
	l.stop()
	m.ExpectAll("large")
	m.Run("gregor topic delete large --permanent --yes")
	m.AwaitHealthy()
	m.Produce("other", 100, 1000)
}

// A snapshot has a stub in the place of the reserve's subvolume.
func TestNodeStartsFromASnapshot(t *testing.T) {
	m := newMachine(harness.NewCluster(t, *binary), layout{system: volume.Btrfs, snapshots: true}, 0)
	m.Run("gregor topic create t old")
	m.Produce("t", 100, 1000)
	m.Run("btrfs subvolume snapshot %s %s", m.node.Dir, m.path("restored"))
	m.node.Kill()
	m.Run("rm -r %s/logs/.reserve.subvolume && btrfs subvolume delete %[1]s", m.node.Dir)
	m.node.Dir = m.path("restored")
	m.node.Start()
	m.node.Stop()
	m.snapshot()
	m.takeSpace(0)
	m.node.Start()
	m.Run("gregor topic delete old")
	m.ExpectAll("t")
}

// useUpReserve leaves the node no space at all, as a program does that takes each piece that the node frees.
func (m *machine) useUpReserve() {
	m.Helper()
	m.Eventually("the reserve is used up", func() bool {
		m.Run("find %s/logs -path '*/.reserve*' -type f -exec truncate -s 0 {} + && sync -f %[1]s", m.node.Dir)
		m.takeSpace(0)
		m.takeSpace(0)
		return m.Run("find %s/logs -path '*/.reserve*' -type f -size +0", m.node.Dir) == ""
	})
}

const noSpaceAdvice = "delete other files or snapshots"

func TestNodeWithoutAnySpaceServesConsumers(t *testing.T) {
	m := newMachine(harness.NewCluster(t, *binary), layout{system: volume.Btrfs}, 0)
	m.Run("gregor topic create t old")
	m.Produce("t", 1000, 1000)
	m.useUpReserve()
	for i := 0; !strings.Contains(m.node.Process.Log(), "metadata log"); i++ { // a write can find a block that was freed late
		m.takeSpace(0)
		_, _ = m.Try(fmt.Sprintf("gregor config set --topic old max.message.bytes=%d --timeout 1s", 1000+i))
		if m.expectRunning(); i == 50 {
			t.Fatal("the disk still has space")
		}
	}
	m.awaitLog(noSpaceAdvice)
	time.Sleep(10 * time.Second) // longer than the node's session with the controller
	m.ExpectAll("t")
	m.awaitFullDisk()

	m.node.Stop()
	m.useUpReserve()
	m.Find(m.node.Refuses(), noSpaceAdvice)

	m.returnSpace()
	m.node.Start()
	m.Run("gregor topic delete old")
	m.Produce("t", 100, 1000)
	m.cutPower()
	m.ExpectAll("t")
}

// The first node leads the metadata quorum. The others must not wait for its disk.
func TestClusterContinuesWithoutANodeThatHasNoSpace(t *testing.T) {
	c := harness.NewCluster(t, *binary)
	m := newMachine(c, layout{system: volume.Btrfs}, 0)
	for range 2 {
		c.Add("--join", m.node.Address).Start()
	}
	c.AwaitHealthy()
	c.Run("gregor topic create t -p 3 -r 3")
	c.Produce("t", 100, 1000)
	m.useUpReserve()
	for i := 0; !strings.Contains(m.node.Process.Log(), "metadata log"); i++ {
		m.takeSpace(0)
		c.Eventually("the metadata changes", c.Succeeds(fmt.Sprintf("gregor config set --topic t max.message.bytes=%d", 100_000+i)))
		if m.expectRunning(); i == 50 {
			t.Fatal("the disk still has space")
		}
	}
	c.Produce("t", 100, 1000)
	m.expectRunning()

	m.returnSpace()
	m.awaitLog("the metadata log has space again")
	c.AwaitHealthy()
	m.cutPower()
	c.AwaitHealthy()
	c.ExpectAll("t")
}

func TestSegmentsTakeNoMoreSpaceThanTheirRecords(t *testing.T) {
	const segments, records, size = 8, 2200, 1000
	m := newMachine(harness.NewCluster(t, *binary), layout{system: volume.Btrfs}, 0)
	m.Run("gregor topic create t -p 1 -c preallocate=true -c segment.bytes=16000000")
	freeWhenStopped := func() int64 {
		m.node.Stop()
		m.Run("sync -f %s", m.disk.Dir)
		defer m.node.Start()
		return m.freeBytes()
	}
	before := freeWhenStopped()
	for range segments {
		m.Produce("t", records, size)
		freeWhenStopped() // a shutdown gives up preallocated space, as a roll does
	}
	if used, written := before-freeWhenStopped(), int64(segments*records*size); used > written*5/4 {
		t.Errorf("%d bytes of records take %d bytes", written, used)
	}
}
