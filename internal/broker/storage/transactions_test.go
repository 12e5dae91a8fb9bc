package storage

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func transactionalBatch(producer kafka.Producer, sequence int32, records ...kv) record.Batch {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Transactional = producer, sequence, true
	return batchOf(options, 1_700_000_000_000, records...)
}

func markerBatch(producer kafka.Producer, commit bool, coordinatorEpoch int32) record.Batch {
	options := record.DefaultBatchOptions()
	options.Producer = producer
	return record.NewMarkerBatch(options, record.Marker{Commit: commit, CoordinatorEpoch: coordinatorEpoch}, 1_700_000_000_000)
}

func TestTransactionsAreUnstableUntilTheirMarkerIsCommitted(t *testing.T) {
	_, _, _, l := newLog(t, smallSegments())
	a, b := kafka.Producer{ID: 1}, kafka.Producer{ID: 2}
	for _, s := range []struct {
		name  string
		do    func()
		first int64
	}{
		{"no transaction", func() { mustAppend(t, l, 0, batch(1, kv{"k", "v"})) }, math.MaxInt64},
		{"first transaction", func() { mustAppend(t, l, 0, transactionalBatch(a, 0, kv{"k", "v"})) }, 1},
		{"second transaction", func() { mustAppend(t, l, 0, transactionalBatch(b, 0, kv{"k", "v"})) }, 1},
		{"end of the first", func() { mustAppend(t, l, 0, markerBatch(a, true, 5)) }, 1},
		{"its marker is not committed", func() { l.SetHighWatermark(3) }, 1},
		{"its marker is committed", func() { l.SetHighWatermark(4) }, 2},
		{"end of the second", func() { mustAppend(t, l, 0, markerBatch(b, false, 5)) }, 2},
		{"everything is committed", func() { l.SetHighWatermark(5) }, math.MaxInt64},
	} {
		if s.do(); l.FirstUnstable() != s.first {
			t.Errorf("%s: the first unstable offset is %d, want %d", s.name, l.FirstUnstable(), s.first)
		}
	}
}

func TestMarkersAndTransactionalBatchesAreChecked(t *testing.T) {
	_, _, _, l := newLog(t, smallSegments())
	p := func(epoch int16) kafka.Producer { return kafka.Producer{ID: 1, Epoch: epoch} }
	for _, s := range []struct {
		name    string
		batch   record.Batch
		version int8
		want    kafka.ErrorCode
	}{
		{"marker from an unknown producer", markerBatch(p(0), true, 5), 2, kafka.None},
		{"first batch", transactionalBatch(p(1), 0, kv{"k", "v"}), 0, kafka.None},
		{"plain batch in a transaction", idempotentBatch(1, 1, 1, 1), 0, kafka.InvalidTxnState},
		{"plain batch with a new epoch in a transaction", idempotentBatch(1, 9, 0, 1), 0, kafka.InvalidTxnState},
		{"marker with an old epoch", markerBatch(p(0), true, 5), 0, kafka.InvalidProducerEpoch},
		{"marker from an old coordinator", markerBatch(p(1), true, 4), 0, kafka.TransactionCoordinatorFenced},
		{"version 2 needs a new epoch", markerBatch(p(1), true, 5), 2, kafka.InvalidProducerEpoch},
		{"marker with a new epoch", markerBatch(p(2), true, 6), 2, kafka.None},
		{"repeated marker", markerBatch(p(2), true, 6), 2, kafka.None},
		{"late batch", transactionalBatch(p(1), 1, kv{"k", "v"}), 0, kafka.InvalidProducerEpoch},
		{"batch in the new epoch", transactionalBatch(p(2), 0, kv{"k", "v"}), 0, kafka.None},
		{"marker with the same epoch and version 1", markerBatch(p(2), false, 6), 1, kafka.None},
	} {
		a := &Append{Batch: s.batch, TransactionVersion: s.version}
		if err := l.AppendAsLeader(0, 1, []*Append{a}); err != nil || a.Err != s.want {
			t.Errorf("%s: got %v, want %v", s.name, a.Err, s.want)
		}
	}
	if p := l.Producers()[0]; p.CoordinatorEpoch != 6 || p.TxnStartOffset != -1 {
		t.Errorf("got producer %+v, want coordinator epoch 6 and no open transaction", p)
	}
}

