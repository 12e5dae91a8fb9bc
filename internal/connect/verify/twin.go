package verify

// Transformations can add the time or the operation of a change to its row. Such a field differs each time that the row is
// written, so it cannot be compared. To find these fields, a round converts one row twice, with other metadata.

import (
	"errors"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// constantFields are the fields of a change's envelope and its source that say which row it has.
var constantFields = []string{"before", "after", "connector", "name", "db", "schema", "table"}

// twinOf returns an update to the row of a record, at another time and another place in the log.
func twinOf(r connect.Record) connect.Record {
	r.Value = varied(r.ValueSchema, r.Value).(*connect.Struct).Set("op", "u")
	r.Timestamp = time.Unix(1, 0)
	return r
}

func varied(schema *connect.Schema, value any) any {
	switch schema.Type {
	case connect.TypeStruct:
		result := connect.NewStruct(schema)
		if original, isSet := value.(*connect.Struct); isSet {
			copy(result.Values, original.Values)
		}
		for i, f := range schema.Fields {
			if !slices.Contains(constantFields, f.Name) {
				result.Values[i] = varied(f.Schema, result.Values[i])
			}
		}
		return result
	case connect.TypeInt32:
		n, _ := value.(int32)
		return n + 1
	case connect.TypeInt64:
		const years = 1 << 40 // in milliseconds; a transformation may keep only the date
		n, _ := value.(int64)
		return n + years
	case connect.TypeString:
		if value == "false" {
			return "true"
		}
		return "false" // it must be valid for the field "snapshot", which is an enumeration
	}
	return value
}

var errUnrepeatable = errors.New("the transformations or converters give a row another topic, key or value each time, " +
	"so it cannot be compared")

// stableColumns returns the indexes of the columns in which twins agree.
func stableColumns(a, b row) (stable []int, _ error) {
	if a.key == "" || a.key != b.key || a.cells == nil || b.cells == nil {
		return nil, errUnrepeatable
	}
	for i := range a.cells {
		if a.cells[i] == b.cells[i] {
			stable = append(stable, i)
		}
	}
	if len(stable) == 0 {
		return nil, errUnrepeatable
	}
	return stable, nil
}

func pick[T any](all []T, indexes []int) []T {
	picked := make([]T, len(indexes))
	for i, at := range indexes {
		picked[i] = all[at]
	}
	return picked
}
