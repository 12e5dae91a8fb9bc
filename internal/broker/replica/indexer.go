package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const (
	indexTick = 100 * time.Millisecond
	// restTicks is how often all tables are written, so that a restart has little to scan, and idle files are closed.
	restTicks = 300
)

// indexer keeps the key indexes up to date, and their tables within the budget. It sleeps while no topic has one.
type indexer struct {
	m            *Manager
	loop, merges loop.Loop
	budget       int64
	memory       atomic.Int64
	warned       atomic.Int64 // the minute of the last warning about a partitioner
	queued       atomic.Bool
	merging      atomic.Bool
	ticking      bool
	ticks        int

	mu         sync.Mutex
	partitions []*Partition // replaced, never modified
}

// KeyStats describes a node's key indexes.
type KeyStats struct{ Memory, Disk, Lag int64 }

// KeyIndexes returns the size of the key indexes, and the leaders whose indexes are far behind or cannot be built.
func (m *Manager) KeyIndexes() (stats KeyStats, unready []string) {
	for _, p := range m.indexer.all() {
		if x := p.index.Load(); x != nil {
			memory, disk := x.Sizes()
			lag := max(p.HighWatermark()-max(x.State().Next, p.LogStart()), 0)
			stats = KeyStats{stats.Memory + memory, stats.Disk + disk, stats.Lag + lag}
			if err := p.indexError.Load(); len(unready) < 10 && (err != nil || lag > 1_000_000) && p.State().Leading {
				unready = append(unready, fmt.Sprintf("%s: %v", p.TopicPartition, *cmp.Or(err, &keys.ErrBehind)))
			}
		}
	}
	return stats, unready
}

// Index returns the partition's key index, or nil.
func (p *Partition) Index() *keys.Index { return p.index.Load() }

// attachIndex opens or closes the index after a change of the log or the settings. The partition's lock is held.
func (p *Partition) attachIndex() {
	x, log, keyed := p.index.Load(), p.log.Load(), p.settings.Load().Limits.Keyed
	wanted := keyed && log != nil && !log.Offline() && !p.deleted
	if x == nil && !wanted || x != nil && wanted && x.Log == log {
		return
	}
	ix := &p.manager.indexer
	if x != nil {
		if !keyed && p.manager.registered.Load() {
			x.StartAt(0)
		}
		x.Close()
	}
	if p.index.Store(nil); wanted {
		p.index.Store(keys.Open(log, &ix.memory))
	}
	ix.mu.Lock()
	if x == nil {
		ix.partitions = append(ix.partitions, p)
	} else if !wanted {
		ix.partitions = slices.DeleteFunc(slices.Clone(ix.partitions), func(other *Partition) bool { return other == p })
	}
	ix.mu.Unlock()
	ix.wake()
}

func (ix *indexer) all() []*Partition {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	return slices.Clip(ix.partitions)
}

func (ix *indexer) wake() {
	if !ix.queued.Swap(true) {
		ix.loop.Do(ix.pass)
	}
}

// hasRoom reports whether the tables may grow.
func (ix *indexer) hasRoom() bool {
	used := ix.memory.Load()
	if used > ix.budget/2 {
		ix.wake()
	}
	return used < ix.budget
}

func (ix *indexer) pass() {
	ix.queued.Store(false)
	all, rest := ix.all(), ix.ticks >= restTicks
	if ix.m.stopped.Load() || len(all) == 0 {
		return
	}
	if rest {
		ix.ticks = 0
	}
	for _, p := range all {
		p.mu.Lock()
		p.attachIndex()
		x, leads := p.index.Load(), p.leading
		p.mu.Unlock()
		if x != nil && ix.m.registered.Load() { // old metadata may lack the tiered objects
			p.noteIndexError(ix.tend(p, x, leads, rest, len(all)))
		}
	}
	if !ix.ticking {
		ix.ticking = true
		ix.loop.After(indexTick, func() {
			ix.ticking, ix.ticks = false, ix.ticks+1
			ix.wake()
		})
	}
	if ix.m.registered.Load() && !ix.merging.Swap(true) {
		ix.merges.Do(ix.merge)
	}
}

func (ix *indexer) tend(p *Partition, x *keys.Index, leads, rest bool, count int) (err error) {
	before, limit := x.State(), p.HighWatermark()
	if own, _ := x.Sizes(); rest || ix.memory.Load() > ix.budget/2 && own*int64(count) >= ix.budget/2 {
		err = x.Flush(min(limit, x.Log.Durable()))
	}
	if rest {
		x.Rest()
	}
	if leads {
		limit = x.Log.End()
	}
	// A table that cannot be written, because its partition commits nothing, must not stop the others.
	if own, _ := x.Sizes(); ix.memory.Load() < ix.budget || own*int64(count) < ix.budget/2 {
		if err = cmp.Or(err, p.indexNext(x, limit)); x.State() != before && x.State().Next < limit {
			ix.wake()
		}
	}
	return err
}

func (ix *indexer) merge() {
	defer ix.merging.Store(false)
	for _, p := range ix.all() {
		if x := p.index.Load(); x != nil && !ix.m.stopped.Load() && !x.Log.Directory().Full() {
			if err := x.Merge(p.LogStart(), x.Log.CleanedTo()); err != nil {
				p.noteIndexError(err)
				ix.m.rt.Sleep(10 * time.Second)
			}
		}
	}
}

func (p *Partition) noteIndexError(err error) {
	if err == nil || err == tier.ErrPending || errors.Is(err, kafka.OffsetOutOfRange) {
		p.indexError.Store(nil)
	} else if p.indexError.Swap(new(err)) == nil {
		p.manager.logger.Warn("cannot update the key index, retrying", "partition", p.TopicPartition.String(), "error", err)
	}
}

// indexNext adds the next records below an offset to the index. It needs no lock.
func (p *Partition) indexNext(x *keys.Index, limit int64) error {
	seen, local := x.State(), x.Log.LogStart()
	if start := p.LogStart(); seen.First > start || seen.Next < start {
		x.StartAt(start)
		seen = x.State()
	}
	limit = min(limit, x.Log.End()) // after the state, so that a truncation in between voids the result
	if list, _ := p.Tier(); seen.Next >= limit || seen.Next < local && seen.Next >= list.End {
		return nil // a follower may hear of an upload late
	}
	var entries []keys.Entry
	next, topic := limit, p.manager.Image().TopicByID(p.TopicID)
	batches, _, err := p.readBatches(p.readTiers, seen.Next, 256<<10, limit, false)
	for _, b := range batches {
		if next = b.LastOffset() + 1; !b.Control() && err == nil {
			invalid := b.Placed(record.Stored, func(r record.Record, place record.Place) error {
				if r.Key != nil && r.Offset >= seen.Next {
					entries = append(entries, keys.EntryOf(p.TopicID, b, r, place))
					if topic != nil && kafka.PartitionOf(r.Key, len(topic.Partitions)) != p.TopicPartition.Partition && !p.misplacedKeys.Swap(true) {
						p.manager.logger.Warn("records from before the key index are in the wrong partition, so conditions and reads by key miss them",
							"partition", p.TopicPartition.String(), "offset", r.Offset)
					}
				}
				return nil
			})
			if invalid != nil {
				p.NoteOpaque(b.BaseOffset())
			}
		}
	}
	if err == nil {
		x.Add(seen, 0, entries, next)
	}
	return err
}
