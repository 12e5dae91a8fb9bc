// Package recorded reads the recorded results of running Java's Kafka Connect on many inputs. The converter and
// transformation tests use them. The package also generates random values for the tests of converters and file formats.
package recorded

import (
	"compress/gzip"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// Line is one recorded call of a Java converter or transformation, with its input and result.
type Line struct {
	Kind    string // encode, decode or transform
	Class   string
	Config  map[string]string
	Bytes   []byte
	Input   json.RawMessage
	Output  json.RawMessage
	Error   string // the class of the Java exception
	Message string
}

// Read returns the lines of a file.
func Read(t *testing.T, name string) []Line {
	t.Helper()
	file, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	var lines []Line
	for d := json.NewDecoder(unzipped); d.More(); {
		var line Line
		if err := d.Decode(&line); err != nil {
			t.Fatal(err)
		}
		lines = append(lines, line)
	}
	return lines
}

type typed struct {
	Name   string // of a header
	Schema json.RawMessage
	Value  []json.RawMessage
}

// Typed returns a recorded value and its schema.
func Typed(t *testing.T, text json.RawMessage) (*connect.Schema, any) {
	t.Helper()
	var v typed
	if len(text) > 0 {
		must(t, json.Unmarshal(text, &v))
	}
	return v.parse(t)
}

func (v typed) parse(t *testing.T) (*connect.Schema, any) {
	t.Helper()
	var schema *connect.Schema
	if v.Schema != nil {
		var err error
		schema, err = convert.ParseSchema(v.Schema)
		must(t, err)
	}
	return schema, value(t, schema, v.Value)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// value parses a recorded value, which is an array of the type and the value itself.
func value(t *testing.T, schema *connect.Schema, recorded []json.RawMessage) any {
	t.Helper()
	if recorded == nil {
		return nil
	}
	var name, text string
	must(t, json.Unmarshal(recorded[0], &name))
	text = strings.Trim(string(recorded[1]), `"`)
	integer := func() int64 {
		n, err := strconv.ParseInt(text, 10, 64)
		must(t, err)
		return n
	}
	float := func(bits int) float64 {
		f, err := strconv.ParseFloat(text, bits)
		must(t, err)
		return f
	}
	var keys, items *connect.Schema
	if schema != nil {
		keys, items = schema.Keys, schema.Items
	}
	switch name {
	case "int8":
		return int8(integer())
	case "int16":
		return int16(integer())
	case "int32":
		return int32(integer())
	case "int64":
		return integer()
	case "float32":
		return float32(float(32))
	case "float64":
		return float(64)
	case "boolean":
		return text == "true"
	case "string":
		must(t, json.Unmarshal(recorded[1], &text))
		return text
	case "bytes":
		b, err := base64.StdEncoding.DecodeString(text)
		must(t, err)
		return b
	case "decimal":
		n, _ := new(big.Int).SetString(text, 10)
		scale, err := strconv.Atoi(string(recorded[2]))
		must(t, err)
		return connect.Decimal{Unscaled: n, Scale: scale}
	case "time":
		return time.UnixMilli(integer()).UTC()
	case "array":
		var elements [][]json.RawMessage
		must(t, json.Unmarshal(recorded[1], &elements))
		result := make([]any, len(elements))
		for i, e := range elements {
			result[i] = value(t, items, e)
		}
		return result
	case "map":
		var entries [][2][]json.RawMessage
		must(t, json.Unmarshal(recorded[1], &entries))
		if keys != nil && keys.Type != connect.TypeString {
			result := map[any]any{}
			for _, e := range entries {
				result[value(t, keys, e[0])] = value(t, items, e[1])
			}
			return result
		}
		result := map[string]any{}
		for _, e := range entries {
			result[value(t, keys, e[0]).(string)] = value(t, items, e[1])
		}
		return result
	case "struct":
		var fields [][2]json.RawMessage
		must(t, json.Unmarshal(recorded[1], &fields))
		s := connect.NewStruct(schema)
		for i, f := range fields {
			var v []json.RawMessage
			must(t, json.Unmarshal(f[1], &v))
			s.Values[i] = value(t, schema.Fields[i].Schema, v)
		}
		return s
	}
	t.Fatalf("unknown recorded type %s", name)
	return nil
}

// Record parses a Connect record from a recorded call.
func Record(t *testing.T, text json.RawMessage) *connect.Record {
	t.Helper()
	var v struct {
		Topic      string
		Partition  *int32
		Timestamp  *int64
		Offset     *int64
		Key, Value json.RawMessage
		Headers    []typed
	}
	must(t, json.Unmarshal(text, &v))
	r := &connect.Record{Topic: v.Topic, Partition: v.Partition, Offset: v.Offset}
	if v.Timestamp != nil {
		r.Timestamp = time.UnixMilli(*v.Timestamp).UTC()
	}
	r.KeySchema, r.Key = Typed(t, v.Key)
	r.ValueSchema, r.Value = Typed(t, v.Value)
	for _, h := range v.Headers {
		schema, value := h.parse(t)
		r.Headers = append(r.Headers, connect.Header{Name: h.Name, Schema: schema, Value: value})
	}
	return r
}

// Text returns a canonical string for a value and its schema, for use in comparisons.
func Text(schema *connect.Schema, value any) string {
	s, err := convert.AppendSchema(nil, schema)
	if err != nil {
		return "invalid schema: " + err.Error()
	}
	return string(s) + " " + valueText(value)
}

func valueText(value any) string {
	var items []string
	switch v := value.(type) {
	case nil:
		return "null"
	case time.Time:
		return v.UTC().Format(time.RFC3339Nano)
	case []any:
		for _, item := range v {
			items = append(items, valueText(item))
		}
	case map[string]any:
		for key, item := range v {
			items = append(items, valueText(key)+": "+valueText(item))
		}
		slices.Sort(items)
	case map[any]any:
		for key, item := range v {
			items = append(items, valueText(key)+": "+valueText(item))
		}
		slices.Sort(items)
	case *connect.Struct:
		for i, f := range v.Schema.Fields {
			items = append(items, f.Name+": "+valueText(v.Values[i]))
		}
	default:
		return fmt.Sprintf("%T(%v)", value, value)
	}
	return fmt.Sprintf("%T{%s}", value, strings.Join(items, ", "))
}

// RecordText returns a canonical string for a record, for use in comparisons.
func RecordText(r *connect.Record) string {
	if r == nil {
		return "no record"
	}
	number := func(n any) string { b, _ := json.Marshal(n); return string(b) }
	s := fmt.Sprintf("topic %s, partition %s, offset %s, timestamp %s\nkey %s\nvalue %s", r.Topic, number(r.Partition), number(r.Offset),
		r.Timestamp.UTC().Format(time.RFC3339Nano), Text(r.KeySchema, r.Key), Text(r.ValueSchema, r.Value))
	for _, h := range r.Headers {
		s += "\nheader " + h.Name + " " + Text(h.Schema, h.Value)
	}
	return s
}
