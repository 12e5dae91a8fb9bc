package debezium

import (
	"testing"

	"github.com/gregorhq/gregor/connect"
)

func TestUnchangedTableKeepsItsSchemas(t *testing.T) {
	changes := NewChanges(connect.Config{}, "postgresql")
	define := func(id connect.Type) *connect.Schema {
		table, err := changes.NewTable("public", "t", []connect.Field{Field("id", id)}, []string{"id"})
		if err != nil {
			t.Fatal(err)
		}
		return table.envelope
	}
	first, same, wider := define(connect.TypeInt32), define(connect.TypeInt32), define(connect.TypeInt64)
	if first != same || first == wider {
		t.Errorf("the schemas are at %p, %p and %p", first, same, wider)
	}
}
