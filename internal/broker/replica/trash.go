package replica

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file is the replicas' part in the trash; see package trash. Each replica keeps the records that an entry names when it
// applies the entry, which is before it deletes them.

// Trimmer is who deletes records that the trash should keep.
type Trimmer struct {
	Cause wire.TrashCause
	User  string
}

// Trim is the committed offsets [From, To) that a leader is about to delete. Epoch is the leader epoch of the last one.
type Trim struct {
	ID       metadata.PartitionID
	From, To int64
	Epoch    int32
	Loss     *wire.Loss `json:",omitempty"` // for the entry; the trash sets it
}

// Trash connects replicas with the trash.
type Trash interface {
	// KeepTrims calls done once this node has applied the entries for some trims, or with an error soon after the deadline.
	KeepTrims(by Trimmer, trims []Trim, deadline time.Time, done func(error))
	// NotKept reports that this node lacks records of an entry because of an error.
	NotKept(entry string, err error)
}

// expiryTimeout is how long a pass of retention waits for the controller and the followers. The next one tries again.
const expiryTimeout = 2 * time.Second

// trashing carries out the replicas' part.
type trashing struct {
	manager *Manager
	trash   Trash

	mu       sync.Mutex
	expiring map[*Partition]expiredRecords
	busy     bool // expiring is being worked off
}

// expiredRecords is a deletion by retention that goes to the trash.
type expiredRecords struct {
	before    int64
	cause     wire.TrashCause
	retention storage.Retention // that has found the records expired
}

// UseTrash must be called before the first Apply.
func (m *Manager) UseTrash(t Trash) { m.trashing.trash = t }

// keepFirst returns the deletions that can be carried out now. The others are started again when the trash has their records.
func (t *trashing) keepFirst(all []*Deletion) (ready []*Deletion) {
	var waiting []*Deletion
	var trims []Trim
	for _, d := range all {
		if d.Trimmer == nil {
			ready = append(ready, d)
			continue
		}
		if len(waiting) > 0 && *d.Trimmer != *waiting[0].Trimmer {
			ready = append(ready, t.keepFirst([]*Deletion{d})...)
			continue
		}
		switch trim, code := d.resolve(); {
		case code != kafka.None:
			d.Done(-1, code)
		case trim.From >= trim.To:
			ready = append(ready, d)
		default:
			waiting, trims = append(waiting, d), append(trims, trim)
		}
	}
	if len(waiting) == 0 {
		return ready
	}
	m := t.manager
	t.trash.KeepTrims(*waiting[0].Trimmer, trims, waiting[0].deadline, func(err error) {
		failed := err != nil || m.stopped.Load()
		for _, d := range waiting {
			if d.Trimmer = nil; failed {
				d.Done(-1, kafka.RequestTimedOut)
			}
		}
		if !failed {
			m.logStarts.loop.Do(func() { m.deleteCommitted(waiting) })
		}
	})
	return ready
}

// resolve checks a deletion, and returns what it deletes.
func (d *Deletion) resolve() (Trim, kafka.ErrorCode) {
	p := d.Partition
	p.mu.Lock()
	defer p.mu.Unlock()
	if code := d.check(); code != kafka.None {
		return Trim{}, code
	}
	return Trim{ID: p.ID(), From: p.LogStart(), To: d.Offset, Epoch: p.log.Load().EpochAt(d.Offset - 1)}, kafka.None
}

// ExpireIntoTrash deletes the expired records before an offset, and lets the trash keep them. It does not wait.
func (m *Manager) ExpireIntoTrash(p *Partition, before int64, cause wire.TrashCause) {
	t := &m.trashing
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.expiring == nil {
		t.expiring = map[*Partition]expiredRecords{}
	}
	t.expiring[p] = expiredRecords{before, cause, p.settings.Load().Storage.Retention()}
	if !t.busy {
		t.busy = true
		m.logStarts.loop.Do(t.expire)
	}
}