// transactionModel records every batch in a log, and works out what a read_committed consumer must see.
type transactionModel struct{ batches []modelBatch }

type modelBatch struct {
	offset      int64 // each batch has one record
	producer    int64 // -1 for none
	transaction bool
	marker      bool
	commit      bool
}

// committed returns the offsets of all records that a read_committed consumer must see: non-transactional records and
// those of committed transactions, up to the start of the first open transaction.
func (m *transactionModel) committed() (offsets []int64, firstOpen int64) {
	open := map[int64][]int64{}
	for _, b := range m.batches {
		switch {
		case b.marker:
			if b.commit {
				offsets = append(offsets, open[b.producer]...)
			}
			delete(open, b.producer)
		case b.transaction:
			open[b.producer] = append(open[b.producer], b.offset)
		default:
			offsets = append(offsets, b.offset)
		}
	}
	firstOpen = math.MaxInt64
	for _, records := range open {
		firstOpen = min(firstOpen, records[0])
	}
	slices.Sort(offsets)
	return slices.DeleteFunc(offsets, func(o int64) bool { return o >= firstOpen }), firstOpen
}

func (m *transactionModel) truncate(end int64) {
	m.batches = slices.DeleteFunc(m.batches, func(b modelBatch) bool { return b.offset >= end })
}

// consumeCommitted reads a log like a read_committed consumer.
func consumeCommitted(t *testing.T, l *Log, limit int64, maxBytes int) (offsets []int64) {
	for from := l.LogStart(); from < limit; {
		r, aborted, err := l.ReadCommitted(from, maxBytes, limit, true)
		if err != nil {
			t.Fatal(err)
		}
		if r.File == nil {
			return offsets // compaction has removed the rest
		}
		data := make([]byte, r.Size)
		if _, err := r.ReadAt(data, 0); err != nil {
			t.Fatal(err)
		}
		r.Release()
		from = r.NextOffset
		slices.SortStableFunc(aborted, func(a, b AbortedTransaction) int { return int(a.FirstOffset - b.FirstOffset) })
		skip := map[int64]bool{}
		err = record.Split(data, func(b record.Batch) error {
			for len(aborted) > 0 && aborted[0].FirstOffset <= b.LastOffset() {
				skip[aborted[0].Producer] = true
				aborted = aborted[1:]
			}
			switch {
			case b.Control():
				delete(skip, b.Producer().ID)
			case b.Count() > 0 && !(b.Transactional() && skip[b.Producer().ID]):
				offsets = append(offsets, b.BaseOffset())
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return offsets
}

// TestReadCommittedMatchesModel runs random transactions with truncations, compactions, restarts and power cuts. All
// keys are distinct, so compaction removes only aborted records.
func TestReadCommittedMatchesModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 1))
		rt, fs := newManualRuntime(seed), vfs.NewMemory()
		open := openDirectory
		if seed%2 == 0 {
			open = openJournaled
		}
		d := open(t, rt, fs)
		options := smallSegments()
		options.Compact, options.Delete, options.DeleteRetentionMs = true, false, 1000
		l, _ := openLog(t, d, options)
		now, committed := int64(1_700_000_000_000), int64(0)
		var model transactionModel
		epoch, epochs, sequences := int32(0), [4]int16{}, [4]int32{}
		for step := range 80 {
			id := int64(random.IntN(4))
			producer := kafka.Producer{ID: id, Epoch: epochs[id]}
			var action string
			switch n := random.IntN(20); {
			case n < 9:
				action = "transactional batch"
				a := mustAppend(t, l, epoch, transactionalBatch(producer, sequences[id], kv{fmt.Sprint("key ", step), "value"}))
				model.batches = append(model.batches, modelBatch{offset: a.BaseOffset, producer: id, transaction: true})
				sequences[id]++
			case n < 11:
				action = "plain batch"
				a := mustAppend(t, l, epoch, batch(now, kv{fmt.Sprint("key ", step), "value"}))
				model.batches = append(model.batches, modelBatch{offset: a.BaseOffset, producer: -1})
			case n < 16:
				action = "marker"
				epochs[id]++
				sequences[id] = 0
				producer.Epoch++
				commit := random.IntN(2) == 0
				a := mustAppend(t, l, epoch, markerBatch(producer, commit, 1))
				model.batches = append(model.batches, modelBatch{offset: a.BaseOffset, producer: id, marker: true, commit: commit})
			case n < 17:
				action = "truncation"
				to := committed + random.Int64N(l.End()-committed+1)
				if _, err := l.Truncate(to); err != nil {
					t.Fatal(err)
				}
				model.truncate(to)
				epoch++
			case n < 18:
				action = "flush"
				rt.run()
				l.SetHighWatermark(l.Durable())
			case n < 19 && random.IntN(2) == 0:
				action = "compaction"
				if err := l.Roll(now); err != nil {
					t.Fatal(err)
				}
				rt.run()
				l.SetHighWatermark(l.Durable())
				now += random.Int64N(2 * options.ProducerExpirationMs)
				if _, err := l.Rewriter().CleanWithin(roomFor(1+l.End()%8), now, min(l.HighWatermark(), l.FirstUnstable())); err != nil {
					t.Fatal(err)
				}
			case n < 19:
				action = "restart"
				rt.run()
				l.SetHighWatermark(l.Durable())
				if err := d.Close(); err != nil {
					t.Fatal(err)
				}
				d = open(t, rt, fs)
				l, _ = openLog(t, d, options)
			default:
				action = "power cut"
				fs = fs.Crash(random)
				rt = newManualRuntime(seed)
				d = open(t, rt, fs)
				l, _ = openLog(t, d, options)
				model.truncate(l.End())
				epoch++
			}
			if action == "truncation" || action == "power cut" { // all producers begin a new epoch
				for id := range epochs {
					epochs[id]++
					sequences[id] = 0
				}
			}
			committed = max(committed, l.HighWatermark())
			want, firstOpen := model.committed()
			if first := l.FirstUnstable(); first > firstOpen {
				t.Fatalf("seed %d, step %d, %s: first unstable offset %d, but an open transaction starts at %d",
					seed, step, action, first, firstOpen)
			}
			if got := consumeCommitted(t, l, min(l.End(), firstOpen), 1+random.IntN(2000)); !slices.Equal(got, want) {
				t.Fatalf("seed %d, step %d, %s: a read_committed consumer sees %v, want %v", seed, step, action, got, want)
			}
		}
	}
}

