package indexer

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const (
	readBytes = 256 << 10
	// A request brings an index up to date itself if that takes at most this many offsets and reads.
	catchUpOffsets, catchUpReads = 10_000, 4
)

// Partition is what the indexer needs of a partition. Only Reattach and Leads take the partition's lock.
type Partition interface {
	fmt.Stringer
	// Reattach calls Replica.Attach with the current log. A log goes offline without notice.
	Reattach()
	Leads() bool
	// LogStart returns the first offset in either tier, and TierEnd the end of the objects that the node knows of.
	LogStart() int64
	TierEnd() int64
	HighWatermark() int64
	// ReadStored reads from either tier, including the records that are being erased.
	ReadStored(from int64, maxBytes int, limit int64) ([]record.Batch, error)
	// Place returns the partition's number, and how many partitions its topic has, or 0 if the topic is gone.
	Place() (number int32, of int)
	// NoteOpaque is told of each intact batch whose records cannot be decoded.
	NoteOpaque(offset int64)
}

// Replica is the indexer's state for one partition.
type Replica struct {
	indexer   *Indexer
	partition Partition
	index     atomic.Pointer[keys.Index] // may be nil; writers hold the partition's lock
	// Each error stays until the same kind of work succeeds.
	updateError, mergeError atomic.Pointer[error]
	nextMerge               time.Time // the end of the pause after a failed merge; belongs to Indexer.merges
}

// NewReplica returns the state for a partition, which has no index until Attach.
func (ix *Indexer) NewReplica(p Partition) *Replica { return &Replica{indexer: ix, partition: p} }

// Index returns the partition's key index, or nil.
func (r *Replica) Index() *keys.Index { return r.index.Load() }

// Attach opens or closes the index after a change of the log or of key.index.enable. log is nil if the partition has
// none. The partition's lock is held.
func (r *Replica) Attach(log *storage.Log, enabled bool) {
	ix, old := r.indexer, r.Index()
	wanted := enabled && log != nil && !log.Offline()
	if old == nil && !wanted {
		return
	}
	if old != nil {
		if wanted && old.Log == log {
			return
		}
		if !enabled && ix.node.Registered() {
			old.StartAt(0) // removes its files
		}
		old.Close()
	}
	r.index.Store(nil)
	r.mergeError.Store(nil)
	if wanted {
		r.index.Store(keys.Open(log, &ix.memory))
	}
	if old == nil {
		ix.add(r)
	} else if !wanted {
		ix.remove(r)
	}
	ix.Wake()
}

// CatchUp brings an index to the end of its log if that takes little, as after an election. The caller may hold the
// partition's lock.
func (r *Replica) CatchUp(x *keys.Index) error {
	for range catchUpReads {
		lag := x.Log.End() - x.State().Next
		if lag <= 0 || lag > catchUpOffsets {
			break
		}
		if err := r.indexNext(x, math.MaxInt64); err != nil {
			return err
		}
	}
	return nil
}

// lag returns the number of committed offsets that an index lacks.
func (r *Replica) lag(x *keys.Index) int64 {
	next := max(x.State().Next, r.partition.LogStart())
	return max(r.partition.HighWatermark()-next, 0)
}

// update writes the table to a file if memory is short or rest is set, and then indexes more records.
func (r *Replica) update(x *keys.Index, rest bool) error {
	ix, half := r.indexer, r.indexer.node.Budget/2
	before, limit := x.State(), r.partition.HighWatermark()
	var unwritten error
	crowded := ix.memory.Load() > half && ix.hasShare(x, half)
	if rest || crowded {
		unwritten = x.Flush(min(limit, x.Log.Durable()))
	}
	if rest {
		x.Rest()
	}
	// Small tables still grow. One that cannot be written, because its partition commits nothing, must not stop them.
	if ix.memory.Load() >= ix.node.Budget && ix.hasShare(x, half) {
		return unwritten
	}
	if r.partition.Leads() {
		limit = x.Log.End()
	}
	unread := r.indexNext(x, limit)
	if after := x.State(); after != before && after.Next < limit {
		ix.Wake()
	}
	return cmp.Or(unwritten, unread)
}

