package icebergsink

// PostgreSQL leaves a large value out of an update that does not change it. A position delete removes the whole row, so the new row
// needs a copy: from the key's earlier change if that is still in memory, and otherwise from the row that it replaces. Those are
// read at the commit, file by file, and go straight into the new file, since they may not fit into memory together.

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"sync"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/internal/connect/rows"
)

const (
	// upsertPageBytes is small, so that reading one value costs little more than that value.
	upsertPageBytes = 16 << 10
	// scanGap is the mean distance in bytes between wanted rows, below which a few large reads beat one for each row.
	scanGap = 32 << 10
)

// inherit gives a change the unsent values that the key's earlier change has.
func (t *table) inherit(next, earlier *change) {
	row, _ := rows.Unpack(nil, next.row)
	old, _ := rows.Unpack(nil, earlier.row)
	var unsent []string
	for _, column := range next.unsent {
		if slices.Contains(earlier.unsent, column) {
			unsent = append(unsent, column)
		} else {
			row = t.copyValue(next, row, column, old, t.schema)
		}
	}
	next.row, next.unsent = t.pack(row), unsent
}

// cells returns where a row has the values of a top-level column. The range is empty if there is no such column.
func cells(row rows.Row, schema *rows.Schema, column string) (from, to int) {
	i := schema.Index(column)
	if i < 0 {
		return 0, 0
	}
	first, count := schema.Leaves(schema.Columns[i].ID)
	leaf := -1
	for at, v := range row {
		if v.RepetitionLevel() == 0 {
			leaf++
		}
		if leaf < first {
			from = at + 1
		}
		if leaf < first+count {
			to = at + 1
		}
	}
	return from, to
}

// copyValue returns a change's row with a column's value from an older row, which has its own choice of columns.
func (t *table) copyValue(c *change, row rows.Row, column string, old rows.Row, oldSchema *rows.Schema) rows.Row {
	if first, end := cells(old, oldSchema, column); first < end && old[first].DefinitionLevel() > 0 {
		from, to := cells(row, t.schema, column)
		return renumber(slices.Replace(row, from, to, old[first:end]...))
	}
	misfit := misfitsOf(old, oldSchema)[column]
	if misfit == nil { // a value that is left out is never null
		t.incomplete.add(c.key)
		return row
	}
	all := misfitsOf(row, t.schema)
	all[column] = misfit
	text, _ := json.Marshal(all) // its parts have just been parsed
	at, _ := cells(row, t.schema, rows.RestColumn)
	row[at] = parquet.ByteArrayValue(text).Level(0, 1, row[at].Column())
	return row
}

// renumber gives each value the index of its leaf in this row, by which a partitioner finds it.
func renumber(row rows.Row) rows.Row {
	leaf := -1
	for i, v := range row {
		if v.RepetitionLevel() == 0 {
			leaf++
		}
		row[i] = v.Level(v.RepetitionLevel(), v.DefinitionLevel(), leaf)
	}
	return row
}

func misfitsOf(row rows.Row, schema *rows.Schema) map[string]json.RawMessage {
	misfits := map[string]json.RawMessage{}
	if at, end := cells(row, schema, rows.RestColumn); at < end && !row[at].IsNull() {
		_ = json.Unmarshal(row[at].ByteArray(), &misfits) // other text holds no misfits
	}
	return misfits
}

// writeIncomplete writes the changes that lack values.
func (t *table) writeIncomplete(replaced map[*dataFile][]oldRow) error {
	wanted := map[*dataFile][]oldRow{}
	for f, list := range replaced {
		for _, old := range list {
			if len(old.change.unsent) > 0 {
				wanted[f] = append(wanted[f], old)
			}
		}
	}
	var writing sync.Mutex
	err := inParallel(slices.Collect(maps.Keys(wanted)), func(f *dataFile) error {
		schema := t.unsentColumns(wanted[f])
		return t.readOldRows(f, schema, wanted[f], func(c *change, old rows.Row) error {
			writing.Lock()
			defer writing.Unlock()
			t.row, _ = rows.Unpack(t.row, c.row)
			for _, column := range c.unsent {
				t.row = t.copyValue(c, t.row, column, old, schema)
			}
			c.unsent = nil
			return t.writeChanged(t.row)
		})
	})
	if err != nil {
		return err
	}
	for _, c := range t.changes.inOrder {
		if len(c.unsent) > 0 {
			t.skipIncomplete(c)
		}
	}
	return nil
}

func (t *table) unsentColumns(list []oldRow) *rows.Schema {
	names := map[string]bool{rows.RestColumn: true}
	for _, old := range list {
		for _, column := range old.change.unsent {
			names[column] = true
		}
	}
	return &rows.Schema{Columns: slices.DeleteFunc(slices.Clone(t.schema.Columns), func(c rows.Column) bool { return !names[c.Name] })}
}

// readOldRows can call each concurrently.
func (t *table) readOldRows(f *dataFile, schema *rows.Schema, list []oldRow, each func(*change, rows.Row) error) error {
	slices.SortFunc(list, func(a, b oldRow) int { return cmp.Compare(a.position, b.position) })
	if isDense := f.Bytes/int64(len(list)) < scanGap; isDense {
		return scanFile(t.ctx, t.loaded, &f.File, schema, func(position int64, row rows.Row) error {
			if len(list) == 0 || list[0].position != position {
				return nil
			}
			c := list[0].change
			list = list[1:]
			return each(c, row)
		})
	}
	parts := slices.Collect(slices.Chunk(list, len(list)/maxTransfers+1))
	return readFile(t.ctx, t.loaded, &f.File, func(file *rows.File) error {
		return inParallel(parts, func(part []oldRow) error {
			wanted := make([]int64, len(part))
			for i, old := range part {
				wanted[i] = old.position
			}
			return file.Pick(schema, wanted, func(row rows.Row) error {
				c := part[0].change
				part = part[1:]
				return each(c, row)
			})
		})
	})
}
