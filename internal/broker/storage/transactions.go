package storage

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// Transactions (KIP-98)
//
// A transaction begins in a partition with a producer's first transactional batch, and ends with a marker: a
// control batch that says whether it was committed. The broker writes the records of open transactions to the log like
// all other records. Consumers with isolation.level=read_committed must not see them until the marker is below the
// high watermark. If the transaction was aborted, these consumers must never see them. Two things make that possible:
//
//   - Such consumers read only below the first unstable offset. This is the lowest offset of any transaction that is
//     still open, or whose marker is not yet below the high watermark.
//   - Along with the records, they receive a list of the aborted transactions that the records may belong to, and
//     skip the records of those transactions.
//
// The list comes from the .txnindex files of the segments that contain the abort markers. The entries use Kafka's
// format, with big-endian integers:
//
//	version int16 0, producerId int64, firstOffset int64, lastOffset int64, lastStableOffset int64
//
// lastOffset is the offset of the marker. lastStableOffset is the lowest offset of the transactions that were still
// open after the marker, or the offset after the marker if there were none. If lastStableOffset is at or above the end
// of the range that a consumer reads, later entries are irrelevant to that range.
//
// An entry is written before its marker. The flusher syncs the file together with the segment. Recovery rewrites the
// entries for all markers above the recovery point.

const (
	abortedSuffix    = ".txnindex"
	abortedEntrySize = 34
)

// endedTransaction is a transaction whose marker is in the log.
type endedTransaction struct {
	producer      int64
	first, marker int64
	aborted       bool
	stable        int64 // lastStableOffset in its .txnindex entry
}

// AbortedTransaction is the producer id and first offset of an aborted transaction.
type AbortedTransaction struct {
	Producer    int64
	FirstOffset int64
}

// checkMarker returns an error if a marker must not be written. version is the transaction version that the producer
// uses. With version 2 (KIP-890), each marker has a higher epoch than the records of its transaction.
func (p *ProducerTable) checkMarker(b record.Batch, version int8) kafka.ErrorCode {
	s, epoch := p.byID[b.Producer().ID], b.Producer().Epoch
	marker, ok := b.Marker()
	switch {
	case !ok:
		return kafka.InvalidRecord
	case s == nil:
		return kafka.None
	case epoch < s.epoch, version >= 2 && epoch == s.epoch && s.txnFirstOffset >= 0 && epoch != math.MaxInt16:
		return kafka.InvalidProducerEpoch
	case marker.CoordinatorEpoch < s.coordinatorEpoch:
		return kafka.TransactionCoordinatorFenced
	}
	return kafka.None
}

// endTransaction applies a marker to its producer's state. ok is false if the producer has no open transaction, or
// the marker is invalid.
func (p *ProducerTable) endTransaction(s *producerState, b record.Batch) (ended endedTransaction, ok bool) {
	marker, valid := b.Marker()
	if !valid {
		return endedTransaction{}, false
	}
	first := s.txnFirstOffset
	s.coordinatorEpoch, s.lastTimestamp = marker.CoordinatorEpoch, b.MaxTimestamp()
	p.setFirstOffset(s, -1)
	if first < 0 {
		return endedTransaction{}, false
	}
	ended = endedTransaction{producer: s.id, first: first, marker: b.BaseOffset(), aborted: !marker.Commit, stable: b.BaseOffset() + 1}
	if len(p.open) > 0 {
		ended.stable = p.open[0]
	}
	return ended, true
}

// setFirstOffset sets the first offset of the producer's open transaction. A value of -1 means that no transaction is
// open.
func (p *ProducerTable) setFirstOffset(s *producerState, first int64) {
	if i, found := slices.BinarySearch(p.open, s.txnFirstOffset); found {
		p.open = slices.Delete(p.open, i, i+1)
	}
	if first >= 0 {
		i, _ := slices.BinarySearch(p.open, first)
		p.open = slices.Insert(p.open, i, first)
	}
	s.txnFirstOffset = first
}

// firstUnstable returns the first unstable offset, or math.MaxInt64 if there is none. It forgets transactions whose
// markers are below the high watermark.
func (p *ProducerTable) firstUnstable(highWatermark int64) int64 {
	first := int64(math.MaxInt64)
	if len(p.open) > 0 {
		first = p.open[0]
	}
	p.ended = slices.DeleteFunc(p.ended, func(e endedTransaction) bool { return e.marker < highWatermark })
	for i := range p.ended {
		first = min(first, p.ended[i].first)
	}
	return first
}