// Compaction removes aborted records immediately. It removes a transaction's marker later: once delete.retention.ms has
// passed since the last batch of that transaction was removed.
func TestCompactionRemovesTransactions(t *testing.T) {
	o := smallSegments()
	o.Compact, o.Delete, o.DeleteRetentionMs = true, false, 1000
	rt, _, _, l := newLog(t, o)
	aborted, committed := kafka.Producer{ID: 1}, kafka.Producer{ID: 2}
	mustAppend(t, l, 0, batch(1, kv{"a", "old"}, kv{"b", "old"}))
	mustAppend(t, l, 0, transactionalBatch(aborted, 0, kv{"a", "never"}))
	mustAppend(t, l, 0, transactionalBatch(committed, 0, kv{"b", "new"}))
	mustAppend(t, l, 0, markerBatch(aborted, false, 1))
	mustAppend(t, l, 0, markerBatch(committed, true, 1))
	expired := int64(1_700_000_000_000) + o.ProducerExpirationMs
	for i, run := range []struct {
		now  int64
		want string
	}{
		{expired - 1, "1 2 3 4 5 6"}, // batch 2 is empty: its producer may still need the sequence number
		{expired, "1 3 4 5 6 7"},     // nothing needs marker 4 anymore, so its delete.retention.ms period starts
		{expired + 1000, "1 3 5 6 7 8"},
	} {
		mustAppend(t, l, 0, batch(1, kv{fmt.Sprint(i), ""})) // something to compact
		if err := l.Roll(1); err != nil {
			t.Fatal(err)
		}
		rt.run()
		l.SetHighWatermark(l.End())
		if _, err := l.Rewriter().Clean(run.now, l.End()); err != nil {
			t.Fatal(err)
		}
		var left []int64
		if err := walkHeaders(l.list(), 0, func(b record.Batch) bool {
			left = append(left, b.LastOffset())
			return true
		}); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(left); got != "["+run.want+"]" {
			t.Errorf("run %d: the remaining batches end at %s, want %s", i, got, run.want)
		}
	}
}

