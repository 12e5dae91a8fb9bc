package storage

import (
	"errors"
	"runtime"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestRetentionByTime(t *testing.T) {
	o := smallSegments()
	o.RetentionMs = 30_000
	_, _, _, l := newFilledLog(t, o, 60)
	segments := len(l.list())
	n, err := l.Retainer().DeleteExpired(60_000, 60)
	if err != nil || n == 0 || len(l.list()) != segments-n || l.LogStart() != l.list()[0].base {
		t.Fatal(n, err)
	}
	// A segment expires when its newest record does, so at most one segment holds records older than 30 seconds.
	if l.LogStart() > 30 || l.LogStart() < 15 {
		t.Fatalf("log starts at %d", l.LogStart())
	}
	if n, err := l.Retainer().DeleteExpired(1e9, 40); err != nil || l.LogStart() > 40 {
		t.Fatalf("%d segments %v, log start %d above the high watermark", n, err, l.LogStart())
	}
	if _, err := l.Retainer().DeleteExpired(1e9, 60); err != nil || l.LogStart() != 60 || l.End() != 60 || l.Size() != 0 {
		t.Fatalf("start %d end %d size %d %v", l.LogStart(), l.End(), l.Size(), err)
	}
	if a := appendOne(t, l, 0, batch(1, kv{"a", "b"})); a.BaseOffset != 60 {
		t.Fatalf("%+v", a)
	}
}

func TestRetentionBySize(t *testing.T) {
	o := smallSegments()
	o.RetentionBytes = 3000
	_, fs, d, l := newFilledLog(t, o, 60)
	before := l.Size()
	if _, err := l.Retainer().DeleteExpired(1, 60); err != nil || l.Size() > 4000 || l.Size() < 3000 {
		t.Fatalf("size %d of %d, %v", l.Size(), before, err)
	}
	if err := d.RemoveDeleted(1e15); err != nil {
		t.Fatal(err)
	}
	names, _ := fs.List("/data/orders-0")
	logs := slices.DeleteFunc(names, func(n string) bool { _, ok := parseSegmentName(n); return !ok })
	if len(logs) != len(l.list()) {
		t.Fatalf("%v, %d segments", logs, len(l.list()))
	}
}

func TestReadersKeepDeletedSegments(t *testing.T) {
	o := smallSegments()
	o.FileDeleteDelayMs = 0
	_, _, d, l := newFilledLog(t, o, 60)
	r, err := l.Read(0, 500, 60, true)
	if err != nil {
		t.Fatal(err)
	}
	if err := l.DeleteRecordsBefore(60); err != nil {
		t.Fatal(err)
	}
	if err := d.RemoveDeleted(1e15); err != nil {
		t.Fatal(err)
	}
	data := make([]byte, r.Size)
	if n, _ := r.ReadAt(data, 0); n != r.Size || record.Batch(data).CRC() != record.Batch(data[:record.Batch(data).Size()]).ComputeCRC() {
		t.Fatal("the range can no longer be read")
	}
	r.Release()
}

func TestClosedDirectoryIsNotChanged(t *testing.T) {
	o := smallSegments()
	o.RetentionMs = 30_000
	_, fs, d, l := newFilledLog(t, o, 60)
	if n, err := l.Retainer().DeleteExpired(60_000, 60); err != nil || n == 0 {
		t.Fatal(n, err)
	}
	if err := d.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	_ = d.RemoveDeleted(0) // marks the deletions as covered by a checkpoint
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	// Another process may own the directory now. Background tasks that started earlier must not change it.
	checkpoint := "/data/" + recoveryPointFile
	if err := fs.Remove(checkpoint); err != nil {
		t.Fatal(err)
	}
	before, _ := fs.List("/data/orders-0")
	if err := d.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	if err := d.RemoveDeleted(1e15); err != nil {
		t.Fatal(err)
	}
	if _, err := fs.Size(checkpoint); err == nil {
		t.Error("a checkpoint was written")
	}
	if after, _ := fs.List("/data/orders-0"); !slices.Equal(before, after) {
		t.Errorf("files were removed: had %q, now %q", before, after)
	}
}

// Removing a deleted log's files can take a long time. Meanwhile, it must be possible to delete and truncate other
// logs.
func TestLogsCanChangeWhileFilesAreRemoved(t *testing.T) {
	_, fs, d, deleted := newFilledLog(t, smallSegments(), 60)
	open := func(partition int32) *Log {
		l, _, err := d.OpenLog(kafka.TopicPartition{Topic: "orders", Partition: partition}, kafka.TopicID{7}, smallSegments())
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, 0, batch(1, kv{"a", "b"}))
		return l
	}
	one, two := open(1), open(2)
	if err := d.DeleteLog(deleted); err != nil {
		t.Fatal(err)
	}
	changed := false
	fs.BeforeChange(func(c vfs.Change) {
		if c.Op != "removeall" || changed {
			return
		}
		changed = true
		if err := d.DeleteLog(one); err != nil {
			t.Error(err)
		}
		if err := two.TruncateFullyAndStartAt(100); err != nil {
			t.Error(err)
		}
	})
	if err := d.RemoveDeleted(1e15); err != nil || !changed {
		t.Fatal(err, changed)
	}
}

