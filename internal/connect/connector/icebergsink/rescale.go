package icebergsink

// Databases give a decimal more places without a word, but an Iceberg column cannot change its scale. So a copy of a table retires
// the column under another name, and gets a new one. The older rows then lack its values, just as they lack a default.

import (
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

func retiredName(name string, id int) string { return fmt.Sprint(name, "_old_", id) }

func hasPredecessor(schema *rows.Schema, column int) bool {
	return slices.ContainsFunc(schema.Columns, func(c rows.Column) bool {
		return c.Type.Kind == rows.Decimal && c.Name == retiredName(schema.Columns[column].Name, c.ID)
	})
}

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
	return t.alter(func() error { return t.setSchema(func() *rows.Schema { return t.rescaled(fields) }) })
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
		t.source.note(event, value.Schema.Fields, t.schema)
		t.noted[*event.Partition] = schemaPair{value.Schema, t.schema}
	}
	return row, err
}
