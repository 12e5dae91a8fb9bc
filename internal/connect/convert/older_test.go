package convert_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// TestAvroConverterUsesSchemaFromOlderRegistry uses a namespace that registries no longer accept in a new schema.
func TestAvroConverterUsesSchemaFromOlderRegistry(t *testing.T) {
	url := startRegistry(t)
	s := &connect.Schema{Type: connect.TypeStruct, Name: "my-shop.R", Fields: []connect.Field{{Name: "a", Schema: &connect.Schema{Type: connect.TypeInt32}}}}
	value := &connect.Struct{Schema: s, Values: []any{int32(7)}}
	c := convert.ForTopic(newConverter(t, "AvroConverter", url), "old")
	if _, err := c.Encode(s, value); err == nil || !strings.Contains(err.Error(), `invalid namespace "my-shop"`) {
		t.Fatal(err)
	}
	body, _ := json.Marshal(map[string]any{"id": 1,
		"schema": `{"type":"record","name":"R","namespace":"my-shop","fields":[{"name":"a","type":"int"}],"connect.name":"my-shop.R"}`})
	ask(t, "PUT", url+"/mode/old-value", `{"mode":"IMPORT"}`)
	ask(t, "POST", url+"/subjects/old-value/versions", string(body))
	data, err := c.Encode(s, value)
	if err != nil || string(data) != "\x00\x00\x00\x00\x01\x0e" {
		t.Fatalf("%q %v", data, err)
	}
	if read, got, err := c.Decode(data); err != nil || asJSON(t, read, got) != asJSON(t, s, value) {
		t.Error(got, err)
	}
}
