package debezium

import "github.com/gregorhq/gregor/connect"

// Template makes records for a table without reading it.
type Template struct {
	// Row is a record with the operation "r", whose values are all zero or null.
	Row connect.Record

	changes *Changes
	table   *Table
	origin  *connect.Struct
}

// Template returns the template for a table with a key. origin is the "source" field of its records.
func (c *Changes) Template(t *Table, origin *connect.Struct) *Template {
	row, key := Zero(t.Row).(*connect.Struct), Zero(t.key)
	return &Template{Row: c.record(t, "r", key, nil, row, origin).Record, changes: c, table: t, origin: origin}
}

// Deletion returns the records that delete the row with a key, which is masked already. Of that row, they have only the key.
// They do not move the position in the log.
func (t *Template) Deletion(key *connect.Struct) []connect.SourceRecord {
	before := Zero(t.table.Row).(*connect.Struct)
	for i, column := range t.table.columns {
		before.Values[column] = key.Values[i]
	}
	records := t.changes.deletion(t.table, key, before, t.origin)
	for i := range records {
		records[i].Source = nil
	}
	return records
}
