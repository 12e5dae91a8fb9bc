package postgres

import (
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// records returns the records for a change. old and row are the row before and after it; either can be nil.
func (s *stream) records(t *table, op string, oldType uint8, old, row *pglogrepl.TupleData, origin *connect.Struct) []connect.SourceRecord {
	changes := s.source.changes
	var before, after *connect.Struct
	var oldKey any
	var fault *debezium.ColumnError
	var refusals []connect.SourceRecord // of the old row
	if old != nil {
		if before, fault = t.row(tuple(old), func(int) any { return nil }); fault != nil {
			refusal, usable := changes.RefuseOld(t.Table, op, before, origin, fault)
			if refusals = append(refusals, refusal); !usable {
				return refusals
			}
		}
		if err := t.unidentified(); err == nil {
			oldKey = t.Key(before)
		} else if op == "d" {
			column := slices.IndexFunc(t.columns, func(c column) bool { return slices.Contains(t.key, c.name) && !slices.Contains(t.identity, c.name) })
			return []connect.SourceRecord{changes.Refuse(t.Table, op, before, origin, &debezium.ColumnError{Column: column, Err: err})}
		}
	}
	if row != nil {
		missing := func(column int) any {
			if before != nil && before.Values[column] != nil {
				return before.Values[column]
			}
			return changes.Placeholder.Value(t.Row.Fields[column].Schema)
		}
		after, fault = t.row(tuple(row), missing)
		if fault != nil {
			return []connect.SourceRecord{changes.Refuse(t.Table, op, after, origin, fault)}
		}
		// Consumers delete the row with the old key, so they could not keep its values.
		if op != "c" && (s.readsUnchanged || debezium.KeyChanged(oldKey, t.Key(after))) {
			s.incomplete.add(t, old, row, after)
		}
	}
	if old != nil && oldType != pglogrepl.UpdateMessageTupleTypeOld || refusals != nil {
		fillMissing(t, before) // only now, because "missing" would mistake the zero values for real ones
	}
	records := changes.Records(t.Table, op, before, after, oldKey, origin)
	return slices.Insert(records, 0, refusals...)
}

// tuple returns a function for table.row that returns each column of a row as text. The function returns false for
// large values that an update has not changed, because the database does not send them.
func tuple(row *pglogrepl.TupleData) func(int) ([]byte, bool) {
	return func(i int) ([]byte, bool) {
		switch c := row.Columns[i]; c.DataType {
		case pglogrepl.TupleDataTypeNull:
			return nil, true
		case pglogrepl.TupleDataTypeToast:
			return nil, false
		default:
			if c.Data == nil {
				return []byte{}, true
			}
			return c.Data, true
		}
	}
}

// fillMissing completes an old row for which the database sent only the key. It sets the remaining NOT NULL columns to
// a zero value.
func fillMissing(t *table, row *connect.Struct) {
	for i, c := range t.columns {
		if row.Values[i] == nil && !c.schema.Optional {
			row.Values[i] = debezium.Zero(c.schema)
		}
	}
}