func TestCloseStopsDeletionAfterCurrentFile(t *testing.T) {
	_, fs, d, l := newFilledLog(t, smallSegments(), 60)
	if err := d.DeleteLog(l); err != nil {
		t.Fatal(err)
	}
	removed, closed := 0, make(chan error, 1)
	fs.BeforeChange(func(c vfs.Change) {
		if c.Op != "removeall" {
			return
		}
		if removed++; removed == 1 {
			go func() { closed <- d.Close() }()
			for !d.deletions.isClosed() {
				runtime.Gosched()
			}
		}
	})
	if err := d.RemoveDeleted(1e15); err != nil {
		t.Fatal(err)
	}
	if err := <-closed; err != nil || removed != 1 {
		t.Errorf("%d files were removed, Close returned %v", removed, err)
	}
}

func TestSegmentsRollByTime(t *testing.T) {
	o := DefaultOptions()
	o.SegmentMs = 10_000
	_, _, _, l := newFilledLog(t, o, 35)
	if n := len(l.list()); n != 4 {
		t.Fatalf("%d segments", n)
	}
}

func TestDeletedPartitionCanBeRecreated(t *testing.T) {
	rt, fs, d, l := newFilledLog(t, smallSegments(), 20)
	if err := d.DeleteLog(l); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Read(0, 1, 1, true); err != kafka.KafkaStorageError {
		t.Fatal(err)
	}
	l, report, err := d.OpenLog(orders, kafka.TopicID{7}, smallSegments())
	if err != nil || l.End() != 0 || report.Damaged {
		t.Fatal(err, report)
	}
	mustAppend(t, l, 0, batch(1, kv{"a", "b"}))
	rt.run()
	if err := d.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	if err := d.RemoveDeleted(rt.now.UnixMilli() + 60_000); err != nil {
		t.Fatal(err)
	}
	names, _ := fs.List("/data")
	if len(slices.DeleteFunc(names, func(n string) bool { return n[len(n)-1] != '/' })) != 1 {
		t.Fatal(names)
	}
	found, err := d.Partitions()
	if err != nil || !slices.Equal(found, []StoredPartition{{orders, kafka.TopicID{7}}}) || len(readAll(t, l, 10)) != 1 {
		t.Fatal(found, err)
	}
}

func TestPowerCutAfterAllSegmentsHaveExpired(t *testing.T) {
	for _, removed := range []bool{false, true} {
		o := smallSegments()
		o.RetentionMs, o.FileDeleteDelayMs = 1, 0
		rt, fs, d, l := newFilledLog(t, o, 60)
		if removed { // the files are synced, so the roll starts no flush
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			d = openDirectory(t, rt, fs)
			l, _ = openLog(t, d, o)
		} else {
			mustAppend(t, l, 0, batch(1, kv{"not", "synced"}))
		}
		_, err := l.Retainer().DeleteExpired(1e9, l.End())
		if removed {
			err = errors.Join(err, d.Checkpoint(), d.RemoveDeleted(2e9))
		} else {
			mustAppend(t, l, 0, batch(1e9, kv{"must", "stay"}))
			rt.run()
		}
		for range 50 {
			if again, report := openLog(t, openDirectory(t, rt, fs.Crash(rt.rand)), o); err != nil || report.Damaged || again.End() != l.End() {
				t.Fatalf("removed=%v: the log ends at %d instead of %d: %v %+v", removed, again.End(), l.End(), err, report)
			}
		}
	}
}

