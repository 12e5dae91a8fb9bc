package debezium

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
)

func TestInvalidOptionsAreRefused(t *testing.T) {
	for option, value := range map[string]string{
		"column.mask.with.three.chars": "a.b.c", "column.mask.with.999999999.chars": "a.b.c", "column.truncate.to.3.chars": "a.b.(", "column.mask.hash.SHA-256": "a.b.c",
		"column.mask.hash.v2.CRC.with.salt.secret": "a.b.c", "message.key.columns": "a.b", "column.text.list": "[",
	} {
		config := connect.Config{option: value}
		if problems, _ := Check("schema")(t.Context(), config); problems[option] == "" {
			t.Errorf("%s=%s is accepted", option, value)
		}
		if _, err := NewFilter(config, "schema"); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s=%s: got the error %v, want one without the salt", option, value, err)
		}
	}
}

func TestCommaInRepetitionDoesNotSplitList(t *testing.T) {
	list, err := compileList(`a\.x{1,2}, b\,c ,d`)
	if err != nil || len(list) != 3 || !matches(list, "a.xx") || !matches(list, "b,c") || !matches(list, "D") {
		t.Errorf("got %v and the error %v", list, err)
	}
}

func TestPlaceholderIsNotHashed(t *testing.T) {
	c := NewChanges(connect.Config{"unavailable.value.placeholder": "?", "column.mask.hash.MD5.with.salt.s": ".*"}, "postgresql")
	table, err := c.NewTable("public", "t", []connect.Field{Field("a", connect.TypeString), Field("b", connect.TypeString)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	row := connect.NewStruct(table.Row).Set("a", "?").Set("b", "x")
	if c.Records(table, "u", nil, row, nil, connect.NewStruct(c.origin)); row.Get("a") != "?" || row.Get("b") == "x" {
		t.Errorf("got %v", row.Values)
	}
}

func TestFieldsMustNotCollide(t *testing.T) {
	c := NewChanges(connect.Config{"field.name.adjustment.mode": "avro"}, "postgresql")
	if _, err := c.NewTable("public", "t", []connect.Field{Field("a-b", connect.TypeString), Field("a b", connect.TypeString)}, nil); err == nil {
		t.Error("two columns have the same field")
	}
}
