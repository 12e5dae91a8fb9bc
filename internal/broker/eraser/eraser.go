// Package eraser carries out erasures on one node. It is step 3 in the design of package erasure.
//
// The simple way is to rewrite the segments that have a key's records, and to report that. But a node has more copies:
// the journal holds small writes a second time, and the files of deleted segments and logs stay for a while. So a
// rewrite is followed by a purge, which removes both, and the node reports only what a finished purge has covered. A
// log that is deleted after a purge began may still have the records, so it voids that purge.
package eraser

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const (
	tick     = 50 * time.Millisecond
	idleTick = 4 * tick
	// maxPolls is the number of ticks for which a purge may hold up a start, or further rewrites.
	maxPolls = 100
	// backoffFactor makes the pause after a failure that many times as long as the attempt.
	backoffFactor = 10
)

// Options configures an Eraser.
type Options struct {
	Runtime     loop.Runtime
	Logger      *slog.Logger
	Directories *storage.Directories
	// Replicas visits all replicas of the node. Replica returns one, or nil.
	Replicas func(visit func(*Replica))
	Replica  func(metadata.PartitionID) *Replica
	// Registered reports whether the node's metadata is current.
	Registered func() bool
	Stopped    func() bool
}

// Eraser removes the records of the pending erasures from a node's disks.
type Eraser struct {
	node    Options
	loop    loop.Loop
	pending atomic.Pointer[erasures] // nil for none
	purged  atomic.Pointer[purge]    // the last finished one, or nil
	problem atomic.Pointer[error]    // of the last pass, or nil

	// These belong to loop.
	running bool
	purging *purge // nil for none
}

// erasures are the pending erasures.
type erasures struct {
	number     int64 // of the last one
	partitions map[metadata.PartitionID]*record.Eraser
}

// purge is the removal of the journal and of deleted files, with what had happened before it.
type purge struct {
	number  int64                  // of the last erasure
	deleted int64                  // see storage.Directories.DeletedLogs
	logs    map[*storage.Log]int64 // the last erasure of each
	order   []*storage.Log         // the keys of logs
	polls   int
}

func (p *purge) covers(other *purge) bool {
	return p.number == other.number && p.deleted == other.deleted && maps.Equal(p.logs, other.logs)
}

// New returns an eraser with nothing to do.
func New(o Options) *Eraser { return &Eraser{node: o, loop: o.Runtime.Loop("eraser")} }

// Purged returns the last erasure of which the node has no copies in deleted logs, and why its work fails.
func (e *Eraser) Purged() (number int64, err error) {
	if last := e.purged.Load(); last != nil && last.deleted == e.node.Directories.DeletedLogs() {
		number = last.number
	}
	if problem := e.problem.Load(); problem != nil {
		err = *problem
	}
	return number, err
}

// Update calls publish to replace the old image with the delta's. New erasures apply before that, and finished ones
// until after it.
func (e *Eraser) Update(old *metadata.Image, delta *metadata.Delta, publish func()) {
	changed := slices.ContainsFunc(delta.ConfigsChanged(), func(r metadata.Resource) bool {
		return r.Type == metadata.ErasureResource || r.Type == metadata.LedgerResource
	})
	if !changed {
		publish()
		return
	}
	all, number := delta.Image().Erasures(), delta.Image().Ledger().Number
	e.setPending(number, slices.Concat(old.Erasures(), all))
	publish()
	e.setPending(number, all)
	e.node.Replicas(func(r *Replica) { r.partition.Reschedule() })
	e.loop.Do(func() {
		if !e.running {
			e.run()
		}
	})
}

func (e *Eraser) setPending(number int64, all []metadata.Erasure) {
	if len(all) == 0 {
		e.pending.Store(nil)
		return
	}
	partitions := metadata.Erasers(all)
	for id, pending := range partitions { // any order
		pending.Opaque = func(offset int64) {
			if r := e.node.Replica(id); r != nil {
				r.NoteOpaque(offset)
			}
		}
	}
	e.pending.Store(&erasures{number, partitions})
}

// run repeats passes while erasures are pending.
func (e *Eraser) run() {
	e.running = e.pending.Load() != nil && !e.node.Stopped()
	if !e.running {
		e.purging = nil
		e.purged.Store(nil)
		return
	}
	wait, began := idleTick, e.node.Runtime.Now()
	if e.node.Registered() {
		done, err := e.pass(false)
		if err != nil {
			wait = tick + backoffFactor*(tick+e.node.Runtime.Now().Sub(began))
		} else if !done {
			wait = tick
		}
	}
	e.loop.After(wait, e.run)
}

// BeforeServing erases what the node has, and then calls serve. What fails is left to later passes, and reads leave
// the records out meanwhile.
func (e *Eraser) BeforeServing(serve func()) {
	if e.pending.Load() == nil {
		serve()
		return
	}
	e.loop.Do(func() { e.passBeforeServing(0, serve) })
}

func (e *Eraser) passBeforeServing(polls int, serve func()) {
	if e.node.Stopped() {
		serve()
		return
	}
	done, err := e.pass(polls == 0)
	if done || err != nil || polls == maxPolls {
		serve()
		return
	}
	e.loop.After(tick, func() { e.passBeforeServing(polls+1, serve) })
}

// pass rewrites the logs that have all records in question, or all logs, and reports whether the purge after it is
// done. A purge comes before further rewrites, so that new erasures do not hold up earlier ones.
func (e *Eraser) pass(allLogs bool) (done bool, err error) {
	awaitsPurge := e.purging != nil && e.purging.polls < maxPolls
	if allLogs || !awaitsPurge {
		err = e.rewrite(allLogs)
	}
	done, unpurged := e.pollPurge()
	err = cmp.Or(err, unpurged)
	if err != nil {
		e.problem.Store(new(err))
		return false, err
	}
	e.problem.Store(nil)
	return done, nil
}

// pollPurge advances the purge in progress, and reports whether none is left.
func (e *Eraser) pollPurge() (done bool, problem error) {
	if e.purging == nil {
		return true, nil
	}
	done = true
	for _, d := range e.node.Directories.Online() {
		purged, err := d.Purged(e.purging.order)
		done = done && purged
		problem = cmp.Or(problem, err)
	}
	if !done || problem != nil {
		e.purging.polls++
		return false, problem
	}
	e.purged.Store(e.purging)
	e.purging = nil
	return true, nil
}

// rewrite erases in the logs, and begins a purge if anything has changed since the last one.
func (e *Eraser) rewrite(allLogs bool) (problem error) {
	pending := cmp.Or(e.pending.Load(), new(erasures))
	next := &purge{number: pending.number, logs: map[*storage.Log]int64{}}
	e.node.Replicas(func(r *Replica) {
		own, log := pending.partitions[r.partition.ID()], r.partition.Log()
		usable := log != nil && !log.Offline()
		if own == nil || !usable || e.node.Stopped() {
			return
		}
		complete := r.HasAll(own)
		if r.erasedTo(log) < own.Number && (complete || allLogs) {
			if err := r.erase(log, own, complete); err != nil {
				problem = fmt.Errorf("%s: %w", r.partition, err)
			}
		}
		next.order = append(next.order, log)
		next.logs[log] = r.erasedTo(log)
	})
	e.purging = nil
	next.deleted = e.node.Directories.DeletedLogs()
	last := cmp.Or(e.purged.Load(), new(purge))
	if !allLogs && last.covers(next) {
		return problem
	}
	for _, d := range e.node.Directories.Online() {
		if err := d.BeginPurge(next.order); err != nil {
			return err
		}
	}
	e.purging = next
	return problem
}