// expire deletes what has been queued since its last run, in one request to the controller.
func (t *trashing) expire() {
	t.mu.Lock()
	expiring := t.expiring
	t.expiring, t.busy = nil, len(expiring) > 0
	t.mu.Unlock()
	m, left := t.manager, len(expiring)
	var all []*Deletion
	for _, p := range slices.SortedFunc(maps.Keys(expiring), (*Partition).compare) {
		e, options := expiring[p], &p.settings.Load().Storage
		d := &Deletion{Partition: p, Offset: e.before, ByLink: true, Trimmer: &Trimmer{Cause: e.cause}}
		d.Done = func(int64, kafka.ErrorCode) { // after an error, the next pass tries again
			m.logStarts.loop.Do(func() {
				if left--; left == 0 {
					t.expire()
				}
			})
		}
		isLengthened := e.cause == wire.RetentionShortened && options.Earlier == nil
		if isLengthened || options.Retention() != e.retention {
			d.Done(-1, kafka.None)
			continue
		}
		if e.cause == wire.ExpiredOnArrival {
			m.logger.Info("moving records that expired on arrival to the trash", "partition", p.TopicPartition.String(), "before", e.before)
		}
		all = append(all, d)
	}
	m.DeleteRecords(all, expiryTimeout)
}

// keepTrimmed keeps the records of the entries for trims that a delta has changed, or of all of them.
func (t *trashing) keepTrimmed(delta *metadata.Delta, all bool) {
	image := delta.Image()
	var entries []*metadata.TrashEntry
	for _, r := range delta.ConfigsChanged() {
		if r.Type == metadata.TrashResource && image.TrashEntry(r.Name) != nil {
			entries = append(entries, image.TrashEntry(r.Name))
		}
	}
	if all {
		entries = image.TrashEntries()
	}
	for _, e := range entries {
		var wanted []storage.Keeping
		for n, part := range e.Partitions {
			log := usableLog(t.manager.TopicByID(e.TopicID).Partition(int32(n)))
			// Two logs with the same epoch at an offset agree up to there, whatever this replica knows of the high watermark.
			if log != nil && log.LogStart() < part.To && part.To <= log.End() && log.EpochAt(part.To-1) == part.Epoch {
				wanted = append(wanted, storage.Keeping{Log: log, Span: storage.Span{From: part.From, To: part.To}})
			}
		}
		t.keep(e, wanted)
	}
}

func usableLog(p *Partition) *storage.Log {
	if p == nil || p.Log() == nil || p.Log().Offline() {
		return nil
	}
	return p.Log()
}

// keepDeleted keeps logs of a deleted topic, if it is in the trash. Nothing may write to them any more.
func (t *trashing) keepDeleted(topic kafka.TopicID, logs ...*storage.Log) {
	e := t.manager.Image().TrashedTopic(topic)
	if e == nil {
		return
	}
	var wanted []storage.Keeping
	for _, log := range logs {
		if log != nil && !log.Offline() {
			wanted = append(wanted, storage.Keeping{Log: log, Span: storage.Span{From: log.LogStart(), To: log.End()}})
		}
	}
	t.keep(e, wanted)
}

// keepUnopened is keepDeleted for a log whose topic was deleted while the node was down, and deletes it.
func (t *trashing) keepUnopened(d *storage.Directory, f storage.StoredPartition) error {
	options := storage.DefaultOptions()
	options.FileDeleteDelayMs = 0
	log, _, err := d.OpenLog(f.TopicPartition, f.TopicID, options) // its latest records may be only in the journal
	if errors.Is(err, storage.ErrRecoveryStopped) {
		return err // the next start keeps it
	}
	if err != nil {
		t.report(t.manager.Image().TrashedTopic(f.TopicID), err)
		return cmp.Or(d.RemoveStray(f.TopicPartition), err)
	}
	t.keepDeleted(f.TopicID, log)
	return d.DeleteLog(log)
}

func (t *trashing) keep(e *metadata.TrashEntry, wanted []storage.Keeping) {
	if err := t.manager.directories.Trash().Keep(e.ID, wanted); err != nil {
		t.report(e, err)
	}
}

func (t *trashing) report(e *metadata.TrashEntry, err error) {
	t.manager.logger.Warn("cannot keep records for the trash", "topic", e.Topic, "entry", e.ID, "error", err)
	t.trash.NotKept(e.ID, err)
}
