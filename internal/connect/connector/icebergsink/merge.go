package icebergsink

// A compaction by another engine has to fail if a row of its files is deleted meanwhile, so in a busy table it never succeeds. The
// sink knows where its merge has put each row. It rewrites files in the background, and commits the result between its other
// commits, together with deletes for the rows that have gone since. Only another rewrite of the same files makes it give up.
//
// The old files stay until the snapshots that name them have expired.

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

const (
	// maxMerges is how many tables of a task are merged at a time.
	maxMerges = 2
	// mergePause follows a merge that has failed.
	mergePause = 5 * time.Minute
)

var errOvertaken = errors.New("another writer has removed files of the merge")

// merge rewrites some files. Its goroutine owns it until done is closed.
type merge struct {
	groups   [][]*candidate
	deletes  []*deleteFile // of data files that are in no group
	contents contents      // only for what never changes
	files    fileSet

	outputs    [][]iceberg.File // by group, in the order of their rows
	newDeletes []iceberg.File
	targets    []string // the data files of newDeletes
	err        error
	done       chan struct{}
}

// tendMerges commits the merges that are done, and begins others. It returns the tables that it has used.
func (s *sink) tendMerges(ctx context.Context, tables []*table) (used []*table) {
	running := 0
	for _, t := range tables {
		if t.merge != nil && t.merge.isDone() {
			t.do(ctx, t.finishMerge)
			used = append(used, t)
		}
		if t.merge != nil {
			running++
		}
	}
	slices.SortFunc(tables, func(a, b *table) int { return a.mergeDue.Compare(b.mergeDue) })
	for _, t := range tables {
		hasNews := t.ledger.Commit > 0 && t.surveyed != currentID(t.loaded) && !time.Now().Before(t.mergeDue)
		if hasNews && t.merge == nil && running < maxMerges && len(used) < maxTransfers {
			t.do(ctx, t.beginMerge)
			used = append(used, t)
			if t.merge != nil {
				running++
			}
		}
	}
	return used
}

func (t *table) beginMerge() error {
	t.mergeDue = time.Now()
	if err := t.advanceContents(); err != nil {
		return t.afterMerge(err)
	}
	if err := t.countKeyless(); err != nil { // an idle table makes no commit that would
		return t.afterMerge(err)
	}
	m := &merge{contents: t.contents, files: fileSet{ctx: t.ctx, charge: t.sink.pool.Add, layout: t.layout()}, done: make(chan struct{})}
	t.unmerged = m.choose(t.loaded.Current.Sequence)
	if t.unmerged == 0 || !t.sink.maintains() {
		t.surveyed = currentID(t.loaded)
		return t.afterMerge(nil)
	}
	for _, f := range slices.Concat(m.groups...) {
		f.deleted = t.contents.data[f.Path].deleted.clone()
	}
	t.merge = m
	go func() {
		defer close(m.done)
		defer m.files.abort()
		m.err = host.Guard(m.run)
	}()
	return nil
}

// choose takes the files for one merge, and returns how many are due in all.
func (m *merge) choose(sequence int64) int {
	groups := m.contents.mergeable(m.files.fileSize, sequence)
	deletes := m.contents.sharedDeletes()
	if len(deletes) == 0 {
		m.groups = firstMerge(groups, m.files.fileSize)
		deletes = m.contents.mergeableDeletes(m.inputs())
	}
	m.deletes = deletes[:min(len(deletes), maxMergedDeletes)]
	return len(slices.Concat(groups...)) + len(deletes)
}

// inputs returns the paths of the files that the merge replaces.
func (m *merge) inputs() map[string]bool {
	paths := map[string]bool{}
	for _, f := range slices.Concat(m.groups...) {
		paths[f.Path] = true
	}
	for _, d := range m.deletes {
		paths[d.Path] = true
	}
	return paths
}

func (m *merge) written() []iceberg.File { return append(slices.Concat(m.outputs...), m.newDeletes...) }

func (m *merge) isDone() bool {
	select {
	case <-m.done:
		return true
	default:
		return false
	}
}

