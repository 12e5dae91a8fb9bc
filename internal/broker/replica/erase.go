package replica

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/keys"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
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

// eraser is the work on them.
type eraser struct {
	m       *Manager
	loop    loop.Loop
	pending atomic.Pointer[erasures] // nil for none
	purged  atomic.Int64             // the last erasure after which the journals and the deleted files were purged
	deleted atomic.Int64             // how many logs the node had deleted by then
	problem atomic.Pointer[error]

	running bool
	purging int64
	dirty   bool
}

const eraseTick = 50 * time.Millisecond

// update calls publish to make the image visible. New erasures apply before that, and finished ones until after it.
func (e *eraser) update(delta *metadata.Delta, publish func()) {
	if !slices.ContainsFunc(delta.ConfigsChanged(), func(r metadata.Resource) bool { return r.Type == metadata.ErasureResource }) {
		publish()
		return
	}
	all, number := delta.Image().Erasures(), delta.Image().Ledger().Number
	e.pending.Store(&erasures{number, metadata.Erasers(append(e.m.Image().Erasures(), all...))})
	if publish(); len(all) == 0 {
		e.pending.Store(nil)
	} else {
		e.pending.Store(&erasures{number, metadata.Erasers(all)})
	}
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

func (e *eraser) run() {
	if e.running = e.pending.Load() != nil && !e.m.stopped.Load(); !e.running {
		return
	}
	wait := 10 * eraseTick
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
		if e.m.stopped.Load() || e.pass(n == 0) || e.problem.Load() != nil || n == 100 {
			done()
			return
		}
		e.loop.After(eraseTick, func() { try(n + 1) })
	}
	e.loop.Do(func() { try(0) })
}

// pass rewrites the logs that have all records in question, or all logs, and reports whether the purge after it is done.
func (e *eraser) pass(all bool) (done bool) {
	pending := cmp.Or(e.pending.Load(), new(erasures))
	var logs []*storage.Log
	var problem error
	e.m.Partitions(func(p *Partition) {
		eraser, log := pending.partitions[p.ID()], p.log.Load()
		if eraser == nil || log == nil || log.Offline() {
			return
		}
		complete := p.HighWatermark() >= eraser.End
		if logs = append(logs, log); p.ErasedTo() < pending.number && (complete || all) {
			e.dirty = true
			e.purged.Store(0)
			if err := p.erase(log, eraser, pending.number, complete); err != nil {
				problem = fmt.Errorf("%s: %w", p.TopicPartition, err)
			}
		}
	})
	done, err := e.purge(pending.number, logs)
	if e.problem.Store(nil); cmp.Or(problem, err) != nil {
		e.problem.Store(new(cmp.Or(problem, err)))
	}
	return done && problem == nil
}

func (e *eraser) purge(number int64, logs []*storage.Log) (bool, error) {
	if n := e.m.directories.DeletedLogs(); n != e.deleted.Load() {
		e.dirty = true
		e.purged.Store(0)
		e.deleted.Store(n)
	}
	if !e.dirty && e.purged.Load() >= number {
		return true, nil
	}
	done := true
	for _, d := range e.m.directories.Online() {
		if e.dirty || e.purging < number {
			if err := d.BeginPurge(logs); err != nil {
				return false, err
			}
		}
		purged, err := d.Purged()
		if done = done && purged; err != nil {
			return false, err
		}
	}
	if e.dirty, e.purging = false, number; done {
		e.purged.Store(number)
	}
	return done, nil
}

func (p *Partition) erase(log *storage.Log, eraser *record.Eraser, number int64, complete bool) error {
	if log.Erased() < number {
		if err := p.forget(log, eraser.Expired); err != nil {
			return err
		}
		p.reschedule() // it knows delayed records by their positions
		if err := log.Erase(eraser, p.mayHave(eraser), &p.mu); err != nil || !complete {
			return err
		}
		if err := log.MarkErased(number); err != nil {
			return err
		}
	}
	p.erased.Store(&erased{log, number})
	p.reschedule()
	return nil
}

// forget removes keys from the index. An index that has missed a tombstone would otherwise keep the version before it.
func (p *Partition) forget(log *storage.Log, expired map[kafka.KeyHash]int64) error {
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
			_, found, err := x.Last(key, from, min(to, eraser.Keys[key]), keys.Hint{})
			return found || err != nil || from < eraser.Expired[key] && eraser.Expired[key] <= to
		})
	}
}

// Erasure returns what is pending for the partition, or nil, and the number of the last erasure.
func (p *Partition) Erasure() (*record.Eraser, int64) {
	if pending := p.manager.eraser.pending.Load(); pending != nil {
		return pending.partitions[p.ID()], pending.number
	}
	return nil, 0
}

// ErasedTo returns the last erasure that the local log has had.
func (p *Partition) ErasedTo() int64 {
	if e := p.erased.Load(); e != nil && e.log == p.log.Load() {
		return e.number
	}
	return 0
}

// Erasing reports whether the local log may have records that are to be erased.
func (p *Partition) Erasing() bool {
	eraser, number := p.Erasure()
	return eraser != nil && p.ErasedTo() < number
}

