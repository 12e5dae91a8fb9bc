package archive_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// These tests act like a stream application. Partition 0 is its changelog, and each record in partition 1 stands for a commit. A commit
// needs the last 2*rowsPerCommit rows before it, and the application then trims the others.
const rowsPerCommit = 5

func floorAfter(commits int64) int64 { return max(commits-2, 0) * rowsPerCommit }

func newApplication(t *testing.T, isTiered bool) *cluster {
	c := newCluster(t, bucket.NewMemory(), nil, 3)
	c.topic = "app-store-changelog"
	c.create(fmt.Sprint("remote.storage.enable=", isTiered), "local.retention.ms=1", "retention.ms=-1")
	c.command(wire.BackupCommand{Action: wire.StartBackup, IntervalMs: 100})
	c.commitAndTrim(1)
	c.settle()
	return c
}

func (c *cluster) commitAndTrim(times int) {
	for range times {
		c.produce(0, rowsPerCommit)
		c.produce(1, 1)
		c.deleteBefore(floorAfter(int64(len(c.values[1]))))
	}
}

// wantRowsOfCommits checks that each cut has the rows that its last commit needs, and returns the number of cuts.
func (c *cluster) wantRowsOfCommits() int {
	c.T.Helper()
	s, cuts := c.source()
	for _, cut := range cuts {
		snapshot, err := s.Open(cut)
		equal(c.T, "Open", err, nil)
		var partitions [3]backup.Partition
		for _, p := range snapshot.Partitions {
			if p.ID.Topic == snapshot.Image.Topic(c.topic).ID {
				partitions[p.ID.Partition] = p
			}
		}
		start, end, commits := partitions[0].Start, partitions[0].End, partitions[1].End
		if list := snapshot.Image.Tier(partitions[0].ID); list.Objects > 0 || list.Start > start {
			start = list.Start
		}
		if start > floorAfter(commits) || end < commits*rowsPerCommit {
			c.T.Fatalf("a cut has the rows from %d to %d, but its commit needs those from %d to %d", start, end, floorAfter(commits), commits*rowsPerCommit)
		}
	}
	return len(cuts)
}

func TestTrimsDuringAnOutageLeaveWholeCuts(t *testing.T) {
	for _, isTiered := range []bool{false, true} {
		t.Run(fmt.Sprint("tiered=", isTiered), func(t *testing.T) {
			c := newApplication(t, isTiered)
			c.commitAndTrim(3)
			c.settle()
			c.down = true
			for range 5 { // these rows never reach the bucket
				c.commitAndTrim(1)
				c.World.Run(15 * time.Second)
			}
			c.down = false
			c.World.Run(20 * time.Second)
			c.latency = 100 * time.Millisecond // trims now overtake uploads
			for range 30 {
				c.commitAndTrim(1)
				c.World.Run(30 * time.Millisecond)
			}
			c.latency = 5 * time.Millisecond
			c.settle()
			c.command(wire.BackupCommand{Action: wire.BackUpNow})
			equal(t, "the backup's error", c.Controller().Node().Archive.Backup().Error, "")
			for _, h := range c.Hosts {
				health := h.Node().Archive.Health()
				equal(t, "problems", fmt.Sprint(health.Error, health.Gaps, health.Damaged), "[] []")
			}
			if image := c.Controller().Node().Image(); isTiered {
				p := c.Leader(c.topic, 0).Node().Replicas.TopicNamed(c.topic).Partition(0)
				equal(t, "the end of the uploads", image.Tier(p.ID()).End, int64(len(c.values[0])))
			}
			c.wantRowsOfCommits()
			s, cuts := c.source()
			for _, cut := range []backup.Cut{cuts[1], cuts[len(cuts)/2], cuts[len(cuts)-2], cuts[len(cuts)-1]} {
				restored := c.restore(s, cut)
				commits, start, end := restored.offset(1, -1), restored.offset(0, -2), restored.offset(0, -1)
				equal(t, "the commit has its rows", start <= floorAfter(commits) && end >= commits*rowsPerCommit, true)
				equal(t, "rows", fmt.Sprint(restored.consume(0, 9000)), fmt.Sprint(c.values[0][start:end]))
			}
		})
	}
}

// A cut takes its metadata, and so the start of a tiered partition, after the nodes have noted their offsets.
func TestCutHasNoTrimWithoutItsCommit(t *testing.T) {
	for _, isTiered := range []bool{false, true} {
		t.Run(fmt.Sprint("tiered=", isTiered), func(t *testing.T) {
			c := newApplication(t, isTiered)
			before := c.wantRowsOfCommits()
			var stall func()
			stall = func() {
				c.Controller().Process.Stall("backup", 20*time.Millisecond)
				c.World.Schedule(20*time.Millisecond+time.Microsecond, stall)
			}
			stall()
			for i := range 60 {
				c.produce(0, rowsPerCommit)
				c.World.Run(time.Duration(300+7*i) * time.Millisecond)
				c.produce(1, 1)
				c.deleteBefore(floorAfter(int64(len(c.values[1]))))
			}
			equal(t, "many cuts", c.wantRowsOfCommits() > before+30, true)
		})
	}
}
