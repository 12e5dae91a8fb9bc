package verify

import (
	"context"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/incremental"
)

// repair is what a round has to write. Its sets err on the safe side: a row that is sent again does no harm, and the next
// round finds a key that this one did not delete.
type repair struct {
	wanted  *keySet // the rows to send again; nil if there are none
	touched *keySet // the keys that have changed since the end of the history; only the stream uses it
	doomed  sorter  // by the key in the topic: the source's key for each deletion
}

func (p *repair) resend(source uint64) {
	if p.wanted == nil {
		p.wanted = new(keySet)
	}
	p.wanted.add(source)
}

func (p *repair) hasDoomed() bool { return len(p.doomed.entries)+len(p.doomed.runs) > 0 }

// watch returns the function that notes the keys of a table's changes.
func (p *repair) watch(table *debezium.Template) func([]connect.SourceRecord) {
	return func(changes []connect.SourceRecord) {
		for i := range changes {
			if changes[i].Topic != table.Row.Topic {
				continue
			}
			if p.touched == nil {
				p.touched = new(keySet)
			}
			p.touched.add(sourceHash(changes[i].Key))
		}
	}
}

// doom plans the deletion of keys that only a copy has. The source's keys are guessed from their texts. A guess counts only
// if its deletion would hit exactly the key in the copy.
func (r *round) doom(ctx context.Context, c *compared, extra []key) (err error) {
	left := slices.Clone(extra)
	for _, s := range []spelling{asInRecords, asInDatabases} {
		if left, err = r.doomSpelled(ctx, c, left, s); err != nil {
			return err
		}
	}
	if len(left) > 0 {
		c.note("no record can delete some extra keys, such as " + left[0].String() + ": the key has changed, or deletions do not get there; " +
			"delete the " + c.Kind + ", and repair again")
	}
	return nil
}

// doomSpelled returns the keys for which a spelling has given no deletion.
func (r *round) doomSpelled(ctx context.Context, c *compared, extra []key, s spelling) (left []key, _ error) {
	template := r.shape.Template
	var deletions []connect.Record
	var owners []int // for each deletion, an index into extra
	for i, k := range extra {
		if guess := restoreKey(template.Row.KeySchema, k, s); guess != nil {
			for _, deletion := range template.Deletion(guess) {
				deletions, owners = append(deletions, deletion.Record), append(owners, i)
			}
		}
	}
	records, err := write(r.pipeline, deletions)
	if err != nil {
		return nil, err
	}
	inCopy, err := c.project(ctx, records)
	if err != nil {
		return nil, err
	}
	inTopic, err := r.topic.project(ctx, records)
	if err != nil {
		return nil, err
	}
	planned := make([]bool, len(extra))
	for i, owner := range owners {
		hits := inCopy[i].key == extra[owner] && inCopy[i].cells == nil && inTopic[i].key != ""
		if !hits || planned[owner] {
			continue
		}
		planned[owner] = true
		if err := r.repair.doomed.add(inTopic[i].key, append([]byte{byte(fromCopy)}, keyOf(deletions[i].Key)...)); err != nil {
			return nil, err
		}
	}
	for i, k := range extra {
		if !planned[i] {
			left = append(left, k)
		}
	}
	return left, nil
}

// writeRepair reports whether it has written anything.
func (r *round) writeRepair(ctx context.Context) (bool, error) {
	if r.repair.wanted == nil && !r.repair.hasDoomed() {
		return false, nil
	}
	if err := r.save(ctx); err != nil {
		return false, err
	}
	before := r.Deleted + r.Resent
	if err := r.writeDeletions(ctx); err != nil {
		return false, err
	}
	err := r.writeRows(ctx)
	return r.Deleted+r.Resent > before, err
}

// writeDeletions deletes the doomed keys whose history ends without a row. For a key of the sink, only this check shows that the
// table does not have it in another spelling.
func (r *round) writeDeletions(ctx context.Context) error {
	if !r.repair.hasDoomed() {
		return nil
	}
	var keys []key
	var doomed key
	var want cells
	visit := func(value []byte) {
		if origin(value[0]) == fromCopy {
			doomed = key(value[1:])
		} else {
			want = want.apply(parseEntry(value).cells)
		}
	}
	err := byKey(merge(r.repair.doomed.sorted(), r.topic.expected.sorted()), visit, func(key) error {
		if doomed != "" && want == nil {
			keys = append(keys, doomed)
		}
		doomed, want = "", nil
		if len(keys) < pieceSize {
			return nil
		}
		err := r.delete(ctx, keys)
		keys = keys[:0]
		return err
	})
	if err != nil {
		return err
	}
	return r.delete(ctx, keys)
}

func (r *round) delete(ctx context.Context, keys []key) error {
	template := r.shape.Template
	return r.stream.Do(ctx, func() (records []connect.SourceRecord) {
		for _, k := range keys {
			restored := restoreKey(template.Row.KeySchema, k, asInRecords)
			if restored == nil || keyOf(restored) != k {
				continue
			}
			if touched := r.repair.touched; touched == nil || !touched.has(sourceHash(restored)) {
				records = append(records, template.Deletion(restored)...)
				r.Deleted++
			}
		}
		r.report("repairing, %d keys deleted", r.Deleted)
		return records
	})
}

func (r *round) writeRows(ctx context.Context) error {
	if r.repair.wanted == nil {
		return nil
	}
	read := int64(0)
	err := r.stream.Scan(ctx, r.Table, func(rows incremental.Rows) ([]connect.SourceRecord, error) {
		if err := incremental.FirstRefusal(rows.Current); err != nil {
			return nil, err
		}
		isRight := func(row connect.SourceRecord) bool {
			source := sourceHash(row.Key)
			return !r.repair.wanted.has(source) || r.erased.sources[source]
		}
		wrong := slices.DeleteFunc(rows.Current, isRight)
		read, r.Resent = read+int64(rows.Read), r.Resent+int64(len(wrong))
		r.report("repairing, %s", incremental.RowsOf(read, rows.Chunk.Estimate))
		return wrong, nil
	})
	if err != nil {
		return sourceError{err}
	}
	return nil
}
