package debezium

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/connect"
)

// Row is the row in a sink's record.
type Row struct {
	Schema *connect.Schema
	Value  any // nil if the row was deleted
	// Missing names the fields that had the placeholder for an unchanged value. Schema and Value lack these fields.
	Missing []string
}

// RowOf returns the new row of a change record, or the value of any other record. It returns an error if a new row lacks
// a value, as it does after a change of its primary key, because the sink then has no earlier value to keep.
func RowOf(r *connect.Record) (Row, error) {
	row := Available(r.ValueSchema, Unwrap(r.Value))
	if change, ok := r.Value.(*connect.Struct); ok && len(row.Missing) > 0 && Unwrap(change) != r.Value && change.Get("op") == "c" {
		return row, Unsent(row.Missing[0], "its primary key changed")
	}
	return row, nil
}

// Available returns a value without the fields that have the DefaultPlaceholder. It does not look at nested fields.
func Available(schema *connect.Schema, value any) Row {
	row := Row{Schema: schema, Value: value}
	switch v := value.(type) {
	case *connect.Struct:
		row.Schema = v.Schema
		if !slices.ContainsFunc(v.Values, Unavailable) {
			break
		}
		rest := &connect.Struct{Schema: &connect.Schema{Type: connect.TypeStruct, Name: v.Schema.Name}}
		for i, f := range v.Schema.Fields {
			if Unavailable(v.Values[i]) {
				row.Missing = append(row.Missing, f.Name)
			} else {
				rest.Schema.Fields, rest.Values = append(rest.Schema.Fields, f), append(rest.Values, v.Values[i])
			}
		}
		row.Schema, row.Value = rest.Schema, rest
	case map[string]any:
		for name, item := range v {
			if Unavailable(item) {
				row.Missing = append(row.Missing, name)
			}
		}
		if len(row.Missing) > 0 {
			slices.Sort(row.Missing)
			rest := maps.Clone(v)
			maps.DeleteFunc(rest, func(_ string, item any) bool { return Unavailable(item) })
			row.Value = rest
		}
	}
	return row
}

// Unsent returns the error for a field that has the placeholder, if the sink cannot keep the earlier value for the given
// reason.
func Unsent(field, reason string) error {
	return fmt.Errorf("%s: the database did not send this unchanged value, and the sink cannot keep the earlier one because %s; "+
		"set REPLICA IDENTITY FULL on the source table and its partitions", field, reason)
}
