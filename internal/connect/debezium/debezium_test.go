package debezium

import (
	"testing"

	"github.com/gregorhq/gregor/connect"
)

func TestFilterIgnoresCase(t *testing.T) {
	f, err := NewFilter(connect.Config{"schema.include.list": "PUBLIC", "table.exclude.list": `public\.Log.*`, "column.exclude.list": `public\.users\.SSN`}, "schema")
	if err != nil {
		t.Fatal(err)
	}
	if !f.Table("public", "users") || f.Table("public", "Logs") || f.Table("other", "users") {
		t.Error("the filter selects the wrong tables")
	}
	if f.Column("public", "users", "ssn") || !f.Column("public", "users", "name") {
		t.Error("the filter selects the wrong columns")
	}
}
