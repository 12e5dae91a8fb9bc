package icebergsink

// A sink that commits its rows first and its offsets second repeats rows after a crash between the two. So the position is a
// property of the table, the ledger, and changes in the same commit as the rows. A snapshot's summary would not do, because other
// engines expire snapshots.
//
// A catalog cannot make a commit depend on a property, only on the current snapshot. Every new position therefore comes with a
// snapshot, even without rows. Of two tasks that start from the same position, one then fails, whichever of them is stale.
//
// A failure proves nothing: the answer may be lost, and a repeated request conflicts with itself. So the sink loads the table
// again, and reads the ledger. If that names the new snapshot, the commit is done. If it is unchanged, the sink tries again on top
// of what another engine may have done. Otherwise, another task has these records, and the worker starts from that one's position.
// No file is deleted on this path, because a request that names it may still be on its way.

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

const minPause, maxPause = 10 * time.Millisecond, 10 * time.Second

func (t *table) commit(position host.TablePosition) error {
	if t.loaded == nil || t.mode == undecided {
		t.clearChanges()
		t.due, t.hasRecords = time.Now().Add(min(linger, t.interval())), false
		return nil
	}
	if err := t.files.closeAll(); err != nil {
		return err
	}
	lacksOwnColumns := t.schema.Index(rows.KeyColumn) < 0 || t.schema.Index(rows.PartitionColumn) < 0
	if lacksOwnColumns && t.upserts() { // another engine has made the table, and no record has completed it yet
		if err := t.evolve(nil); err != nil {
			return err
		}
	}
	next := t.ledger.next(t.mode, position, t.schema)
	misfits := t.mapper.TakeMisfits()
	next.count(t.tombstones, misfits)
	next.TextNumbers = t.textNumbers()
	t.warnOfMisfits(misfits)
	store := t.commitFiles
	if t.upserts() {
		store = t.commitChanges
	}
	if err := store(&next); err != nil {
		return err
	}
	t.files.closed, t.tombstones, t.hasRecords = nil, 0, false
	t.due = time.Now().Add(t.interval())
	t.expire()
	return t.useSchema()
}

func (t *table) commitFiles(next *ledger) error {
	return t.store(next, func() (iceberg.Change, error) {
		return iceberg.Change{Operation: "append", Added: t.files.closed}, nil
	})
}

// store commits a change with the next ledger. It calls plan for each attempt, after it has loaded the table.
func (t *table) store(next *ledger, plan func() (iceberg.Change, error)) error {
	return t.untilSettled("a commit", func() error {
		loaded, err := t.load() // a new format version or column name would not make the commit conflict
		if err != nil {
			return err
		}
		if stored, _ := readLedger(loaded); stored.Snapshot == next.Snapshot {
			t.ledger, t.doubt = stored, nil
			return t.follow(loaded)
		}
		if err := t.follow(loaded); err != nil {
			return err
		}
		change, err := plan()
		if err != nil {
			return err
		}
		return t.attempt(change, *next)
	})
}

func (t *table) attempt(change iceberg.Change, next ledger) error {
	next.Parent = currentID(t.loaded)
	if parent := t.loaded.Current; parent != nil {
		next.After = parent.Sequence
	}
	change.Snapshot, change.Now = next.Snapshot, t.sink.host.Now()
	next.Rows = leastRows(t.loaded, change)
	if hasMoved := next.Commit > t.ledger.Commit; hasMoved {
		next.Time = change.Now.UTC().Truncate(time.Millisecond)
	}
	change.Properties = map[string]string{ledgerProperty: next.String()}
	change.Summary = map[string]string{commitField: strconv.FormatInt(next.Commit, 10)}
	committed, err := t.loaded.Commit(t.ctx, change)
	if err != nil {
		return err
	}
	t.ledger, t.doubt = next, nil
	return t.follow(committed)
}

// untilSettled repeats a step while it conflicts. If that lasts, the task's status shows it.
func (t *table) untilSettled(what string, step func() error) error {
	contact := host.Contact{Host: t.sink.host}
	defer contact.Answered()
	pauses := backoff.New(minPause, maxPause)
	for {
		err := step()
		if !errors.Is(err, iceberg.ErrConflict) {
			return err
		}
		contact.Lost(fmt.Sprintf("the table %s to accept %s (%v)", t.name, what, err))
		if err := pauses.Wait(t.ctx); err != nil {
			return err
		}
	}
}

// load returns nil if the table has yet to be created.
func (t *table) load() (*iceberg.Table, error) {
	if t.loaded == nil {
		found, err := iceberg.Find(t.ctx, t.sink.catalog, t.name)
		if errors.Is(err, iceberg.ErrNoTable) {
			return nil, nil
		}
		return found, err
	}
	loaded, err := t.sink.catalog.Load(t.ctx, t.loaded.Name)
	if errors.Is(err, iceberg.ErrNoTable) {
		return nil, fmt.Errorf("%w: it no longer exists", host.ErrTableChanged)
	}
	return loaded, err
}

func (t *table) refresh() error {
	loaded, err := t.load()
	if loaded == nil || err != nil {
		return err
	}
	return t.follow(loaded)
}

// follow adopts a later version of the table, unless the sink's position does not hold for it.
func (t *table) follow(loaded *iceberg.Table) error {
	stored, doubt := examine(loaded, t.mode)
	isAccepted := doubt == nil || t.doubt != nil && doubt.Event == t.doubt.Event && doubt.Risk != ""
	switch {
	case t.loaded != nil && loaded.UUID != t.loaded.UUID:
		return fmt.Errorf("%w: it was replaced", host.ErrTableChanged)
	case !isAccepted:
		return fmt.Errorf("%w: %s", host.ErrTableChanged, doubt.Reason)
	case stored.Snapshot != t.ledger.Snapshot:
		return fmt.Errorf("%w: it is at commit %d, and this task at %d", host.ErrTableChanged, stored.Commit, t.ledger.Commit)
	}
	t.adopt(loaded)
	return nil
}

func (t *table) adopt(loaded *iceberg.Table) {
	t.loaded, t.checked = loaded, time.Now()
	t.publish()
}
