package tables

// A value with a schema is decoded by its converter, and the fields in use are written as JSON that loses nothing. So one reader
// checks every format against the columns, also if a topic's schemas have changed.

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var plainKinds = map[connect.Type]value.Kind{
	connect.TypeInt8: value.Bigint, connect.TypeInt16: value.Bigint, connect.TypeInt32: value.Bigint, connect.TypeInt64: value.Bigint,
	connect.TypeFloat32: value.Double, connect.TypeFloat64: value.Double, connect.TypeBoolean: value.Boolean,
	connect.TypeString: value.String, connect.TypeBytes: value.Bytes,
}

var textKindsByName = map[string]value.Kind{convert.DateTextName: value.Date, convert.DateTimeTextName: value.TimestampLTZ}

func typeOfSchema(s *connect.Schema, depth int) value.Type {
	if s == nil || convert.IsUnion(s) || convert.IsUntyped(s) || depth > maxDepth {
		return value.Of(value.JSON)
	}
	if debezium.Logical(s) == "interval" {
		return intervalType
	}
	if kind := logicalKind(s); kind != value.Null {
		if t := rows.TypeOf(s); t.Kind == rows.Decimal {
			return value.Type{Kind: value.Decimal, Precision: t.Precision, Scale: t.Scale}
		}
		return value.Of(kind)
	}
	if kind, isTime := textKindsByName[s.Name]; isTime {
		return value.Of(kind)
	}
	switch s.Type {
	case connect.TypeArray:
		return value.Type{Kind: value.Array, Item: new(typeOfSchema(s.Items, depth+1))}
	case connect.TypeMap:
		return value.Type{Kind: value.Map, Item: new(typeOfSchema(s.Items, depth+1))}
	case connect.TypeStruct:
		t := value.Of(value.Row)
		for _, f := range s.Fields {
			if field := typeOfSchema(f.Schema, depth+1); convert.IsOneof(f.Schema) {
				t.Fields = append(t.Fields, field.Fields...)
			} else {
				t.Fields = append(t.Fields, value.Field{Name: f.Name, Type: field})
			}
		}
		return t
	}
	return value.Of(plainKinds[s.Type])
}

// logicalKind returns Null for a schema whose values stand for themselves.
func logicalKind(s *connect.Schema) value.Kind {
	switch debezium.Logical(s) {
	case "decimal", "numeric":
		return value.Decimal
	case "date":
		return value.Date
	case "time":
		return value.Time
	case "timestamp", "zoned":
		if debezium.Zoneless(s) {
			return value.Timestamp
		}
		return value.TimestampLTZ
	case "bits", "interval":
		return value.String
	}
	return value.Null
}

// jsonWriter keeps its first error.
type jsonWriter struct {
	b   []byte
	err error
}

// write appends a value. Of a struct, it appends only the fields that wanted has, unless that is nil or itself in use.
func (w *jsonWriter) write(s *connect.Schema, v any, wanted *node) {
	if debezium.Unavailable(v) {
		w.b = append(w.b, placeholder...)
		return
	}
	if wanted != nil && wanted.wantsStored && wanted.wantsNumberFor(s) {
		w.scalar(storedNumber(s, v))
		return
	}
	if kind := logicalKind(s); kind != value.Null {
		if text, ok := debezium.Text(s, v); ok && kind == value.Decimal {
			w.b = append(w.b, text...)
			return
		} else if ok {
			w.text(text)
			return
		}
	}
	switch v := v.(type) {
	case *connect.Struct:
		w.object(v, wanted)
	case []any:
		w.b = append(w.b, '[')
		for _, element := range v {
			w.separate()
			w.write(itemsOf(s), element, nil)
		}
		w.b = append(w.b, ']')
	case map[any]any:
		entries, err := convert.TextKeys(v)
		w.fail(err)
		w.write(s, entries, nil)
	case map[string]any:
		w.b = append(w.b, '{')
		for _, key := range slices.Sorted(maps.Keys(v)) {
			w.name(key)
			w.write(itemsOf(s), v[key], nil)
		}
		w.b = append(w.b, '}')
	default:
		w.scalar(v)
	}
}

func itemsOf(s *connect.Schema) *connect.Schema {
	if s == nil {
		return nil
	}
	return s.Items
}

func (w *jsonWriter) scalar(v any) {
	double := func(f float64) []byte {
		return value.AppendJSON(w.b, value.NewDouble(f), value.Of(value.Double), time.UTC)
	}
	switch v := v.(type) {
	case nil:
		w.b = append(w.b, "null"...)
	case string:
		w.text(v)
	case []byte:
		w.b = append(base64.StdEncoding.AppendEncode(append(w.b, '"'), v), '"')
	case int64:
		w.b = strconv.AppendInt(w.b, v, 10)
	case float64:
		w.b = double(v)
	case float32:
		shortest, _ := strconv.ParseFloat(strconv.FormatFloat(float64(v), 'g', -1, 32), 64) // 0.1 stays 0.1
		w.b = double(shortest)
	case bool, int8, int16, int32, json.Number, connect.Decimal:
		w.b = fmt.Append(w.b, v)
	default:
		w.fail(fmt.Errorf("a value of the type %T", v))
	}
}

func (w *jsonWriter) object(s *connect.Struct, wanted *node) {
	if convert.IsUnion(s.Schema) {
		branch := max(slices.IndexFunc(s.Values, func(v any) bool { return v != nil }), 0)
		w.write(s.Schema.Fields[branch].Schema, s.Values[branch], wanted)
		return
	}
	w.b = append(w.b, '{')
	w.fields(s, wanted)
	w.b = append(w.b, '}')
}

func (w *jsonWriter) fields(s *connect.Struct, wanted *node) {
	for i, f := range s.Schema.Fields {
		w.field(f, s.Values[i], wanted)
	}
}

// field appends a member of an object if that is wanted, or those of a oneof.
func (w *jsonWriter) field(f connect.Field, v any, wanted *node) {
	if convert.IsOneof(f.Schema) {
		if oneof, isSet := v.(*connect.Struct); isSet {
			w.fields(oneof, wanted)
		}
		return
	}
	var child *node
	if wanted != nil && wanted.use == nil {
		if child = wanted.child([]byte(f.Name)); child == nil {
			return
		}
	}
	w.name(f.Name)
	w.write(f.Schema, v, child)
}

// result returns the text, or an error that completes the sentence "the value …".
func (w *jsonWriter) result() ([]byte, error) {
	if w.err != nil {
		return nil, fmt.Errorf("has %w", w.err)
	}
	return w.b, nil
}

func (w *jsonWriter) separate() {
	if last := w.b[len(w.b)-1]; last != '[' && last != '{' {
		w.b = append(w.b, ',')
	}
}

func (w *jsonWriter) name(name string) {
	w.separate()
	w.text(name)
	w.b = append(w.b, ':')
}

func (w *jsonWriter) text(text string) {
	if !utf8.ValidString(text) {
		w.fail(jsonscan.ErrUnicode)
	}
	w.b = value.AppendQuoted(w.b, text)
}

func (w *jsonWriter) fail(err error) {
	if w.err == nil {
		w.err = err
	}
}
