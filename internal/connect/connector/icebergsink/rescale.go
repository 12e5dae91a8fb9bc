package icebergsink

// Databases give a decimal more places without a word, but an Iceberg column cannot change its scale. So a copy of a table retires
// the column under another name, and gets a new one. The source need not send the older rows again, since their values have not
// changed. The next commit therefore rewrites the table, and fills the new column. Until then, the ledger has the old name.

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

func retiredName(name string, id int) string { return fmt.Sprint(name, "_old_", id) }

// rescaled returns a schema whose decimals have enough places for some fields, or nil if the current one does.
func (t *table) rescaled(fields []connect.Field) *rows.Schema {
	if t.schema == nil || t.sink.mapping.Frozen {
		return nil
	}
	columns := slices.Clone(t.schema.Columns)
	for _, f := range fields {
		i, needed := t.schema.Index(rows.ColumnName(f.Name)), rows.TypeOf(f.Schema)
		if i < 0 || needed.Kind != rows.Decimal {
			continue
		}
		old := columns[i]
		_, isChosen := t.mapping.Types[old.Name]
		if old.Type.Kind == rows.Decimal && old.Type.Scale < needed.Scale && !old.Required && !isChosen {
			columns[i] = rows.Column{Name: old.Name, Type: needed, Doc: old.Doc}
			old.Name = retiredName(old.Name, old.ID)
			columns = append(columns, old)
		}
	}
	if len(columns) == len(t.schema.Columns) {
		return nil
	}
	return &rows.Schema{Columns: columns}
}

func (t *table) rescale(fields []connect.Field) error {
	if t.rescaled(fields) == nil {
		return nil
	}
	t.due = time.Time{} // readers see nulls until the commit
	return t.alter(func() error { return t.setSchema(func() *rows.Schema { return t.rescaled(fields) }) })
}

// succession is a retired column, and the one that has its name now.
type succession struct{ from, to rows.Column }

// newlyRetired returns the columns that were retired after the last commit.
func (t *table) newlyRetired() (list []succession) {
	for _, c := range t.schema.Columns {
		name, isRetired := strings.CutSuffix(c.Name, retiredName("", c.ID))
		if i := t.schema.Index(name); isRetired && i >= 0 && c.Type.Kind == rows.Decimal && t.ledger.Columns[c.ID] != c.Name {
			list = append(list, succession{c, t.schema.Columns[i]})
		}
	}
	return list
}

// fillSuccessors copies a row's values from the newly retired columns. The source cannot have kept a value that the new type
// does not hold, so a change of that row follows.
func (t *table) fillSuccessors(row rows.Row) {
	for _, s := range t.retired {
		from, _ := cells(row, t.schema, s.from.Name)
		to, _ := cells(row, t.schema, s.to.Name)
		if row[from].IsNull() || !row[to].IsNull() {
			continue
		}
		if value, fits := rows.Rescale(row[from], s.from.Type, s.to.Type); fits {
			row[to] = value.Level(0, 1, row[to].Column())
		}
	}
}

// planRescale is planChanges for a commit that rewrites all rows.
func (t *table) planRescale(replaced map[*dataFile][]oldRow, isFirst bool) (*iceberg.Change, error) {
	if !isFirst {
		return nil, fmt.Errorf("%w while the sink filled a new column", host.ErrTableChanged)
	}
	t.showProgress("filling a column that has got more decimal places")
	defer t.showProgress("")
	for _, f := range t.contents.data {
		gone := f.deleted.clone()
		for _, old := range replaced[f] {
			gone.add(old.position)
		}
		err := scanFile(t.ctx, t.loaded, &f.File, t.schema, func(position int64, row rows.Row) error {
			if gone.has(position) {
				return t.ctx.Err()
			}
			return t.writeChanged(row)
		})
		if err != nil {
			return nil, err
		}
	}
	err := t.writeChanges(replaced)
	return &iceberg.Change{Operation: "overwrite", Added: t.files.closed, Removed: t.contents.files()}, err
}

// schemaPair is the schema of a record's row, and that of the table at the time.
type schemaPair struct {
	record *connect.Schema
	table  *rows.Schema
}

// mapChange maps the plain row of a record. If that is a change event, it follows the migrations of the source's table.
func (t *table) mapChange(event, plain *connect.Record) (rows.Row, error) {
	if !debezium.IsEvent(event.Value) { // upserts reject events without types, so those have left no columns
		var err error
		if plain, err = t.asInferred(plain); err != nil {
			return nil, err
		}
	}
	value, hasSchema := plain.Value.(*connect.Struct)
	isNews := hasSchema && t.noted[*event.Partition] != schemaPair{value.Schema, t.schema}
	if !isNews || sourceTable(event.Value) == "" {
		return t.mapFirst([]*connect.Record{plain})
	}
	if err := t.rescale(value.Schema.Fields); err != nil {
		return nil, err
	}
	row, err := t.mapFirst([]*connect.Record{plain})
	if err == nil {
		t.source.Table = sourceTable(event.Value)
		t.noted[*event.Partition] = schemaPair{value.Schema, t.schema}
	}
	return row, err
}
