package storage

import (
	"path"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// checkpointCounter counts the checkpoints that are written.
type checkpointCounter struct {
	vfs.FS
	count int
}

func (c *checkpointCounter) Rename(from, to string) error {
	if path.Base(to) == recoveryPointFile {
		c.count++
	}
	return c.FS.Rename(from, to)
}

// checkpointedLogs returns logs with three records below their recovery points.
func checkpointedLogs(t *testing.T, fs vfs.FS, n int32) (logs []*Log) {
	d := openDirectory(t, newManualRuntime(1), fs)
	for number := range n {
		l, _, err := d.OpenLog(kafka.TopicPartition{Topic: orders.Topic, Partition: number}, ordersA, DefaultOptions())
		check(t, err)
		for range 3 {
			mustAppend(t, l, 0, batch(1, kv{"a", "1"}))
		}
		logs = append(logs, l)
	}
	_, err := d.syncLogs(logs, len(logs))
	check(t, err)
	check(t, d.Checkpoint())
	return logs
}

func TestGrowthOfCheckpointsWithTruncations(t *testing.T) {
	for _, n := range []int32{4, 40} {
		disk := vfs.NewMemory()
		counter := &checkpointCounter{FS: disk}
		logs := checkpointedLogs(t, counter, n)
		for _, l := range logs {
			l.ExpectTruncation(1)
		}
		counter.count = 0
		for _, l := range logs[1:] { // the process dies before it gets to the remaining one
			_, err := l.Truncate(1)
			check(t, err)
		}
		if counter.count != 1 {
			t.Errorf("%d truncations wrote %d checkpoints", n-1, counter.count)
		}
		d := openDirectory(t, newManualRuntime(1), disk.Clone())
		for _, l := range logs {
			recovered, report, err := d.OpenLog(l.tp, ordersA, DefaultOptions())
			check(t, err)
			if recovered.End() != l.End() || report.Suspect {
				t.Errorf("%s ends at %d, want %d: %+v", l.tp, recovered.End(), l.End(), report)
			}
		}
	}
}

func TestExpectedTruncationKeepsCommittedRecordsBelowTheRecoveryPoint(t *testing.T) {
	logs := checkpointedLogs(t, vfs.NewMemory(), 3)
	truncated, committed, withdrawn := logs[0], logs[1], logs[2]
	committed.SetHighWatermark(2)
	committed.ExpectTruncation(1)
	withdraw := withdrawn.ExpectTruncation(1)
	withdraw()
	_, err := truncated.Truncate(1)
	check(t, err)
	for i, want := range []int64{1, 2, 3} {
		if got := logs[i].recoverable.Load(); got != want {
			t.Errorf("log %d has the recovery point %d, want %d", i, got, want)
		}
	}
}
