package replica

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// This file carries out erasures on a node; see the design of package erasure.

// erasures are the pending erasures.
type erasures struct {
	number     int64 // of the last one
	partitions map[metadata.PartitionID]*record.Eraser
}

// erased says up to which erasure a log has been rewritten.
type erased struct {
	log    *storage.Log
	number int64
}

// purge is the removal of the journal and of deleted files, with what had happened before it.
type purge struct {
	number  int64                  // of the last erasure
	deleted int64                  // see storage.Directories.DeletedLogs
	logs    map[*storage.Log]int64 // the last erasure of each
	polls   int
}

// eraser is the work on them.
type eraser struct {
	m       *Manager
	loop    loop.Loop
	pending atomic.Pointer[erasures] // nil for none
	used    atomic.Bool              // the cluster has had an erasure
	purged  atomic.Pointer[purge]    // the last finished one, or nil
	problem atomic.Pointer[error]

	running bool
	purging *purge
}

const eraseTick, maxPolls = 50 * time.Millisecond, 100

// update calls publish to make the image visible. New erasures apply before that, and finished ones until after it.
func (e *eraser) update(delta *metadata.Delta, publish func()) {
	if !slices.ContainsFunc(delta.ConfigsChanged(), func(r metadata.Resource) bool {
		return r.Type == metadata.ErasureResource || r.Type == metadata.LedgerResource
	}) {
		publish()
		return
	}
	all, number := delta.Image().Erasures(), delta.Image().Ledger().Number
	e.used.Store(true)
	e.setPending(number, append(e.m.Image().Erasures(), all...))
	publish()
	e.setPending(number, all)
	e.m.Partitions(func(p *Partition) {
		if p.Settings().Limits.Timed {
			p.reschedule()
		}
	})
	e.loop.Do(func() {
		if !e.running {
			e.run()
		}
	})
}

func (e *eraser) setPending(number int64, all []metadata.Erasure) {
	pending := &erasures{number, metadata.Erasers(all)}
	for id, eraser := range pending.partitions { // any order
		eraser.Opaque = func(offset int64) { e.m.TopicByID(id.Topic).Partition(id.Partition).NoteOpaque(offset) }
	}
	if len(all) == 0 {
		pending = nil
	}
	e.pending.Store(pending)
}

func (e *eraser) run() {
	if e.running = e.pending.Load() != nil && !e.m.stopped.Load(); !e.running {
		e.purging = nil
		e.purged.Store(nil)
		return
	}
	wait := 4 * eraseTick
	if began := e.m.rt.Now(); e.m.registered.Load() && !e.pass(false) {
		if wait = eraseTick; e.problem.Load() != nil {
			wait += 10 * (eraseTick + e.m.rt.Now().Sub(began))
		}
	}
	e.loop.After(wait, e.run)
}

// beforeServing erases what the node has, and then calls done. What fails is left to run.
func (e *eraser) beforeServing(done func()) {
	if e.pending.Load() == nil {
		done()
		return
	}
	var try func(int)
	try = func(n int) {
		if e.m.stopped.Load() || e.pass(n == 0) || e.problem.Load() != nil || n == maxPolls {
			done()
			return
		}
		e.loop.After(eraseTick, func() { try(n + 1) })
	}
	e.loop.Do(func() { try(0) })
}

// pass rewrites the logs that have all records in question, or all logs, and reports whether the purge after it is done. A
// purge comes before further rewrites, so that new erasures do not hold up earlier ones.
func (e *eraser) pass(all bool) (done bool) {
	var problem error
	if all || e.purging == nil || e.purging.polls >= maxPolls {
		problem = e.rewrite(all)
	}
	done = true
	for _, d := range e.m.directories.Online() {
		if e.purging != nil {
			purged, err := d.Purged()
			done, problem = done && purged && err == nil, cmp.Or(problem, err)
		}
	}
	if !done {
		e.purging.polls++
	} else if e.purging != nil {
		e.purged.Store(e.purging)
		e.purging = nil
	}
	if e.problem.Store(nil); problem != nil {
		e.problem.Store(&problem)
	}
	return done && problem == nil
}

// rewrite erases in the logs, and begins a purge if anything has changed since the last one.
func (e *eraser) rewrite(all bool) (problem error) {
	pending, logs := cmp.Or(e.pending.Load(), new(erasures)), []*storage.Log(nil)
	next, last := &purge{number: pending.number, logs: map[*storage.Log]int64{}}, cmp.Or(e.purged.Load(), new(purge))
	e.m.Partitions(func(p *Partition) {
		eraser, log := pending.partitions[p.ID()], p.log.Load()
		if eraser == nil || log == nil || log.Offline() || e.m.stopped.Load() {
			return
		}
		if complete := p.HasAll(eraser); p.erasedTo(log) < eraser.Number && (complete || all) {
			if err := p.erase(log, eraser, complete); err != nil {
				problem = fmt.Errorf("%s: %w", p.TopicPartition, err)
			}
		}
		logs, next.logs[log] = append(logs, log), p.erasedTo(log)
	})
	e.purging, next.deleted = nil, e.m.directories.DeletedLogs()
	if !all && next.number == last.number && next.deleted == last.deleted && maps.Equal(next.logs, last.logs) {
		return problem
	}
	for _, d := range e.m.directories.Online() {
		if err := d.BeginPurge(logs); err != nil {
			return err
		}
	}
	e.purging = next
	return problem
}

