package convert_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

var withDefaults = &connect.Schema{Type: connect.TypeStruct, Name: "Row", Fields: []connect.Field{
	{Name: "nullable", Schema: &connect.Schema{Type: connect.TypeString, Optional: true, Default: "new"}},
	{Name: "required", Schema: &connect.Schema{Type: connect.TypeInt32, Default: int32(7)}},
	debezium.Field("id", connect.TypeInt32),
}}

func TestNullStaysNullExceptInKeys(t *testing.T) {
	const kept, replaced = "[<nil> 7 1]", "[new 7 1]"
	url := startRegistry(t)
	for i, c := range []struct{ class, option, want string }{
		{"Json", "", kept}, {"Avro", "", kept}, {"Protobuf", "", kept}, {"JsonSchema", "", kept},
		{"Json", "replace.null.with.default=true", replaced},
		{"JsonSchema", "replace.null.with.default=true", replaced},
		{"JsonSchema", "ignore.default.for.nullables=false", replaced},
		{"Avro", "ignore.default.for.nullables=false", replaced},
		{"Protobuf", "ignore.default.for.nullables=false", replaced},
		{"Protobuf", "optional.for.nullables=false", replaced}, // it has no null
	} {
		name, value, _ := strings.Cut(c.option, "=")
		for isKey, want := range map[bool]string{false: c.want, true: replaced} {
			made, err := convert.New(c.class, map[string]string{"schema.registry.url": url, name: value}, convert.Options{Key: isKey})
			if err != nil {
				t.Fatal(err)
			}
			converter := convert.ForTopic(made, fmt.Sprint("t", i))
			data, err := converter.Encode(withDefaults, connect.NewStruct(withDefaults).Set("id", int32(1)))
			if err != nil {
				t.Fatalf("%+v: %v", c, err)
			}
			_, got, err := converter.Decode(data)
			if err != nil || fmt.Sprint(got.(*connect.Struct).Values) != want {
				t.Errorf("%+v, key %t: got %v, %v; want %s", c, isKey, got, err, want)
			}
		}
	}
}

func TestMissingFieldGetsItsDefault(t *testing.T) {
	schema, err := convert.AppendSchema(nil, withDefaults)
	if err != nil {
		t.Fatal(err)
	}
	_, got, err := newConverter(t, "Json", "").Decode(fmt.Appendf(nil, `{"schema":%s,"payload":{"id":1}}`, schema))
	if err != nil || fmt.Sprint(got.(*connect.Struct).Values) != "[new 7 1]" {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestPluginsReadNull(t *testing.T) {
	row := connect.NewStruct(withDefaults)
	if row.Get("nullable") != nil || row.Get("required") != int32(7) {
		t.Errorf("got %v and %v", row.Get("nullable"), row.Get("required"))
	}
}
