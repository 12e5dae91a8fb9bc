package storage

import (
	"errors"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// openMany opens n partitions of one topic.
func openMany(t *testing.T, d *Directory, n int) (logs []*Log) {
	t.Helper()
	for i := range n {
		l, report, err := d.OpenLog(kafka.TopicPartition{Topic: "many", Partition: int32(i)}, ordersA, smallSegments())
		if err != nil || report.Damaged {
			t.Fatal(report, err)
		}
		logs = append(logs, l)
	}
	return logs
}

func TestCleanShutdownOfManyLogsSurvivesPowerCut(t *testing.T) {
	const n = maxGroupSize + 50
	rt, disk := newManualRuntime(1), vfs.NewMemory()
	d := openDirectory(t, rt, disk)
	for i, l := range openMany(t, d, n) {
		for range i % 12 { // some logs stay empty, some have several segments
			mustAppend(t, l, int32(i%3), batch(1, kv{"a", "a value that fills segments of a thousand bytes soon enough"}, kv{"b", "v"}))
		}
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d = openDirectory(t, rt, disk.Crash(rt.rand))
	if !d.CleanStart() {
		t.Fatal("the shutdown was not clean")
	}
	for i, l := range openMany(t, d, n) {
		epoch := int32(noEpoch)
		if i%12 > 0 {
			epoch = int32(i % 3)
		}
		if l.End() != int64(i%12*2) || l.Durable() != l.End() || l.LatestEpoch() != epoch {
			t.Errorf("log %d: end %d, durable %d, latest epoch %d", i, l.End(), l.Durable(), l.LatestEpoch())
		}
	}
}

func TestCloseSkipsUnchangedLogs(t *testing.T) {
	rt, memory := newManualRuntime(1), vfs.NewMemory()
	d := openDirectory(t, rt, memory)
	for _, l := range openMany(t, d, 2) {
		mustAppend(t, l, 0, batch(1, kv{"a", "1"}))
	}
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	disk := vfs.NewFaulty(memory)
	d = openDirectory(t, rt, disk)
	logs := openMany(t, d, 3)
	mustAppend(t, logs[1], 0, batch(1, kv{"a", "2"}))
	errWritten := errors.New("an unchanged log was written")
	for _, op := range []string{"write", "create", "sync", "rename", "truncate"} {
		disk.Add(vfs.Rule{Op: op, Name: "/data/many-0/*", Err: errWritten})
		disk.Add(vfs.Rule{Op: op, Name: "/data/many-2/*", Err: errWritten})
	}
	disk.Add(vfs.Rule{Op: "syncdir", Name: "/data/many-0", Err: errWritten})
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	d = openDirectory(t, rt, memory.Crash(rt.rand))
	if !d.CleanStart() {
		t.Fatal("the shutdown was not clean")
	}
	for i, l := range openMany(t, d, 3) {
		if want := []int64{1, 2, 0}[i]; l.End() != want || l.Durable() != want {
			t.Errorf("log %d: end %d, durable %d", i, l.End(), l.Durable())
		}
	}
}

func TestEpochsAreWrittenAfterFullDisk(t *testing.T) {
	rt, memory := newManualRuntime(1), vfs.NewMemory()
	disk := vfs.NewFaulty(memory)
	d := openDirectory(t, rt, disk)
	for i, l := range openMany(t, d, 3) {
		mustAppend(t, l, int32(4+i), batch(1, kv{"a", "1"}))
	}
	rt.run()
	disk.Add(vfs.Rule{Op: "write", Name: "/data/many-2/" + leaderEpochFile + "*", Times: 1, Err: vfs.ErrNoSpace})
	if err := d.Checkpoint(); err == nil {
		t.Fatal("the checkpoint succeeded on a full disk")
	}
	if err := d.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	d = openDirectory(t, rt, memory.Crash(rt.rand))
	for i, l := range openMany(t, d, 3) {
		if l.LatestEpoch() != int32(4+i) {
			t.Errorf("log %d: latest epoch %d", i, l.LatestEpoch())
		}
	}
}
