package tables

// After RENAME COLUMN, a source writes every row again under the new name. A continuous query that uses the old one would replace all
// its results with NULL. The header with the types shows the rename: a column that the query does not know has taken the other's place.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// CheckRenames returns a *Misfit if the row that was decoded last has another name for a column in use.
func (d *Decoder) CheckRenames() error {
	if !d.table.hasTypes || !d.table.IsEnvelope {
		return nil
	}
	row := d.typing.rowOf(d.table)
	if row == nil || row == d.typing.unrenamed {
		return nil
	}
	for _, used := range d.field.children {
		if other := d.table.inPlaceOf(used.name, row); other != "" {
			return &Misfit{
				Problem: fmt.Sprintf("the record has the column %s in the place of %s", value.QuoteName(other), value.QuoteName(used.name)),
				Remedy:  "create the query again with today's name; if only older records have the other one, declare both",
			}
		}
	}
	d.typing.unrenamed = row
	return nil
}

// inPlaceOf returns the unknown field that a row has instead of a column, or "".
func (t *Table) inPlaceOf(column string, row *connect.Schema) string {
	indexOf := func(name string) int {
		return slices.IndexFunc(row.Fields, func(f connect.Field) bool { return strings.EqualFold(f.Name, name) })
	}
	if indexOf(column) >= 0 {
		return ""
	}
	place := 0
	for _, c := range t.Columns {
		if c.Name == column {
			break
		}
		place = max(place, indexOf(c.Name)+1)
	}
	if place == len(row.Fields) {
		return ""
	}
	name := row.Fields[place].Name
	if slices.ContainsFunc(t.Columns, func(c Column) bool { return strings.EqualFold(c.Name, name) }) {
		return ""
	}
	return name
}
