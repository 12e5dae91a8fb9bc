package icebergsink

// To replace a row, the sink must name its file and position. The bounds of files do not help with random keys, so a search would
// read the whole table for each commit. An index on the local disk has the answer instead.
//
// An entry says that a key is in some row of some file. Files never change, so that stays true, and the table's contents decide
// whether the row still counts. The index is complete once it has the live rows of each live file. So one function serves the
// sink's own commits, a restart, another engine's compaction and a lost index: it reads the keys of the files that the index's
// note does not list. It only ever sees committed files.
//
// That relies on deleted rows staying deleted. So the note also names the newest snapshot that has shaped an entry, and the index
// starts over unless the table descends from it.

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// indexBatch is how many entries are sorted and stored together.
const indexBatch = 1 << 17

// noPartition marks a row that another engine has inserted.
const noPartition = -1

// tableIndex is a table's part of the task's index.
type tableIndex struct {
	*keyindex.Table
	note       *indexNote // nil until it has been read
	revivals   int        // as in contents
	isComplete bool       // for the note's snapshot
}

type indexNote struct {
	UUID     string
	Snapshot int64
	Files    map[uint64]bool // whose live rows all have their entries
}

// advanceIndex completes the contents and the index for the loaded table.
func (t *table) advanceIndex() error {
	x := &t.index
	if err := t.advanceContents(); err != nil {
		return err
	}
	if x.isComplete && x.note.Snapshot == t.contents.snapshot {
		return nil
	}
	isOwn := x.isComplete && t.isOwnStep(x.note.Snapshot)
	if err := t.renewNote(); err != nil {
		return err
	}
	b := &indexBuilder{table: t, checks: !isOwn}
	var unread []*dataFile
	for id, f := range t.contents.byID {
		if !x.note.Files[id] {
			unread = append(unread, f)
			b.total += f.liveRows()
		}
	}
	defer t.showProgress("")
	b.showProgress()
	if err := inParallel(unread, b.read); err != nil {
		return err
	}
	x.isComplete = true
	return b.flush()
}

// renewNote moves the note to the current snapshot, before any entry does. It clears an index that is of no use.
func (t *table) renewNote() error {
	x := &t.index
	isValid := x.revivals == t.contents.revivals
	if x.note == nil {
		text, err := x.Note(t.ctx)
		if err != nil {
			return err
		}
		x.note = &indexNote{}
		isValid = json.Unmarshal(text, x.note) == nil && x.note.UUID == t.loaded.UUID && t.descendsFrom(x.note.Snapshot)
	}
	maps.DeleteFunc(x.note.Files, func(id uint64, _ bool) bool { return t.contents.byID[id] == nil })
	if !isValid || len(x.note.Files) == 0 {
		if err := x.Clear(t.ctx); err != nil {
			return err
		}
		x.note.Files = map[uint64]bool{}
	}
	x.note.UUID, x.note.Snapshot, x.revivals = t.loaded.UUID, t.contents.snapshot, t.contents.revivals
	return t.storeNote()
}

func (t *table) storeNote() error {
	text, _ := json.Marshal(t.index.note) // it has only plain fields
	return t.index.SetNote(t.ctx, text)
}

func (t *table) descendsFrom(snapshot int64) bool {
	s := t.loaded.Current
	for steps := len(t.loaded.Snapshots); s != nil && steps > 0; steps-- {
		if s.ID == snapshot || s.Parent == snapshot {
			return true
		}
		s = t.loaded.Snapshot(s.Parent)
	}
	return t.isOwnStep(snapshot)
}

// indexBuilder adds the keys of files to the index.
type indexBuilder struct {
	table  *table
	checks bool // for keys with two rows, which only another writer can have caused
	total  int64

	mu       sync.Mutex
	entries  []keyindex.Entry
	finished []uint64 // files whose last entries are among those
	stored   int64
	failure  error
}

func (b *indexBuilder) read(f *dataFile) error {
	t := b.table
	schema, err := columnsOf(t.loaded.Schema, rows.KeyColumn, rows.PartitionColumn)
	if err != nil {
		return err
	}
	entries := make([]keyindex.Entry, 0, min(f.Rows, 1024))
	err = scanFile(t.ctx, t.loaded, &f.File, schema, func(position int64, row rows.Row) error {
		key, partition := row[0], row[1]
		if f.deleted.has(position) || key.IsNull() {
			return nil
		}
		e := keyindex.Entry{Key: keyindex.HashOf(key.ByteArray()), File: f.id, Row: position, Partition: partition.Int32()}
		if partition.IsNull() {
			e.Partition = noPartition
		}
		if entries = append(entries, e); len(entries) < cap(entries) {
			return nil
		}
		full := entries
		entries = entries[:0]
		return b.add(full)
	})
	if err != nil {
		return err
	}
	return b.add(entries, f.id)
}

func (b *indexBuilder) add(entries []keyindex.Entry, finished ...uint64) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.entries = append(b.entries, entries...)
	b.finished = append(b.finished, finished...)
	if b.failure == nil && len(b.entries) >= indexBatch {
		b.failure = b.flush()
		b.showProgress()
	}
	return b.failure
}

func (b *indexBuilder) showProgress() {
	if b.checks {
		b.table.showProgress(fmt.Sprintf("building the index of keys: %d of %d rows", b.stored, b.total))
	}
}

func (b *indexBuilder) flush() error {
	t := b.table
	keyindex.Sort(b.entries)
	if b.checks {
		if err := b.checkUnique(); err != nil {
			return err
		}
	}
	if err := t.index.Put(t.ctx, b.entries); err != nil {
		return err
	}
	for _, id := range b.finished {
		t.index.note.Files[id] = true
	}
	b.stored += int64(len(b.entries))
	b.entries, b.finished = b.entries[:0], nil
	return t.storeNote()
}

func (b *indexBuilder) checkUnique() error {
	t, stored := b.table, slices.Clone(b.entries)
	if err := t.index.Lookup(t.ctx, stored); err != nil {
		return err
	}
	for i, e := range b.entries {
		isTwiceInBatch := i > 0 && b.entries[i-1].Key == e.Key
		if isTwiceInBatch || stored[i] != e && t.contents.holder(stored[i]) != nil {
			reason := "it has several rows with the same _key (find them with GROUP BY _key HAVING count(*) > 1, " +
				"delete all but one, and restart the connector)"
			return t.stop(&host.TableStop{Reason: reason, Event: reason})
		}
	}
	return nil
}

// columnsOf returns some top-level columns of a schema.
func columnsOf(schema *rows.Schema, names ...string) (*rows.Schema, error) {
	some := &rows.Schema{}
	for _, name := range names {
		i := schema.Index(name)
		if i < 0 {
			return nil, fmt.Errorf("upserts need the column %s; set %s=true", name, evolveOption)
		}
		some.Columns = append(some.Columns, schema.Columns[i])
	}
	return some, nil
}