// A power cut brings back the segments that were dropped since the last checkpoint, so their snapshot must still be there.
func TestTieredLogKeepsItsProducersWhenDroppedSegmentsComeBack(t *testing.T) {
	o, options := smallSegments(), record.DefaultBatchOptions()
	o.Tiered, options.Producer, options.Sequence = true, kafka.Producer{ID: 7}, 0
	retried := func() record.Batch {
		b := record.NewBuilder(options)
		b.Add(1, nil, []byte("once"))
		return b.Build()
	}
	rt, fs, d, l := newLog(t, o)
	for _, b := range []record.Batch{retried(), batch(1, kv{"other", "producer"})} {
		check(t, d.Checkpoint())
		mustAppend(t, l, 0, b)
		check(t, l.Roll(1))
		rt.run()
		check(t, l.DeleteRecordsBefore(l.End()))
	}
	for range 20 {
		again, _ := openLog(t, openDirectory(t, rt, fs.Crash(rt.rand)), o)
		if appendOne(t, again, 0, retried()); again.End() != 2 {
			t.Fatalf("the log ends at %d after a retry, want 2", again.End())
		}
	}
}

func TestEndedTransactionStaysEndedWhenItsMarkerIsDropped(t *testing.T) {
	for _, tiered := range []bool{true, false} {
		o, options := smallSegments(), record.DefaultBatchOptions()
		o.Tiered, options.Producer, options.Sequence, options.Transactional = tiered, kafka.Producer{ID: 7}, 0, true
		rt, fs, d, l := newLog(t, o)
		b := record.NewBuilder(options)
		b.Add(1, nil, []byte("value"))
		mustAppend(t, l, 0, b.Build())
		check(t, l.Roll(1))
		mustAppend(t, l, 0, record.NewMarkerBatch(options, record.Marker{Commit: true}, 1))
		rt.run()
		check(t, l.DeleteRecordsBefore(2))
		_, err := l.Retainer().DeleteExpired(1, 2)
		check(t, err)
		check(t, d.Checkpoint())
		for range 100 {
			again, _ := openLog(t, openDirectory(t, rt, fs.Crash(rt.rand)), o)
			if _, open := again.ProducerTable().OpenTransaction(7); open || tiered && !again.ProducerTable().HasBatches(7) {
				t.Errorf("tiered=%v: the producers are %+v", tiered, again.Producers())
				break
			}
		}
	}
}

// One node limits only the age, and another only the size. Taking the larger of each limit would delete nothing.
func TestRetentionDeletesWhatAllNodesWould(t *testing.T) {
	byAge, bySize, never := Retention{Ms: 30_000, Bytes: -1}, Retention{Ms: -1, Bytes: 1000}, Retention{Ms: -1, Bytes: -1}
	logStart := func(own Retention, others ...Retention) int64 {
		o := smallSegments()
		o.RetentionMs, o.RetentionBytes, o.OtherRetentions = own.Ms, own.Bytes, others
		_, _, _, l := newFilledLog(t, o, 60)
		if _, err := l.Retainer().DeleteExpired(60_000, 60); err != nil {
			t.Fatal(err)
		}
		return l.LogStart()
	}
	want := logStart(byAge)
	if want == 0 || want >= logStart(bySize) {
		t.Fatalf("by age, the log starts at %d, and by size at %d", want, logStart(bySize))
	}
	if one, other := logStart(byAge, bySize), logStart(bySize, byAge); one != want || other != want {
		t.Errorf("the logs start at %d and %d, want %d", one, other, want)
	}
	if got := logStart(bySize, byAge, never); got != 0 {
		t.Errorf("the log starts at %d, although one node keeps everything", got)
	}
}