// HasAll reports whether the replica has all records that an eraser concerns, apart from those lost in an unclean election.
func (p *Partition) HasAll(eraser *record.Eraser) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	end := p.watermark.Load()
	inSync := p.manager.registered.Load() && p.state != nil && slices.Contains(p.state.ISR, p.manager.node) && end == p.log.Load().End()
	for _, limits := range eraser.Keys { // any order
		if slices.ContainsFunc(limits, func(l record.Limit) bool { return end < l.Before && (!inSync || p.leaderEpoch <= l.Epoch) }) {
			return false
		}
	}
	return true
}

func (p *Partition) erase(log *storage.Log, eraser *record.Eraser, complete bool) error {
	if log.Erased() < eraser.Number {
		if err := p.forget(log, eraser); err != nil {
			return err
		}
		p.reschedule() // it knows delayed records by their positions
		if err := log.Erase(eraser, p.mayHave(eraser), &p.mu); err != nil || !complete {
			return err
		}
		if _, opaque := p.Opaque(); !opaque { // otherwise, the next process must find that batch again
			if err := log.MarkErased(eraser.Number); err != nil {
				return err
			}
		}
	}
	p.erased.Store(&erased{log, eraser.Number})
	p.reschedule()
	return nil
}

// NoteOpaque remembers an intact batch whose records cannot be decoded. p may be nil.
func (p *Partition) NoteOpaque(offset int64) {
	if p != nil && offset >= p.opaque.Load() && p.opaque.Swap(offset+1) == 0 {
		p.manager.logger.Warn("cannot decode a batch to find its keys", "partition", p.TopicPartition.String(), "offset", offset)
	}
}

// Opaque returns the offset of the last such batch.
func (p *Partition) Opaque() (offset int64, ok bool) {
	return p.opaque.Load() - 1, p.opaque.Load() > p.LogStart()
}

// forget removes keys from the index. An index that has missed a tombstone would otherwise keep the version before it.
func (p *Partition) forget(log *storage.Log, eraser *record.Eraser) error {
	expired := map[kafka.KeyHash]int64{}
	for key, limits := range eraser.Keys { // any order
		for _, l := range limits {
			if _, end := log.EndOffsetForEpoch(l.Epoch); end >= 0 {
				l.Before = min(l.Before, end)
			}
			if l.Expired && l.Before > expired[key] {
				expired[key] = l.Before
			}
		}
	}
	if len(expired) == 0 {
		return nil
	}
	p.mu.Lock()
	p.attachIndex()
	x := p.index.Load()
	if x == nil {
		keys.Open(log, new(atomic.Int64)).StartAt(0) // the topic may have had one
	}
	if p.mu.Unlock(); x == nil {
		return nil
	}
	return x.Forget(expired)
}

func (p *Partition) reschedule() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.schedule()
}

// mayHave returns a function that is false for offsets at which the local log has none of an eraser's keys.
func (p *Partition) mayHave(eraser *record.Eraser) func(from, to int64) bool {
	all := keys.Sorted(eraser.Keys)
	return func(from, to int64) bool {
		x := p.index.Load()
		if !eraser.Touches(from, to) {
			return false
		}
		return x == nil || from < max(x.Log.CleanedTo(), x.Log.LogStart()) || slices.ContainsFunc(all, func(key kafka.KeyHash) bool {
			return slices.ContainsFunc(eraser.Keys[key], func(l record.Limit) bool {
				_, found, err := x.Last(key, from, min(to, l.Before), keys.Hint{})
				return found || err != nil || l.Expired && from < l.Before && l.Before <= to
			})
		})
	}
}

// Erasure returns what is pending for the partition, or nil.
func (p *Partition) Erasure() *record.Eraser {
	if pending := p.manager.eraser.pending.Load(); pending != nil {
		return pending.partitions[p.ID()]
	}
	return nil
}

func (p *Partition) erasedTo(log *storage.Log) int64 {
	if e := p.erased.Load(); e != nil && e.log == log {
		return e.number
	}
	return 0
}

// Erasing reports whether the local log may have records that are to be erased.
func (p *Partition) Erasing() bool {
	eraser := p.Erasure()
	return eraser != nil && p.erasedTo(p.log.Load()) < eraser.Number
}

// Purged returns the last erasure that the local log has had, with a purge after it.
func (p *Partition) Purged() int64 {
	return cmp.Or(p.manager.eraser.purged.Load(), new(purge)).logs[p.log.Load()]
}

// Purged returns the last erasure of which the node has no copies in deleted logs, and why its work fails.
func (m *Manager) Purged() (number int64, _ error) {
	if last := m.eraser.purged.Load(); last != nil && last.deleted == m.directories.DeletedLogs() {
		number = last.number
	}
	return number, *cmp.Or(m.eraser.problem.Load(), new(error))
}

// AppendTombstone appends a key's tombstone, and returns its offset.
func (p *Partition) AppendTombstone(epoch int32, key []byte) (int64, error) {
	options := record.DefaultBatchOptions()
	if p.Settings().Limits.LogAppendTime {
		options.LogAppendTime = p.manager.now()
	}
	b := record.NewBuilder(options)
	b.Add(p.manager.now(), append([]byte{}, key...), nil)
	next, err := p.appendOwn(epoch, b.Build())
	return next - 1, err
}

// HoldDelayed adds or removes a reason to release no delayed records.
func (p *Partition) HoldDelayed(change int32) {
	p.delayHolds.Add(change)
	p.reschedule()
}

// CopiedByLink reports whether another cluster's link has fetched from this replica since the node started.
func (p *Partition) CopiedByLink() bool { return p.linkFetched.Load() }