// indexNext adds the next records below an offset to the index. It needs no lock.
func (r *Replica) indexNext(x *keys.Index, limit int64) error {
	seen, localStart := x.State(), x.Log.LogStart()
	if start := r.partition.LogStart(); seen.First > start || seen.Next < start {
		x.StartAt(start)
		seen = x.State()
	}
	limit = min(limit, x.Log.End()) // after the state, so that a truncation in between voids the result
	// A follower may hear of an upload late.
	inNeitherTier := seen.Next < localStart && seen.Next >= r.partition.TierEnd()
	if seen.Next >= limit || inNeitherTier {
		return nil
	}
	batches, err := r.partition.ReadStored(seen.Next, readBytes, limit)
	if err != nil {
		return err
	}
	var entries []keys.Entry
	next := seen.Next
	for _, b := range batches {
		if b.BaseOffset() > next {
			entries = append(entries, keys.HoleBefore(b.BaseOffset()))
		}
		if !b.Control() {
			entries = r.appendEntries(entries, x.Log.TopicID(), b, seen.Next)
		}
		entries, next = keys.AppendHoles(entries, b), b.LastOffset()+1
	}
	if len(batches) == 0 {
		entries, next = append(entries, keys.HoleBefore(limit)), limit
	}
	x.Add(seen, 0, entries, next)
	return nil
}

// appendEntries appends an entry for each of a batch's records that has a key, from an offset on.
func (r *Replica) appendEntries(entries []keys.Entry, topic kafka.TopicID, b record.Batch, from int64) []keys.Entry {
	number, count := r.partition.Place()
	misplaced := false
	err := b.Placed(record.Stored, func(one record.Record, place record.Place) error {
		if one.Key == nil || one.Offset < from {
			return nil
		}
		entries = append(entries, keys.EntryOf(topic, b, one, place))
		misplaced = misplaced || count > 0 && kafka.PartitionOf(one.Key, count) != number
		return nil
	})
	if err != nil {
		r.partition.NoteOpaque(b.BaseOffset())
	}
	if misplaced {
		entries = append(entries, keys.MisplacedAt(b.LastOffset()))
	}
	return entries
}

// LastMisplaced returns where the last batch ends that has a key of another partition, or -1 if there is none. It returns
// keys.ErrBehind instead of -1 unless the index has the whole log.
func (r *Replica) LastMisplaced() (int64, error) {
	x := r.Index()
	if x == nil {
		return -1, keys.ErrBehind
	}
	end := x.Log.End()
	if err := r.CatchUp(x); err != nil {
		return -1, err
	}
	start, indexed := r.partition.LogStart(), x.State().Next
	e, found, err := x.Last(keys.Misplaced, start, indexed, keys.Hint{})
	switch {
	case err != nil:
		return -1, err
	case found:
		return e.Offset(), nil
	case max(start, indexed) < end:
		return -1, keys.ErrBehind
	}
	return -1, nil
}

// note stores the outcome of one kind of work, and logs the first of a series of failures.
func (r *Replica) note(last *atomic.Pointer[error], err error) {
	if err == nil || err == tier.ErrPending || errors.Is(err, kafka.OffsetOutOfRange) {
		last.Store(nil)
	} else if last.Swap(new(err)) == nil {
		r.indexer.node.Logger.Warn("cannot update the key index, retrying", "partition", r.partition.String(), "error", err)
	}
}

// failure returns why the index cannot be maintained, or nil.
func (r *Replica) failure() error {
	if err := r.updateError.Load(); err != nil {
		return *err
	}
	if err := r.mergeError.Load(); err != nil {
		return fmt.Errorf("its files cannot be merged: %w", *err)
	}
	return nil
}