// The aborted transaction index is written before the markers. If the disk is full, the file must not keep entries
// for markers that are not in the log, because the log would read those entries the next time it is opened.
func TestFullDiskLeavesNoIndexEntriesWithoutMarkers(t *testing.T) {
	for _, file := range []string{"*.log", "*.txnindex"} {
		rt, disk, d, l, _ := newFaultyLog(t)
		p := func(id int64) kafka.Producer { return kafka.Producer{ID: id} }
		mustAppend(t, l, 0, transactionalBatch(p(1), 0, kv{"k", "v"}))
		mustAppend(t, l, 0, transactionalBatch(p(2), 0, kv{"k", "v"}))
		disk.Add(vfs.Rule{Op: "write", Name: file, Err: vfs.ErrNoSpace, Partial: true})
		markers := []*Append{{Batch: markerBatch(p(1), false, 1)}, {Batch: markerBatch(p(2), false, 1)}}
		if err := l.AppendAsLeader(0, 1, markers); err == nil {
			t.Fatal("the disk is full, but the append succeeded")
		}
		disk.Clear()
		mustAppend(t, l, 0, markerBatch(p(1), false, 1))
		mustAppend(t, l, 0, transactionalBatch(p(3), 0, kv{"k", "v"})) // at the offset of the marker that failed
		rt.run()
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		l, _ = openLog(t, openDirectory(t, rt, disk), smallSegments())
		mustAppend(t, l, 0, markerBatch(p(2), false, 1))
		mustAppend(t, l, 0, markerBatch(p(3), false, 1))
		if got := consumeCommitted(t, l, l.End(), 1); len(got) > 0 {
			t.Errorf("%s: a read_committed consumer sees the aborted records %v", file, got)
		}
	}
}

// Retention may delete the beginning of an open transaction. Consumers then start at the log start offset.
func TestLastStableOffsetIsNotBelowLogStart(t *testing.T) {
	_, _, _, l := newLog(t, smallSegments())
	for i := range int32(3) {
		mustAppend(t, l, 0, transactionalBatch(kafka.Producer{ID: 1}, i, kv{"k", "v"}))
	}
	if err := l.DeleteRecordsBefore(2); err != nil {
		t.Fatal(err)
	}
	if first := l.FirstUnstable(); first != 2 {
		t.Errorf("the first unstable offset is %d, want 2", first)
	}
}

// If the offset map fills up, compaction rewrites a whole segment but compacts only the first part of it. Consumers
// must not see aborted records in the rest of the segment, even after a crash.
func TestFullOffsetMapDoesNotRevealAbortedRecords(t *testing.T) {
	t.Parallel()
	o := DefaultOptions()
	o.Compact, o.Delete = true, false
	rt, fs, _, l := newLog(t, o)
	for from := range uint32(2) {
		builder := record.NewBuilder(record.DefaultBatchOptions())
		for i := range uint32(700) {
			builder.Add(1_700_000_000_000, binary.BigEndian.AppendUint32(nil, from*700+i), nil)
		}
		mustAppend(t, l, 0, builder.Build())
	}
	producer := kafka.Producer{ID: 1}
	mustAppend(t, l, 0, transactionalBatch(producer, 0, kv{"k", "aborted"}))
	mustAppend(t, l, 0, markerBatch(producer, false, 1))
	if err := l.Roll(1); err != nil {
		t.Fatal(err)
	}
	last := mustAppend(t, l, 0, batch(1_700_000_000_000, kv{"k", "v"})).LastOffset
	rt.run()
	l.SetHighWatermark(l.End())
	cleaned, err := l.Rewriter().CleanWithin(roomFor(1000), 1, l.End())
	if err != nil || cleaned.Segments != 1 || cleaned.FirstDirtyOffset != 700 {
		t.Fatalf("%+v, error %v", cleaned, err)
	}
	want := []int64{0, 700, last}
	if got := consumeCommitted(t, l, l.End(), 1<<30); !slices.Equal(got, want) {
		t.Errorf("a read_committed consumer sees the batches %v, want %v", got, want)
	}
	rt = newManualRuntime(2)
	l, _ = openLog(t, openDirectory(t, rt, fs.Crash(rt.Rand())), o)
	if got := consumeCommitted(t, l, l.End(), 1<<30); !slices.Equal(got, want) {
		t.Errorf("after a crash, a read_committed consumer sees the batches %v, want %v", got, want)
	}
}
