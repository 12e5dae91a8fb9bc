package debezium

import (
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// orders returns a table with the primary key "id".
func orders(t *testing.T) (*Changes, *Table) {
	t.Helper()
	c := NewChanges(connect.Config{"topic.prefix": "p", "skipped.operations": "none"}, "postgresql")
	table, err := c.NewTable("public", "orders", []connect.Field{Field("id", connect.TypeInt32), Optional("note", connect.TypeString)}, []string{"id"})
	if err != nil {
		t.Fatal(err)
	}
	return c, table
}

// TestTruncationHasNoKey checks that the record for a truncated table can be converted. The record has no key, so it
// must have no key schema either: converters reject a record that has a key schema but no key.
func TestTruncationHasNoKey(t *testing.T) {
	c, table := orders(t)
	r := c.Records(table, "t", nil, nil, nil, connect.NewStruct(c.origin))[0]
	key, err := convert.NewPlain().Encode(r.KeySchema, r.Key)
	if key != nil || err != nil {
		t.Errorf("got key %q and error %v", key, err)
	}
}

// TestOldRowWithoutKey updates a row for which the database sent only a non-key column as the old value.
func TestOldRowWithoutKey(t *testing.T) {
	c, table := orders(t)
	before := connect.NewStruct(table.Row).Set("note", "a")
	after := connect.NewStruct(table.Row).Set("id", int32(1)).Set("note", "b")
	records := c.Records(table, "u", before, after, table.Key(before), connect.NewStruct(c.origin))
	if len(records) != 1 || records[0].Key.(*connect.Struct).Get("id") != int32(1) {
		t.Errorf("got %d records, want one with the key of the new row", len(records))
	}
}