func (m *merge) run() error {
	for _, group := range m.groups {
		written, err := m.rewriteData(slices.DeleteFunc(slices.Clone(group), func(f *candidate) bool { return f.needed == 0 }))
		m.outputs = append(m.outputs, written)
		if err != nil {
			return err
		}
	}
	return m.rewriteDeletes()
}

func (m *merge) rewriteData(group []*candidate) ([]iceberg.File, error) {
	out := &m.files
	out.closed = nil
	for _, f := range group {
		err := scanFile(out.ctx, out.table, f.File, out.schema, func(position int64, row rows.Row) error {
			if f.deleted.has(position) {
				return out.ctx.Err()
			}
			return out.write(f.Partition, row)
		})
		if err != nil {
			return out.closed, err
		}
	}
	err := out.closeAll()
	return out.closed, err
}

func (t *table) finishMerge() error {
	m, next, wasOffered := t.merge, t.ledger, false
	t.merge, next.Snapshot = nil, iceberg.NewSnapshotID()
	err := m.err
	if err == nil {
		err = t.store(&next, func() (iceberg.Change, error) {
			change, err := t.planMerge(m)
			wasOffered = wasOffered || err == nil
			return change, err
		})
	}
	if err != nil {
		if !wasOffered {
			m.discard()
		}
		return t.afterMerge(err)
	}
	if t.index.isComplete {
		if err := t.advanceIndex(); err != nil {
			return err
		}
	}
	return t.afterMerge(t.advanceContents())
}

// discard deletes the outputs, which no commit may have named. If that fails, they only take space.
func (m *merge) discard() {
	for _, f := range m.written() {
		_ = m.files.table.Storage.Delete(m.files.ctx, f.Path)
	}
}

// afterMerge turns an error into a warning, unless it concerns new rows too.
func (t *table) afterMerge(err error) error {
	if errors.Is(err, fs.ErrNotExist) && !t.hasMissedFile { // another engine may have replaced and expired it, so look once more
		t.hasMissedFile = true
		return t.refresh()
	}
	t.hasMissedFile = false
	switch {
	case errors.Is(err, host.ErrTableChanged) || t.ctx.Err() != nil:
		return err
	case errors.Is(err, errOvertaken):
		err = nil
	case err != nil:
		t.mergeDue = time.Now().Add(mergePause)
	}
	t.mergeError = err
	t.publish()
	return nil
}

// planMerge returns the commit of a merge for the loaded table.
func (t *table) planMerge(m *merge) (iceberg.Change, error) {
	change, now := iceberg.Change{Operation: "replace"}, &t.contents
	if err := t.advanceContents(); err != nil {
		return change, err
	}
	removed := m.inputs()
	needed := slices.AppendSeq(slices.Clone(m.targets), maps.Keys(removed))
	isGone := func(path string) bool { return now.data[path] == nil && now.deletes[path] == nil }
	if slices.ContainsFunc(needed, isGone) || now.revivals != m.contents.revivals {
		return change, errOvertaken
	}
	for _, f := range slices.Concat(m.groups...) {
		change.Removed = append(change.Removed, *f.File)
	}
	for path, d := range now.deletes {
		if removed[path] || !now.isNeededWithout(d, removed) {
			change.Removed = append(change.Removed, d.File)
		}
	}
	carried := positions{}
	for i, group := range m.groups {
		now.carryDeletes(group, m.outputs[i], carried)
	}
	deletes, err := writeDeletes(&m.files, carried)
	change.Added = append(deletes, m.written()...)
	return change, err
}

// carryDeletes adds the new positions of the rows that were deleted while their group was rewritten.
func (c *contents) carryDeletes(group []*candidate, outputs []iceberg.File, carried positions) {
	var position int64 // in outputs[0]
	for _, f := range group {
		deletedNow := &c.data[f.Path].deleted
		for row := range f.Rows {
			if f.deleted.has(row) {
				continue
			}
			if position == outputs[0].Rows {
				outputs, position = outputs[1:], 0
			}
			if deletedNow.has(row) {
				carried.add(&outputs[0], position)
			}
			position++
		}
	}
}
