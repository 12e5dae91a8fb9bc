// Package rows maps records to typed rows, and writes and reads rows as Parquet files. Its types are those of Apache
// Iceberg's version 2. The Iceberg sink, the S3 sink and the exports of `gregor consume` share it.
package rows

import (
	"slices"

	"github.com/parquet-go/parquet-go"
)

// The columns that a Mapper adds to the fields of a record's value.
const (
	PartitionColumn = "_kafka_partition" // Iceberg reserves _partition
	OffsetColumn    = "_offset"
	TimestampColumn = "_timestamp"
	KeyColumn       = "_key"
	TopicColumn     = "_topic" // only with Options.Topic
	// RestColumn holds a JSON object of the fields that fit no column.
	RestColumn = "_rest"
	// ValueColumn holds a value that has no fields, such as a string.
	ValueColumn = "_value"
)

// Row holds the values of a schema's leaf columns in their order, with Parquet's levels and Iceberg's physical types.
type Row = parquet.Row

// Column is a field of a table or a struct, the element of a list, or the key or value of a map.
type Column struct {
	ID       int // 0 until the column is numbered
	Name     string
	Required bool
	Doc      string
	Type     Type
}

// Schema lists the columns of a table. It must not be changed once it is in use.
type Schema struct {
	Columns []Column
}

// Index returns the position of the top-level column with that name, or -1.
func (s *Schema) Index(name string) int {
	return slices.IndexFunc(s.Columns, func(c Column) bool { return c.Name == name })
}

// Leaves returns the range of Parquet's leaf columns that hold the field with that id, at any depth. The count is 0 if
// there is no such field.
func (s *Schema) Leaves(id int) (first, count int) {
	return findLeaves(s.Columns, id, 0)
}

func findLeaves(columns []Column, id, next int) (first, count int) {
	for _, c := range columns {
		if c.ID == id {
			return next, c.Type.leafCount()
		}
		if first, count = findLeaves(c.Type.Fields, id, next); count > 0 {
			return first, count
		}
		next += c.Type.leafCount()
	}
	return 0, 0
}

// Numbered returns a copy in which the columns without an id have those after lastID, and the last id that is then in use.
func (s *Schema) Numbered(lastID int) (*Schema, int) {
	columns := numbered(s.Columns, &lastID)
	return &Schema{Columns: columns}, lastID
}

func numbered(columns []Column, lastID *int) []Column {
	columns = slices.Clone(columns)
	for i := range columns {
		if columns[i].ID == 0 {
			*lastID++
			columns[i].ID = *lastID
		}
	}
	for i := range columns {
		columns[i].Type.Fields = numbered(columns[i].Type.Fields, lastID)
	}
	return columns
}
