package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const (
	modelNow  = 1_700_000_100_000
	erasedKey = "erased"
)

func timeOf(offset int64) int64 { return 1_700_000_000_000 + offset }

// modelRecord is a record or a marker, alone in its batch.
type modelRecord struct {
	logRecord
	hidden     bool  // a marker, or aborted
	superseded bool  // compaction may remove it
	marker     int64 // the offset that ends its transaction, or 0
	undecided  bool  // that marker was truncated
}

// modelLog is a log, and a list of what it should contain.
type modelLog struct {
	t      *testing.T
	rt     *manualRuntime
	memory *vfs.Memory
	disk   *vfs.Faulty
	set    *Directories
	log    atomic.Pointer[Log]

	// The seed decides these.
	original                                               []modelRecord
	watermark, expiredBefore, committedCut, uncommittedCut int64

	compacted, erasing, lostCommitted atomic.Bool
	erasedIn                          *Log

	partition               sync.Mutex // guards the fields below
	records                 []modelRecord
	minStart, maxStart, end int64
	epoch                   int32
}

func newModelLog(t *testing.T, seed uint64) *modelLog {
	m := &modelLog{t: t, rt: newManualRuntime(seed), memory: vfs.NewMemory()}
	m.disk = vfs.NewFaulty(m.memory)
	set, l := m.open(m.rt, m.disk)
	m.set = set
	m.log.Store(l)
	random := rand.New(rand.NewPCG(seed, 7))
	m.fill(random)
	m.original = slices.Clone(m.records)
	m.expiredBefore = l.list()[1].base + random.Int64N(5)
	m.committedCut = m.watermark - 1 - random.Int64N(m.watermark-1)
	m.uncommittedCut = m.watermark + random.Int64N(2)
	return m
}

func (m *modelLog) open(rt *manualRuntime, fs vfs.FS) (*Directories, *Log) {
	o := smallSegments()
	o.Compact, o.SegmentBytes = true, 1200 // compaction merges two segments
	set := openSet(m.t, rt, fs, "/a", "/b")
	l, report, err := set.OpenLog(orders, ordersA, o)
	if err != nil || report.Damaged {
		m.t.Fatalf("open: %v, %+v", err, report)
	}
	return set, l
}

// fill writes three sealed segments. Each ends in a transaction, whose marker is in the next. The last records are not committed.
func (m *modelLog) fill(random *rand.Rand) {
	t, l := m.t, m.log.Load()
	for i := range int64(3) {
		own := fmt.Sprint("own-", i)
		keys := []string{own, "shared", []string{"shared", erasedKey}[random.IntN(2)]}
		for _, k := range random.Perm(len(keys)) {
			check(t, m.put(keys[k]))
		}
		commit := i < 2 && random.IntN(2) == 0
		m.transact(kafka.Producer{ID: i}, own, commit)
	}
	check(t, m.put(erasedKey))
	m.watermark = m.end
	l.SetHighWatermark(m.watermark)
	for i, r := range m.records {
		replaces := func(later modelRecord) bool { return later.key == r.key && !later.hidden }
		m.records[i].superseded = slices.ContainsFunc(m.records[i+1:], replaces)
	}
	check(t, m.put("own-0"))
	m.rt.run()
	if random.IntN(2) == 0 {
		check(t, l.dir.Checkpoint())
	}
	check(t, m.put("own-1"))
	m.rt.run() // through the journal
	if random.IntN(2) == 0 {
		m.transact(kafka.Producer{ID: 3}, "shared", false)
	}
	check(t, m.put(erasedKey))
}

func (m *modelLog) transact(producer kafka.Producer, key string, commit bool) {
	options := record.DefaultBatchOptions()
	options.Producer, options.Sequence, options.Transactional = producer, 0, true
	r := m.next(key)
	r.hidden, r.marker = !commit, r.offset+1
	check(m.t, m.append(r, batchOf(options, r.ms, kv{r.key, r.value})))
	check(m.t, m.log.Load().Roll(modelNow))
	marker := m.next("")
	marker.hidden = true
	check(m.t, m.append(marker, markerBatch(producer, commit, 0)))
}

func (m *modelLog) next(key string) modelRecord {
	return modelRecord{logRecord: logRecord{m.end, timeOf(m.end), key, strings.Repeat("v", 30+int(m.end)), m.epoch}}
}

func (m *modelLog) put(key string) error {
	r := m.next(key)
	return m.append(r, batch(r.ms, kv{r.key, r.value}))
}

func (m *modelLog) append(r modelRecord, b record.Batch) error {
	l, a := m.log.Load(), &Append{Batch: b}
	if err := l.AppendAsLeader(m.epoch, modelNow, []*Append{a}); err != nil || a.BaseOffset != r.offset {
		return fmt.Errorf("an append got the offset %d, want %d: %v", a.BaseOffset, r.offset, a.Err)
	}
	l.dir.Flush(l)
	m.records = append(m.records, r)
	m.end++
	return nil
}

func (m *modelLog) cut(to int64) {
	m.records, m.end = m.records[:to], to
	m.epoch++
	for i, r := range m.records {
		m.records[i].undecided = r.marker >= to
	}
}

