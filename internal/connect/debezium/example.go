package debezium

import (
	"context"

	"github.com/gregorhq/gregor/connect"
)

// Example is a record like those of a table, which need not have any row.
type Example struct {
	connect.SourceRecord
	IsKeyUnique bool // an Index has the columns of its key
}

// Describer returns the Example of the captured table that choose picks by its index, or nil if that returns -1. It changes nothing
// in the database, so the connector need not have run yet.
type Describer func(ctx context.Context, config connect.Config, choose func(tables []string) int) (*Example, error)

// Describers has one for each class of a Database. Only init functions may change it.
var Describers = map[string]Describer{}

// NoPositions is the argument of connect.Plugin.Source for a connector that has never run.
func NoPositions(map[string]any) map[string]any { return nil }

// Example returns a record without nulls, since in plain JSON a null has no type.
func (c *Changes) Example(t *Table, origin *connect.Struct) *Example {
	row := connect.NewStruct(t.Row)
	for i, f := range t.Row.Fields {
		row.Values[i] = Zero(f.Schema)
	}
	return &Example{SourceRecord: c.record(t, "r", t.Key(row), nil, row, origin)}
}
