package iceberg

// Each commit adds a manifest, and writes a list of all of them. Without merging, the list would grow with the table's age. Merging
// all into one would rewrite every entry again and again. So manifests form tiers by their number of files, and eight of one
// tier become one of the next. An entry is rewritten a few times in all, until its manifest is large enough to stay.

import (
	"cmp"
	"context"
	"fmt"
	"math/bits"
	"slices"
	"time"
)

const (
	tierBits          = 3
	tierWidth         = 1 << tierBits
	fullManifestBytes = 1 << 20
	// These limit one merge, in a table to which another engine has added many manifests.
	maxMergedManifests, maxMergedBytes = 100, tierWidth * fullManifestBytes
)

// Change describes a new snapshot of main.
type Change struct {
	Snapshot   int64  // from NewSnapshotID
	Operation  string // append (the default), overwrite, delete or replace
	Added      []File
	Removed    []File            // only their paths count, and each must be live
	Properties map[string]string // to set in the table
	Summary    map[string]string // to add to the snapshot's counts
	Now        time.Time
}

// Commit adds a snapshot, if the table and its main branch are still as in t. After ErrConflict, the snapshot may or may not
// be in the table: the caller loads the table, and can try again with the same id if it is not. A failed commit deletes nothing.
func (t *Table) Commit(ctx context.Context, change Change) (*Table, error) {
	if err := t.checkWritable(); err != nil {
		return nil, err
	}
	if t.Snapshot(change.Snapshot) != nil {
		return nil, fmt.Errorf("table %s already has the snapshot %d", t.Name, change.Snapshot)
	}
	snapshot, err := t.writeSnapshot(ctx, change)
	if err != nil {
		return nil, t.orConflict(ctx, err)
	}
	return t.apply(ctx, update{time: snapshot.Time.UnixMilli(), snapshot: snapshot, properties: change.Properties})
}

// draft is a snapshot whose manifests are being written.
type draft struct {
	snapshotJSON
	table   *Table
	list    []manifest // newest first
	removed []File
}

func (t *Table) writeSnapshot(ctx context.Context, change Change) (_ *Snapshot, err error) {
	d := &draft{table: t, snapshotJSON: snapshotJSON{ID: cmp.Or(change.Snapshot, NewSnapshotID()),
		Sequence: t.metadata.lastSequence + 1, Time: t.timeOfChange(change.Now), Schema: t.schema.id}}
	d.ManifestList = fmt.Sprintf("%ssnap-%d-%s.avro", t.folder("metadata"), d.ID, newUUID())
	if t.Current != nil {
		d.Parent = t.Current.ID
	}
	// The list is not cached, so that a commit fails if the store has lost the table's files.
	if d.list, err = t.manifests(ctx, t.Current); err != nil {
		return nil, err
	}
	d.list = slices.DeleteFunc(d.list, func(m manifest) bool { return m.liveFiles() == 0 })
	if err := d.remove(ctx, change.Removed); err != nil {
		return nil, err
	}
	if err := d.merge(ctx); err != nil {
		return nil, err
	}
	if err := d.add(ctx, change.Added); err != nil {
		return nil, err
	}
	if d.Summary, err = t.summarize(ctx, change, d.removed); err != nil {
		return nil, err
	}
	return d.snapshot(toJSON(d.snapshotJSON)), t.writeList(ctx, &d.snapshotJSON, d.list)
}

func (d *draft) add(ctx context.Context, files []File) error {
	byKind := map[manifestKind][]File{}
	for _, f := range files {
		kind := manifestKind{f.Partition.Spec, f.Content != Data}
		byKind[kind] = append(byKind[kind], f)
	}
	for kind, files := range byKind {
		w, err := d.table.newManifest(kind, &d.snapshotJSON)
		if err != nil {
			return err
		}
		for _, f := range files {
			if err := w.addFile(f); err != nil {
				return err
			}
		}
		written, err := w.close(ctx)
		if err != nil {
			return err
		}
		d.list = slices.Insert(d.list, 0, written)
	}
	return nil
}

// remove rewrites the manifests that list the files.
func (d *draft) remove(ctx context.Context, files []File) error {
	if len(files) == 0 {
		return nil
	}
	live, err := d.table.filesOf(ctx, d.list)
	if err != nil {
		return err
	}
	paths, found := map[string]bool{}, map[string]bool{}
	for _, f := range files {
		paths[f.Path] = true
	}
	affected := map[manifestKind][]manifest{}
	for i, m := range d.list {
		before := len(d.removed)
		for _, f := range live[i] {
			if paths[f.Path] {
				found[f.Path] = true
				d.removed = append(d.removed, f)
			}
		}
		if len(d.removed) > before {
			affected[m.kind()] = append(affected[m.kind()], m)
		}
	}
	if i := slices.IndexFunc(files, func(f File) bool { return !found[f.Path] }); i >= 0 {
		return fmt.Errorf("cannot remove %s, which is not in table %s", files[i].Path, d.table.Name)
	}
	for _, rest := range affected {
		for len(rest) > 0 {
			group := firstMerge(rest)
			if err := d.rewrite(ctx, group, paths); err != nil {
				return err
			}
			rest = rest[len(group):]
		}
	}
	return nil
}

// merge merges the manifests of each tier that is full.
func (d *draft) merge(ctx context.Context) error {
	if !d.table.flag("commit.manifest-merge.enabled", true) {
		return nil
	}
	type tier struct {
		manifestKind
		level int
	}
	tiers := map[tier][]manifest{}
	for _, m := range d.list {
		isNew := m.number(manifestSnapshot) == d.ID // a merge would drop its deleted entries
		if !isNew && m.number(manifestLength) < fullManifestBytes {
			key := tier{m.kind(), (bits.Len64(uint64(m.liveFiles())) - 1) / tierBits}
			tiers[key] = append(tiers[key], m)
		}
	}
	for key, members := range tiers {
		if len(members) < tierWidth || key.spec != d.table.metadata.specID { // those of old specs do not multiply
			continue
		}
		if err := d.rewrite(ctx, firstMerge(members), nil); err != nil {
			return err
		}
	}
	return nil
}

// firstMerge returns as many of the first manifests as one merge takes, and at least one.
func firstMerge(list []manifest) []manifest {
	var size int64
	for i, m := range list {
		size += m.number(manifestLength)
		if i > 0 && size > maxMergedBytes || i == maxMergedManifests {
			return list[:i]
		}
	}
	return list
}

// rewrite replaces manifests of one kind by a single one, in which the removed paths are deleted.
func (d *draft) rewrite(ctx context.Context, group []manifest, removed map[string]bool) error {
	w, err := d.table.newManifest(group[0].kind(), &d.snapshotJSON)
	if err != nil {
		return err
	}
	replaced := map[string]bool{}
	for _, m := range group {
		replaced[m.path()] = true
		err := d.table.liveEntries(ctx, m, func(entry record) error {
			if removed[entry.child(entryFile).text(filePath)] {
				return w.add(entry, statusDeleted)
			}
			return w.add(entry, statusExisting)
		})
		if err != nil {
			return err
		}
	}
	written, err := w.close(ctx)
	if err != nil {
		return err
	}
	isReplaced := func(m manifest) bool { return replaced[m.path()] }
	d.list[slices.IndexFunc(d.list, isReplaced)] = written
	d.list = slices.DeleteFunc(d.list, isReplaced)
	return nil
}
