package transform_test

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/transform"
)

func configOf(class string, pairs ...string) map[string]string {
	config := map[string]string{"transforms": "t", "transforms.t.type": class}
	for i := 0; i < len(pairs); i += 2 {
		config["transforms.t."+pairs[i]] = pairs[i+1]
	}
	return config
}

func applyTo(t *testing.T, config map[string]string, schema *connect.Schema, value any) (*connect.Record, error) {
	t.Helper()
	chain, err := transform.New(config)
	if err != nil {
		t.Fatal(err)
	}
	return chain.Apply(&connect.Record{Topic: "t", ValueSchema: schema, Value: value})
}

func TestValuesAreNotChangedInSilence(t *testing.T) {
	huge, _ := connect.ParseDecimal("18446744073709551617")
	for _, c := range []struct {
		to   string
		in   any
		want any // nil for an error
	}{
		{"int8", int64(127), int8(127)}, {"int8", int64(128), nil}, {"int8", int64(-128), int8(-128)}, {"int16", int32(-32769), nil},
		{"int32", int64(1) << 31, nil}, {"int32", 2.9, int32(2)}, {"int32", 3e9, nil}, {"int64", math.NaN(), nil}, {"int64", 1e19, nil}, {"int64", huge, nil},
		{"int32", time.UnixMilli(1767323045678), nil}, {"float32", 1e39, nil}, {"float32", "1e39", nil}, {"float64", "1e400", nil},
		{"float32", math.Inf(1), float32(math.Inf(1))}, {"boolean", "yes", nil}, {"boolean", "FALSE", false}, {"boolean", huge, true},
	} {
		r, err := applyTo(t, configOf("Cast$Value", "spec", "amount:"+c.to), nil, map[string]any{"amount": c.in})
		if c.want == nil && (err == nil || !strings.Contains(err.Error(), "amount")) || c.want != nil && (err != nil || r.Value.(map[string]any)["amount"] != c.want) {
			t.Errorf("%v as %s: got %v, %v; want %v", c.in, c.to, r, err, c.want)
		}
	}
	for _, config := range []map[string]string{configOf("Flatten$Value"), configOf("ReplaceField$Value", "renames", "a:a.b")} {
		if _, err := applyTo(t, config, nil, map[string]any{"a.b": 1, "a": map[string]any{"b": 2}}); err == nil || !strings.Contains(err.Error(), `"a.b"`) {
			t.Errorf("%v: one field has replaced another: %v", config, err)
		}
	}
	micros := &connect.Schema{Type: connect.TypeInt64, Name: "io.debezium.time.MicroTimestamp"}
	if r, err := applyTo(t, configOf("TimestampConverter$Value", "target.type", "string", "format", "yyyy"), micros, int64(1767323045678000)); err != nil || r.Value != "2026" {
		t.Errorf("microseconds: got %v, %v", r, err)
	}
	if r, err := applyTo(t, configOf("ReplaceField$Value", "blacklist", "ssn"), nil, map[string]any{"ssn": "1"}); err != nil || len(r.Value.(map[string]any)) > 0 {
		t.Errorf("blacklist: got %v, %v", r, err)
	}
}

func TestExpandedPayloadsStayWhole(t *testing.T) {
	text := &connect.Schema{Type: connect.TypeString}
	row := &connect.Schema{Type: connect.TypeStruct, Optional: true}
	for _, name := range []string{"id", "aggregatetype", "aggregateid", "payload"} {
		row.Fields = append(row.Fields, connect.Field{Name: name, Schema: text})
	}
	event := &connect.Schema{Type: connect.TypeStruct, Name: "t.Envelope", Fields: []connect.Field{{Name: "before", Schema: row}, {Name: "after", Schema: row}, {Name: "op", Schema: text}}}
	json, err := convert.New("JsonConverter", map[string]string{"schemas.enable": "false"}, convert.Options{})
	if err != nil {
		t.Fatal(err)
	}
	for payload, want := range map[string]string{
		`{"a":[],"b":[[]],"c":[null]}`:               `{"a":[],"b":[[]],"c":[null]}`,
		`{"a":[{"x":{"p":1}},null,{"x":{"q":2.5}}]}`: `{"a":[{"x":{"p":1,"q":null}},null,{"x":{"p":null,"q":2.5}}]}`,
		`{"a":19.90,"b":-0.001}`:                     `{"a":19.9,"b":-0.001}`,
		`{"a":0.12345678901234567890123}`:            `"{\"a\":0.12345678901234567890123}"`,
		`{"a":1,"a":2}`:                              `"{\"a\":1,\"a\":2}"`,
	} {
		value := &connect.Struct{Schema: event, Values: []any{nil, &connect.Struct{Schema: row, Values: []any{"1", "Order", "17", payload}}, "c"}}
		r, err := applyTo(t, configOf("EventRouter", "table.expand.json.payload", "true"), event, value)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := json.Encode(r.ValueSchema, r.Value); err != nil || string(got) != want {
			t.Errorf("%s: got %s, %v; want %s", payload, got, err, want)
		}
	}
}

func TestUnusedOptionsAreFound(t *testing.T) {
	config := configOf("MaskField$Value", "fields", "ssn", "replacment", "x")
	config["transforms.unlisted.type"] = "Filter"
	got := transform.Unused(config)
	if slices.Sort(got); !slices.Equal(got, []string{"transforms.t.replacment", "transforms.unlisted.type"}) {
		t.Errorf("got %v", got)
	}
}

// A node builds the transformations of stored connectors in its own process, so no option may cause a panic.
func TestExpressionThatEndsInAComment(t *testing.T) {
	if _, err := transform.New(configOf("RegexRouter", "regex", "(?x)a #b", "replacement", "c")); err == nil || !strings.Contains(err.Error(), "transforms.t.regex") {
		t.Errorf("got %v", err)
	}
}

func TestOlderRowsGetTheTransformedValueOfANewColumn(t *testing.T) {
	for _, column := range []*connect.Schema{
		{Type: connect.TypeInt64, Default: int64(7)},
		{Type: connect.TypeInt64, Optional: true, Parameters: map[string]string{"gregor.filling": "7"}},
	} {
		row := &connect.Schema{Type: connect.TypeStruct, Name: "db.public.t.Value", Fields: []connect.Field{{Name: "c", Schema: column}}}
		for want, config := range map[any]map[string]string{
			"7":      configOf("Cast$Value", "spec", "c:string"),
			int64(0): configOf("MaskField$Value", "fields", "c"),
			"1970":   configOf("TimestampConverter$Value", "field", "c", "target.type", "string", "format", "yyyy"),
		} {
			r, err := applyTo(t, config, row, &connect.Struct{Schema: row, Values: []any{int64(1)}})
			if err != nil {
				t.Fatal(err)
			}
			if got, err := debezium.Filling(r.ValueSchema.Fields[0].Schema); got != want {
				t.Errorf("%v: got %v, %v; want %v", config, got, err, want)
			}
		}
	}
}