// FirstUnstable returns the first offset that read_committed consumers must not read because of a transaction, or
// math.MaxInt64 if there is none. It is never below the log start offset, even if the beginning of an open transaction
// was deleted.
//
// The last stable offset is the minimum of this offset and the high watermark. Callers must load the high watermark
// first. Otherwise they can miss a transaction that begins below it.
func (l *Log) FirstUnstable() int64 { return max(l.unstable.Load(), l.logStart.Load()) }

// updateUnstable must be called after every change to the producers' transactions or the high watermark.
func (l *Log) updateUnstable() { l.unstable.Store(l.producers.firstUnstable(l.highWatermark.Load())) }

// InTransaction reports whether a transactional batch needs no verification by the transaction coordinator: its
// transaction is already open in this log, or the batch is a duplicate or will be rejected. Any other batch opens a
// transaction, which the coordinator has to verify first.
func (p *ProducerTable) InTransaction(b record.Batch) bool {
	s := p.byID[b.Producer().ID]
	if s == nil {
		return false
	}
	if s.txnFirstOffset >= 0 && s.epoch == b.Producer().Epoch {
		return true
	}
	seen, code := p.check(b)
	return seen != nil || code != kafka.None
}

// writeAborted appends an entry to the segment's aborted transaction index for each of the given transactions that was
// aborted. If the subsequent write to the log fails, the caller must call undoAborted.
func (l *Log) writeAborted(s *segment, ended []endedTransaction) error {
	var entries []byte
	for i := range ended {
		if ended[i].aborted {
			entries = ended[i].append(entries)
		}
	}
	if len(entries) == 0 {
		return nil
	}
	file, err := s.acquireAborted()
	if errors.Is(err, vfs.ErrNotExist) {
		if file, err = s.createAborted(); err == nil {
			l.mu.Lock()
			l.filesMade++
			l.mu.Unlock()
		}
	}
	if err != nil {
		return err
	}
	defer file.Release()
	size := s.abortedSize.Load()
	if _, err := file.WriteAt(entries, size); err != nil {
		return cmp.Or(s.truncateAborted(file, size, &l.dir.health), err)
	}
	s.abortedSize.Store(size + int64(len(entries)))
	if f := s.aborted.Load(); f == nil || f.File != file {
		return l.dir.health.sync(file) // closeIdle released the file during this write; see appender.write
	}
	return nil
}

// undoAborted truncates the segment's aborted transaction index to an earlier size after the corresponding markers
// could not be written. If the entries stayed in the file, the node would read them after a restart.
func (s *segment) undoAborted(size int64, h *health) {
	if s.abortedSize.Load() == size {
		return
	}
	file, err := s.acquireAborted()
	if err == nil {
		err = s.truncateAborted(file, size, h)
		file.Release()
	}
	if err != nil {
		h.fail(fmt.Errorf("truncate %s after a write failed: %w", s.path+abortedSuffix, err))
	}
}

// truncateAborted truncates the segment's aborted transaction index. The change is durable when it returns.
func (s *segment) truncateAborted(file vfs.File, size int64, h *health) error {
	s.abortedSize.Store(size)
	return h.truncate(file, size)
}

func (e *endedTransaction) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, 0)
	for _, v := range []int64{e.producer, e.first, e.marker, e.stable} {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	return b
}

func parseAborted(b []byte) endedTransaction {
	field := func(i int) int64 { return int64(binary.BigEndian.Uint64(b[2+8*i:])) }
	return endedTransaction{producer: field(0), first: field(1), marker: field(2), stable: field(3), aborted: true}
}

// acquireAborted returns the segment's aborted transaction index. The caller must release it.
func (s *segment) acquireAborted() (vfs.File, error) {
	return s.open(&s.aborted, abortedSuffix)
}

func (s *segment) createAborted() (vfs.File, error) {
	name := s.path + abortedSuffix
	file, err := s.fs.Create(name)
	if err != nil {
		return nil, err
	}
	s.aborted.Store(&openFile{file})
	return s.acquireAborted()
}