// Purged returns the last erasure of which the node has no copies outside its logs, and why its work fails.
func (m *Manager) Purged() (number int64, _ error) {
	if m.eraser.deleted.Load() == m.directories.DeletedLogs() {
		number = m.eraser.purged.Load()
	}
	return number, *cmp.Or(m.eraser.problem.Load(), new(error))
}

// eraserAt returns what a read from an offset must leave out, or nil.
func (p *Partition) eraserAt(from int64) *record.Eraser {
	if eraser, number := p.Erasure(); eraser != nil && from < eraser.End && (p.ErasedTo() < number || p.settings.Load().Storage.Tiered) {
		return eraser
	}
	return nil
}

// Read is like storage.Log.Read, or like ReadCommitted if committed is set, for both tiers and without the records that are
// being erased. After tier.ErrPending, the partition's watchers are woken.
func (p *Partition) Read(from int64, maxBytes int, limit int64, atLeastOne, committed bool) (storage.Range, []storage.AbortedTransaction, error) {
	eraser := p.eraserAt(from)
	if eraser == nil {
		return p.readTiers(from, maxBytes, limit, atLeastOne, committed)
	}
	r, aborted, err := p.readTiers(from, min(maxBytes, readChunk), limit, atLeastOne, committed)
	if err != nil || r.File == nil {
		return r, nil, err
	}
	data, err := bytesOf(r)
	if err == nil {
		data, _, err = eraser.EraseAll(data)
	}
	if err != nil {
		return storage.Range{}, nil, kafka.KafkaStorageError
	}
	r.File, r.Position, r.Size = vfs.NewBuffer(data), 0, len(data)
	return r, aborted, nil
}

// bytesOf reads a range, and releases it.
func bytesOf(r storage.Range) ([]byte, error) {
	defer r.Release()
	data := make([]byte, r.Size)
	if n, _ := r.ReadAt(data, 0); n < r.Size {
		return nil, kafka.KafkaStorageError
	}
	return data, nil
}

// ReadBatches is like Read with atLeastOne, but returns batches whose CRCs it has checked.
func (p *Partition) ReadBatches(from int64, maxBytes int, limit int64, committed bool) ([]record.Batch, storage.AbortedTransactions, error) {
	return p.readBatches(p.Read, from, maxBytes, limit, committed)
}

type readFunc func(from int64, maxBytes int, limit int64, atLeastOne, committed bool) (storage.Range, []storage.AbortedTransaction, error)

func (p *Partition) readBatches(read readFunc, from int64, maxBytes int, limit int64, committed bool) ([]record.Batch, storage.AbortedTransactions, error) {
	r, aborted, err := read(from, maxBytes, limit, true, committed)
	if err != nil || r.File == nil {
		return nil, nil, err
	}
	data, err := bytesOf(r)
	batches, damaged := CheckedBatches(data)
	if damaged != nil && len(batches) == 0 {
		return nil, nil, cmp.Or(p.log.Load().VerifyBatch(from), damaged)
	}
	return batches, aborted, err
}

// skipErased replaces a consumer's records with a marker if all of them are erased, because some clients do not get past a
// response that has only empty batches.
func skipErased(result *wire.FetchResult, next int64) {
	r, erased := storage.Range{File: result.Records.File, Position: result.Records.Position, Size: result.Records.Size}, false
	options, timestamp := record.DefaultBatchOptions(), int64(0)
	if r.Size > 0 && r.Size%record.HeaderSize == 0 && r.Headers(func(_ int64, b record.Batch) bool {
		erased, options.LeaderEpoch, timestamp = b.Erased(), b.LeaderEpoch(), b.MaxTimestamp()
		return erased
	}) == nil && erased {
		r.Release()
		options.BaseOffset = next - 1
		marker := record.NewMarkerBatch(options, record.Marker{Commit: true}, timestamp)
		result.Records = wireRange(storage.Range{File: vfs.NewBuffer(marker), Size: len(marker)})
	}
}

// AppendTombstone appends a key's tombstone, and returns its offset. It holds delayed records back for a while, so that the
// key's are not copied to later offsets before the erasure begins.
func (p *Partition) AppendTombstone(epoch int32, key []byte) (int64, error) {
	options := record.DefaultBatchOptions()
	if p.Settings().Limits.LogAppendTime {
		options.LogAppendTime = p.manager.now()
	}
	b := record.NewBuilder(options)
	b.Add(p.manager.now(), append([]byte{}, key...), nil)
	p.HoldDelayed()
	next, err := p.appendOwn(epoch, b.Build())
	return next - 1, err
}

// HoldDelayed stops the release of delayed records for a few seconds.
func (p *Partition) HoldDelayed() {
	if p.Settings().Limits.Timed {
		p.delayHolds.Add(1)
		p.reschedule()
		p.manager.after(5*time.Second, func() {
			p.delayHolds.Add(-1)
			p.reschedule()
		})
	}
}

// CopiedByLink reports whether another cluster's link has fetched from this replica since the node started.
func (p *Partition) CopiedByLink() bool { return p.linkFetched.Load() }
