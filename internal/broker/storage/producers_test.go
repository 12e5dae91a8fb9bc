package storage

import (
	"math"
	"testing"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestSequenceNumbersAreChecked(t *testing.T) {
	_, _, _, l := newLog(t, smallSegments())
	steps := []struct {
		name      string
		b         record.Batch
		err       kafka.ErrorCode
		duplicate bool
		base      int64
	}{
		{"unknown producer", idempotentBatch(7, 1, 10, 2), kafka.None, false, 0},
		{"next sequence number", idempotentBatch(7, 1, 12, 3), kafka.None, false, 2},
		{"gap", idempotentBatch(7, 1, 20, 1), kafka.OutOfOrderSequenceNumber, false, -1},
		{"duplicate of the first batch", idempotentBatch(7, 1, 10, 2), kafka.None, true, 0},
		{"overlaps an earlier batch", idempotentBatch(7, 1, 11, 2), kafka.OutOfOrderSequenceNumber, false, -1},
		{"old epoch", idempotentBatch(7, 0, 15, 1), kafka.InvalidProducerEpoch, false, -1},
		{"new epoch that does not start at 0", idempotentBatch(7, 2, 15, 1), kafka.OutOfOrderSequenceNumber, false, -1},
		{"new epoch", idempotentBatch(7, 2, 0, 1), kafka.None, false, 5},
		{"previous epoch", idempotentBatch(7, 1, 12, 3), kafka.InvalidProducerEpoch, false, -1},
		{"another producer", idempotentBatch(8, 0, math.MaxInt32-1, 2), kafka.None, false, 6},
		{"sequence number after wrapping", idempotentBatch(8, 0, 0, 2), kafka.None, false, 8},
		{"duplicate that wraps", idempotentBatch(8, 0, math.MaxInt32-1, 2), kafka.None, true, 6},
		{"sequence number 2", idempotentBatch(8, 0, 2, 1), kafka.None, false, 10},
		{"sequence number 3", idempotentBatch(8, 0, 3, 1), kafka.None, false, 11},
		{"sequence number 4", idempotentBatch(8, 0, 4, 1), kafka.None, false, 12},
		{"sequence number 5", idempotentBatch(8, 0, 5, 1), kafka.None, false, 13},
		{"duplicate older than five batches", idempotentBatch(8, 0, math.MaxInt32-1, 2), kafka.OutOfOrderSequenceNumber, false, -1},
		{"duplicate of the fifth batch from the end", idempotentBatch(8, 0, 0, 2), kafka.None, true, 8},
	}
	for _, s := range steps {
		a := appendOne(t, l, 0, s.b)
		if a.Err != s.err || a.Duplicate != s.duplicate || a.BaseOffset != s.base {
			t.Errorf("%s: %+v", s.name, a)
		}
	}
	list := l.Producers()
	if len(list) != 2 || list[1].LastSequence != 5 || list[0].Producer != (kafka.Producer{ID: 7, Epoch: 2}) {
		t.Errorf("%+v", list)
	}
	advanceClock(l, RetryWindow)
	last := list[1].LastTimestamp + l.Options().ProducerExpirationMs
	if early, due := l.ExpireProducers(last-1), l.ExpireProducers(last); early != 0 || due != 2 {
		t.Errorf("%d producers expired too early, %d on time", early, due)
	}
}

func TestDuplicateInOneAppendIsWrittenOnce(t *testing.T) {
	_, _, _, l := newLog(t, smallSegments())
	appends := []*Append{{Batch: idempotentBatch(7, 0, 0, 2)}, {Batch: idempotentBatch(7, 0, 0, 2)}, {Batch: idempotentBatch(7, 0, 2, 2)}}
	if err := l.AppendAsLeader(0, 1, appends); err != nil {
		t.Fatal(err)
	}
	if !appends[1].Duplicate || appends[1].LastOffset != 1 || appends[2].BaseOffset != 2 || l.End() != 4 {
		t.Fatalf("%+v %+v", appends[1], appends[2])
	}
}

func TestTruncateRestoresProducerState(t *testing.T) {
	_, _, _, l := newLog(t, smallSegments())
	for i := range 60 {
		mustAppend(t, l, 0, idempotentBatch(7, 0, int32(i), 1))
	}
	if end, err := l.Truncate(23); err != nil || end != 23 {
		t.Fatal(end, err)
	}
	if a := appendOne(t, l, 1, idempotentBatch(7, 0, 22, 1)); !a.Duplicate || a.BaseOffset != 22 {
		t.Fatalf("%+v", a)
	}
	if a := appendOne(t, l, 1, idempotentBatch(7, 0, 19, 1)); !a.Duplicate {
		t.Fatalf("%+v", a)
	}
	if a := appendOne(t, l, 1, idempotentBatch(7, 0, 23, 1)); a.Duplicate || a.BaseOffset != 23 {
		t.Fatalf("%+v", a)
	}
}

func TestProducerSnapshotFormat(t *testing.T) {
	p := newProducers()
	for i := range 8 {
		b := idempotentBatch(int64(1+i%2), 3, int32(i/2*2), 2)
		b.SetBaseOffset(int64(i * 2))
		p.replay(b)
	}
	data := p.encode()
	again, err := decodeProducers(data)
	if err != nil {
		t.Fatal(err)
	}
	for id, s := range p.byID { // any order
		if *again.byID[id] != *s {
			t.Errorf("%+v, want %+v", *again.byID[id], *s)
		}
	}
	// Check the first entry field by field, as Kafka reads it.
	if got := data[6+4 : 6+4+46]; got[7] != 1 || got[9] != 3 || got[13] != 7 || got[21] != 13 || got[25] != 1 || got[37] != 0xff || got[45] != 0xff {
		t.Errorf("% x", got)
	}
	for i := range data {
		data[i] ^= 0x10
		if _, err := decodeProducers(data); err == nil {
			t.Fatalf("a change to byte %d was not detected", i)
		}
		data[i] ^= 0x10
	}
}

// Clients can write with any number of producer ids. A log that tracks too many producers evicts its oldest producers.
// Other logs and open transactions are not affected.
func TestProducerMemoryIsLimited(t *testing.T) {
	pool := memory.NewPool(1000 * producerBytes)
	config := DirectoryConfig{ClusterID: "c", NodeID: 1, Producers: pool}
	d, err := OpenDirectory(newManualRuntime(1), vfs.NewMemory(), "/data", config)
	if err != nil {
		t.Fatal(err)
	}
	flooded, _ := openLog(t, d, DefaultOptions())
	other, _, err := d.OpenLog(kafka.TopicPartition{Topic: "other"}, kafka.TopicID{9}, DefaultOptions())
	if err != nil {
		t.Fatal(err)
	}
	mustAppend(t, flooded, 0, transactionalBatch(kafka.Producer{ID: 1}, 0, kv{"k", "v"}))
	for id := range int64(100) {
		mustAppend(t, other, 0, idempotentBatch(id, 0, 0, 1))
	}
	for id := int64(2); id < 5000; id++ {
		mustAppend(t, flooded, 0, idempotentBatch(id, 0, 0, 1))
		if pool.Free() < 0 {
			t.Fatalf("with producer %d, %d of %d bytes are in use", id, pool.Used(), pool.Limit())
		}
	}
	if !appendOne(t, flooded, 0, idempotentBatch(4999, 0, 0, 1)).Duplicate {
		t.Error("the flooded log does not recognize a duplicate of its latest batch")
	}
	if !appendOne(t, other, 0, idempotentBatch(0, 0, 0, 1)).Duplicate {
		t.Error("the other log has forgotten its producers")
	}
	if flooded.FirstUnstable() != 0 || appendOne(t, flooded, 0, transactionalBatch(kafka.Producer{ID: 1}, 5, kv{"k", "v"})).Err != kafka.OutOfOrderSequenceNumber {
		t.Error("the flooded log has forgotten a producer with an open transaction")
	}
	if err := d.DeleteLog(flooded); err != nil || pool.Used() != 100*producerBytes {
		t.Errorf("after deleting the flooded log, %d bytes are in use (error %v)", pool.Used(), err)
	}
}