// findAborted calls visit for each entry whose marker is at or after the given offset, until visit returns false. If
// visit never returns false, more is true and the caller should continue with the next segment.
func (s *segment) findAborted(from int64, visit func(endedTransaction) bool) (more bool, err error) {
	count := int(s.abortedSize.Load() / abortedEntrySize)
	if count == 0 {
		return true, nil
	}
	file, err := s.acquireAborted()
	if err != nil {
		return false, err
	}
	defer file.Release()
	var buffer [64 * abortedEntrySize]byte
	first := sort.Search(count, func(i int) bool {
		entry := buffer[:abortedEntrySize]
		if _, failed := file.ReadAt(entry, int64(i)*abortedEntrySize); failed != nil {
			err = failed
		}
		return parseAborted(entry).marker >= from
	})
	for at := first; at < count && err == nil; {
		chunk := buffer[:min(len(buffer), (count-at)*abortedEntrySize)]
		if _, err = file.ReadAt(chunk, int64(at)*abortedEntrySize); err != nil {
			break
		}
		for ; len(chunk) > 0; chunk = chunk[abortedEntrySize:] {
			if !visit(parseAborted(chunk)) {
				return false, nil
			}
			at++
		}
	}
	return err == nil, err
}

// ReadCommitted is like Read, but for read_committed consumers. It also returns the aborted transactions that the
// batches may belong to.
func (l *Log) ReadCommitted(from int64, maxBytes int, limit int64, atLeastOne bool) (Range, []AbortedTransaction, error) {
	for {
		segments := l.segments.Load()
		r, err := l.Read(from, maxBytes, limit, atLeastOne)
		if err != nil || r.File == nil {
			return r, nil, err
		}
		aborted, err := findAborted(*segments, r.FirstOffset, r.NextOffset)
		if l.segments.Load() == segments && err == nil {
			return r, aborted, nil
		}
		r.Release()
		if l.segments.Load() == segments {
			return Range{}, nil, l.unreadable((*segments)[findSegment(*segments, from)], err)
		}
		// The segment list changed in the meantime. Compaction removes aborted records together with their entries,
		// so the records and the entries must come from the same segment list.
	}
}

// findAborted returns the aborted transactions with records in the offset range [from, to).
func findAborted(list []*segment, from, to int64) (found []AbortedTransaction, err error) {
	for i, more := findSegment(list, from), true; i < len(list) && more && err == nil; i++ {
		more, err = list[i].findAborted(from, func(e endedTransaction) bool {
			if e.first < to {
				found = append(found, AbortedTransaction{e.producer, e.first})
			}
			return e.stable < to
		})
	}
	return found, err
}

// trimAborted removes the entries for markers at or above the given offset, because those offsets will be reused for
// other batches. The removal must be durable: a later crash must not bring the old entries back.
func (s *segment) trimAborted(end int64, h *health) error {
	file, err := s.acquireAborted()
	if errors.Is(err, vfs.ErrNotExist) {
		s.abortedSize.Store(0)
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Release()
	size, err := file.Size()
	if err != nil {
		return err
	}
	s.abortedSize.Store(size / abortedEntrySize * abortedEntrySize)
	kept, last := int64(0), s.base-1
	if _, err := s.findAborted(math.MinInt64, func(e endedTransaction) bool {
		if e.marker <= last || e.marker >= end || e.first >= e.marker {
			return false // the marker is above the new end, or the entry is garbage left by a crash
		}
		kept, last = kept+abortedEntrySize, e.marker
		return true
	}); err != nil {
		return err
	}
	if kept == size {
		return nil
	}
	return s.truncateAborted(file, kept, h)
}

// AbortedTransactions lists the aborted transactions whose markers a reader has not passed yet, in the order of their
// markers.
type AbortedTransactions []AbortedTransaction

// Contain reports whether a batch belongs to an aborted transaction. It must be called for each batch, in order.
func (all *AbortedTransactions) Contain(b record.Batch) bool {
	if !b.Transactional() {
		return false
	}
	i := slices.IndexFunc(*all, func(t AbortedTransaction) bool {
		return t.Producer == b.Producer().ID && t.FirstOffset <= b.BaseOffset()
	})
	if i >= 0 && b.Control() {
		*all = slices.Delete(*all, i, i+1)
	}
	return i >= 0
}
