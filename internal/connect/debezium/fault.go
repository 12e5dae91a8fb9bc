package debezium

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// ColumnError says why a record cannot carry the value of a column.
type ColumnError struct {
	Column int // the index in Table.Row
	Err    error
}

// Refuse returns the record for a change that has a value which the connector cannot convert. The record's Err names the
// table, the row and the column. row is what the connector could convert of the row that has the value.
func (c *Changes) Refuse(t *Table, op string, row, origin *connect.Struct, fault *ColumnError) connect.SourceRecord {
	reason := fault.Err
	if slices.ContainsFunc(t.rewrites, func(r rewrite) bool { return r.hides && r.column == fault.Column }) {
		reason = errors.New("the masked value cannot be converted; add the column to column.text.list or column.exclude.list") // fault.Err may quote the value
	}
	c.rewrite(t, row, nil)
	r := c.record(t, op, nil, nil, nil, origin)
	r.Err = fmt.Errorf("column %s of %s, %s: %w", t.Row.Fields[fault.Column].Name, t.name, t.describe(row), reason)
	return r
}

// RefuseOld is like Refuse for a value of the row before a change, and leaves that row unchanged. If the row's key is
// known, usable is true, and the records for the change should follow without the value. Otherwise, a task that tolerates
// errors would also skip the update that corrects the value, or the deletion of its row.
func (c *Changes) RefuseOld(t *Table, op string, before, origin *connect.Struct, fault *ColumnError) (refusal connect.SourceRecord, usable bool) {
	row := &connect.Struct{Schema: before.Schema, Values: slices.Clone(before.Values)}
	refusal = c.Refuse(t, op, row, origin, fault)
	refusal.Err = fmt.Errorf("the old value of %w", refusal.Err)
	return refusal, t.key != nil && !slices.ContainsFunc(t.columns, func(column int) bool { return before.Values[column] == nil })
}

// describe names a row, which must be masked, by its key or else by its first columns.
func (t *Table) describe(row *connect.Struct) string {
	columns := t.columns
	if t.key == nil {
		columns = []int{0, 1, 2}[:min(3, len(row.Values))]
	}
	var parts []string
	for _, column := range columns {
		f, value := t.Row.Fields[column], row.Values[column]
		text, ok := Text(f.Schema, value)
		switch b, isBytes := value.([]byte); {
		case value == nil:
			text = "?"
		case isBytes && !ok:
			text = fmt.Sprintf("0x%x", b)
		case !ok:
			text = fmt.Sprint(value)
		}
		parts = append(parts, fmt.Sprintf("%s=%.100s", f.Name, text))
	}
	return "in the row with " + strings.Join(parts, ", ")
}