// judge checks the log as it is, after a power cut, and after another compaction and a clean restart.
func (m *modelLog) judge(random *rand.Rand) {
	l := m.log.Load()
	m.rt.run()
	if l.LogStart() < m.minStart || l.Durable() != m.end {
		m.t.Fatalf("the offsets %d to %d are durable, want %d to %d", l.LogStart(), l.Durable(), m.minStart, m.end)
	}
	m.verify("afterwards", m.set, l)
	set, recovered := m.open(newManualRuntime(1), m.memory.Crash(random))
	m.verify("after a power cut", set, recovered)

	m.compacted.Store(true)
	if stats, err := l.Rewriter().Clean(modelNow, min(l.HighWatermark(), l.FirstUnstable())); err != nil || stats.Interrupted {
		m.t.Fatalf("the next compaction: %+v, %v", stats, err)
	}
	for _, d := range m.set.all {
		check(m.t, d.Close())
	}
	set, restarted := m.open(newManualRuntime(1), m.memory)
	m.verify("after a restart", set, restarted)
}

func (m *modelLog) verify(when string, set *Directories, l *Log) {
	for _, err := range []error{set.all[0].Failed(), set.all[1].Failed(), m.verifyRecords(l), verifyFiles(l)} {
		if err != nil {
			m.t.Fatalf("%s: %v", when, err)
		}
	}
}

func (m *modelLog) verifyRecords(l *Log) error {
	if l.LogStart() > m.maxStart || l.End() != m.end || l.LatestEpoch() != m.epoch {
		return fmt.Errorf("offsets %d to %d, epoch %d; want %d to %d, %d", l.LogStart(), l.End(), l.LatestEpoch(), m.maxStart, m.end, m.epoch)
	}
	if to := l.Rewriter().CleanedTo(); to > m.log.Load().HighWatermark() {
		return fmt.Errorf("uncommitted records below %d count as compacted", to)
	}
	from := max(l.LogStart(), m.minStart)
	got, err := committedRecords(l, from, m.end)
	if err != nil {
		return err
	}
	for _, r := range got {
		if r.key == erasedKey && m.erasedIn == m.log.Load() {
			return fmt.Errorf("offset %d was not erased", r.offset)
		}
		if found, _, err := l.Timestamps().OffsetForTimestamp(r.ms, m.end); err != nil || found.Offset != r.offset {
			return fmt.Errorf("the time of offset %d leads to %d: %v", r.offset, found.Offset, err)
		}
	}
	return m.compare(got, slices.DeleteFunc(slices.Clone(m.records), func(r modelRecord) bool { return r.offset < from }))
}

// compare checks what a read_committed consumer has got.
func (m *modelLog) compare(got []logRecord, want []modelRecord) error {
	for _, r := range want {
		present := len(got) > 0 && got[0] == r.logRecord
		mayBeGone := r.hidden || r.superseded && m.compacted.Load() || r.key == erasedKey && m.erasing.Load()
		switch {
		case present && r.hidden && !r.undecided:
			return fmt.Errorf("the aborted offset %d is visible", r.offset)
		case present:
			got = got[1:]
		case !mayBeGone:
			return fmt.Errorf("offset %d with the key %s is lost", r.offset, r.key)
		}
	}
	if len(got) > 0 {
		return fmt.Errorf("unexpected records: %v", got)
	}
	return nil
}

// verifyFiles compares the segments with their files, and the indexes on disk with the batches.
func verifyFiles(l *Log) error {
	var total int64
	for _, s := range l.list() {
		total += s.size.Load()
		if size, _ := s.fs.Size(s.path + abortedSuffix); size != s.abortedSize.Load() {
			return fmt.Errorf("%s has %d bytes of aborted transactions, want %d", s.path, size, s.abortedSize.Load())
		}
		if err := verifyIndexFiles(s); err != nil {
			return fmt.Errorf("%s: %w", s.path, err)
		}
	}
	if total != l.Size() || l.Flaw() != nil {
		return fmt.Errorf("the log counts %d of %d bytes; flaw: %v", l.Size(), total, l.Flaw())
	}
	return nil
}

func verifyIndexFiles(s *segment) error {
	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer file.Release()
	x, err := readIndexFiles(s.fs, s.path, s.size.Load())
	if err != nil {
		return err
	}
	for i := range x.len() {
		e := x.at(i)
		if last, err := lastOffsetAt(file, int64(e.position), s.size.Load()); err != nil || last != s.base+int64(e.last) {
			return fmt.Errorf("the index entry %+v leads to offset %d: %v", *e, last, err)
		}
	}
	return nil
}

// committedRecords reads the offsets [from, to) as a read_committed consumer does.
func committedRecords(l *Log, from, to int64) (records []logRecord, _ error) {
	for from < to {
		r, list, err := l.ReadCommitted(from, 1<<20, to, true)
		if err != nil || r.File == nil {
			return records, err
		}
		data := make([]byte, r.Size)
		_, err = r.ReadAt(data, 0)
		r.Release()
		if err != nil {
			return nil, err
		}
		aborted := AbortedTransactions(list)
		err = record.Split(data, func(b record.Batch) error {
			if aborted.Contain(b) || b.Control() {
				return nil
			}
			return b.Records(record.Stored, func(r record.Record) error {
				records = append(records, logRecord{r.Offset, r.Timestamp, string(r.Key), string(r.Value), b.LeaderEpoch()})
				return nil
			})
		})
		if err != nil {
			return nil, err
		}
		from = r.NextOffset
	}
	return records, nil
}
