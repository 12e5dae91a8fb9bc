package storage

import (
	"sync"
	"sync/atomic"
)

// Rewriter replaces the segments of a log with copies that lack some records: for compaction (cleaner.go), an erasure
// (erase.go) or a salvage (salvage.go). It knows where that may have left gaps. The log puts the copies in place.
type Rewriter struct {
	*home
	log        rewrittenLog
	timestamps *Timestamps
	flaws      *flaws

	mu          sync.Mutex   // held during a compaction or a salvage, and by whatever must not overlap with one
	cleanedTo   atomic.Int64 // the first offset that has not been compacted
	rewrittenTo atomic.Int64 // see compactedMark
	cut         atomic.Pointer[Cut]
	copying     atomic.Pointer[groupCopy] // nil unless a compaction is making a copy
	truncatedTo atomic.Int64              // the lowest offset of a truncation since the last compaction began
}

// rewrittenLog is what a Rewriter needs of its log.
type rewrittenLog interface {
	segmentSource
	Generation() uint64
	VerifyBatch(offset int64) error
	FirstUnstable() int64
	holdSegments() (release func())
	isClosed() bool
	syncedEnd() int64

	// Recovery must not mistake a copy for damage, or overwrite it from the journal.
	Roll(nowMs int64) error
	syncFiles() error
	leaveJournal() error
	ensureRecoveryPoint(offset int64) error

	swap(group []*segment, fresh *segment) error
	replaceSegment(old, fresh *segment, name string) error
}

// truncated records that the log is about to be truncated. The caller must hold the log's segments.
func (r *Rewriter) truncated(to int64) {
	r.truncatedTo.Store(min(r.truncatedTo.Load(), to))
	r.cleanedTo.Store(min(r.cleanedTo.Load(), to))
}

// CleanedTo returns the first offset that has not been compacted.
func (r *Rewriter) CleanedTo() int64 { return r.cleanedTo.Load() }

// Compacting returns the offset up to which compaction may have been at work.
func (r *Rewriter) Compacting() int64 { return r.rewrittenTo.Load() }

// MayBeCompacted reports whether compaction may have removed records from an offset on.
func (r *Rewriter) MayBeCompacted(from int64) bool { return !r.neverCompacted(from) }

// neverCompacted reports whether a sealed segment must end where the next one starts. A follower of a compacted log has
// gaps too, but only inside its segments, because it names each segment after the end of the previous one.
func (r *Rewriter) neverCompacted(base int64) bool {
	return !r.log.Options().Compact && base >= max(r.cleanedTo.Load(), r.rewrittenTo.Load())
}

// markCompacted records that there may be gaps below an offset.
func (r *Rewriter) markCompacted(to int64) error {
	if to <= r.rewrittenTo.Load() {
		return nil
	}
	err := writeMark(r.dir.essential, r.path, compactedMark, to)
	if err == nil {
		r.rewrittenTo.Store(to)
	}
	return err
}
