package storage

import (
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// manualRuntime is a runtime whose loops run in the test's goroutine, and only when the test calls run. There is no
// concurrency, so the seed fully determines the outcome.
type manualRuntime struct {
	mu    sync.Mutex
	queue []func()
	now   time.Time
	rand  *rand.Rand
}

func newManualRuntime(seed uint64) *manualRuntime {
	return &manualRuntime{now: time.UnixMilli(1_700_000_000_000), rand: rand.New(rand.NewPCG(seed, 1))}
}

func (s *manualRuntime) Now() time.Time        { return s.now }
func (s *manualRuntime) Rand() *rand.Rand      { return s.rand }
func (s *manualRuntime) Loop(string) loop.Loop { return manualLoop{s} }
func (s *manualRuntime) Sleep(time.Duration)   {}

type manualLoop struct{ s *manualRuntime }

func (l manualLoop) Do(f func()) {
	l.s.mu.Lock()
	defer l.s.mu.Unlock()
	l.s.queue = append(l.s.queue, f)
}

// After ignores the delay, because time does not pass in these tests.
func (l manualLoop) After(_ time.Duration, f func()) func() {
	stopped := false
	l.Do(func() {
		if !stopped {
			f()
		}
	})
	return func() { stopped = true }
}

// run runs queued functions until the queue is empty.
func (s *manualRuntime) run() { s.runSome(1 << 30) }

// swap lets the second queued function overtake the first, as one on another loop may.
func (s *manualRuntime) swap() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.queue) > 1 {
		s.queue[0], s.queue[1] = s.queue[1], s.queue[0]
	}
}

// runSome runs up to n queued functions.
func (s *manualRuntime) runSome(n int) {
	for range n {
		s.mu.Lock()
		if len(s.queue) == 0 {
			s.mu.Unlock()
			return
		}
		f := s.queue[0]
		s.queue = s.queue[1:]
		s.mu.Unlock()
		f()
	}
}

var (
	orders  = kafka.TopicPartition{Topic: "orders", Partition: 0}
	ordersA = kafka.TopicID{1, 2, 3}
)

func openDirectory(t testing.TB, rt loop.Runtime, fs vfs.FS) *Directory {
	t.Helper()
	d, err := OpenDirectory(rt, fs, "/data", DirectoryConfig{ClusterID: "c", NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// openJournaled opens a directory that uses its journal starting with the first flush. The journal's files are tiny.
func openJournaled(t testing.TB, rt loop.Runtime, fs vfs.FS) *Directory {
	t.Helper()
	d := openDirectory(t, rt, fs)
	d.flusher.rounds, d.journal.FirstSize = 1, 4*journal.BlockSize
	return d
}

func openLog(t testing.TB, d *Directory, o Options) (*Log, RecoveryReport) {
	t.Helper()
	l, report, err := d.OpenLog(orders, ordersA, o)
	if err != nil {
		t.Fatal(err)
	}
	return l, report
}

func newLog(t testing.TB, o Options) (*manualRuntime, *vfs.Memory, *Directory, *Log) {
	t.Helper()
	rt, fs := newManualRuntime(1), vfs.NewMemory()
	d := openDirectory(t, rt, fs)
	l, _ := openLog(t, d, o)
	return rt, fs, d, l
}

func smallSegments() Options {
	o := DefaultOptions()
	o.SegmentBytes = 1000
	o.IndexIntervalBytes = 100
	o.AckAfterSync = true
	return o
}

type kv struct{ key, value string }

// batch builds a batch. The value "-" makes a tombstone.
func batch(ms int64, records ...kv) record.Batch {
	return batchOf(record.DefaultBatchOptions(), ms, records...)
}

func batchOf(options record.BatchOptions, ms int64, records ...kv) record.Batch {
	b := record.NewBuilder(options)
	for i, r := range records {
		value := []byte(r.value)
		if r.value == "-" {
			value = nil
		}
		b.Add(ms+int64(i), []byte(r.key), value)
	}
	return b.Build()
}

func idempotentBatch(id int64, epoch int16, sequence int32, count int) record.Batch {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence = kafka.Producer{ID: id, Epoch: epoch}, sequence
	records := make([]kv, count)
	for i := range records {
		records[i] = kv{fmt.Sprint("k", i), fmt.Sprint("v", sequence)}
	}
	return batchOf(options, 1_700_000_000_000, records...)
}

func appendOne(t testing.TB, l *Log, epoch int32, b record.Batch) *Append {
	t.Helper()
	a := &Append{Batch: b}
	if err := l.AppendAsLeader(epoch, 1_700_000_000_000, []*Append{a}); err != nil {
		t.Fatal(err)
	}
	return a
}

func mustAppend(t testing.TB, l *Log, epoch int32, b record.Batch) *Append {
	t.Helper()
	a := appendOne(t, l, epoch, b)
	if a.Err != kafka.None {
		t.Fatalf("append: %v", a.Err)
	}
	l.Directory().Flush(l)
	return a
}

// logRecord is a record in a form that tests can compare.
type logRecord struct {
	offset, ms int64
	key, value string
	epoch      int32
}

// readAll reads a whole log in steps of at most maxBytes, and checks that the ranges are contiguous.
func readAll(t testing.TB, l *Log, maxBytes int) []logRecord {
	t.Helper()
	lines, err := tryReadAll(l, maxBytes)
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

func tryReadAll(l *Log, maxBytes int) ([]logRecord, error) {
	var lines []logRecord
	for from := l.LogStart(); from < l.End(); {
		r, err := l.Read(from, maxBytes, l.End(), true)
		if err != nil {
			return nil, fmt.Errorf("read at %d: %w", from, err)
		}
		if r.File == nil {
			return lines, nil // compaction has removed the rest
		}
		data := make([]byte, r.Size)
		if _, err := r.ReadAt(data, 0); err != nil && err != io.EOF {
			return nil, err
		}
		r.Release()
		next := int64(-1)
		err = record.Split(data, func(b record.Batch) error {
			if b.CRC() != b.ComputeCRC() {
				return fmt.Errorf("wrong checksum at %d", b.BaseOffset())
			}
			if next < 0 && b.BaseOffset() != r.FirstOffset {
				return fmt.Errorf("FirstOffset is %d, but the range starts at %d", r.FirstOffset, b.BaseOffset())
			}
			next = b.LastOffset() + 1
			return b.Records(record.Decompression{MaxBytes: 1 << 20}, func(rec record.Record) error {
				if rec.Offset >= l.LogStart() {
					value := string(rec.Value)
					if rec.Value == nil {
						value = "-"
					}
					lines = append(lines, logRecord{rec.Offset, rec.Timestamp, string(rec.Key), value, b.LeaderEpoch()})
				}
				return nil
			})
		})
		if err != nil {
			return nil, err
		}
		if r.NextOffset < next || r.NextOffset <= from {
			return nil, fmt.Errorf("read at %d: NextOffset is %d, but the last batch ends at %d", from, r.NextOffset, next)
		}
		from = r.NextOffset
	}
	return lines, nil
}

func newFilledLog(t *testing.T, o Options, batches int) (*manualRuntime, *vfs.Memory, *Directory, *Log) {
	t.Helper()
	rt, fs, d, l := newLog(t, o)
	for i := range batches {
		mustAppend(t, l, 0, batch(int64(i)*1000, kv{"key", fmt.Sprintf("value %50d", i)}))
	}
	rt.run()
	return rt, fs, d, l
}
