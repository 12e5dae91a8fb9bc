package search

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// format converts values and schemas for one index.
type format struct {
	// merged is true if the server merges the document with the stored one. It then rounds numbers to 64-bit floats.
	merged bool
	// structs is true if decimals without a fixed scale stay objects; see sink.inspect.
	structs bool
	// numeric is set when the format has met such a decimal.
	numeric bool
}

// plain returns a value that encoding/json writes in the way that the server expects. Dates and times become strings.
func (f *format) plain(schema *connect.Schema, value any) (any, error) {
	if value == nil {
		return nil, nil
	}
	switch kind := debezium.Logical(schema); kind {
	case "date", "time", "timestamp", "zoned":
		text, ok := debezium.Text(schema, value)
		switch {
		case debezium.Infinite(schema, value) != 0:
			return nil, fmt.Errorf("the server's dates cannot hold %s", text)
		case ok && debezium.Zoneless(schema): // the server assumes UTC in any case
			return text + "Z", nil
		case ok:
			return text, nil
		}
	case "numeric":
		f.numeric = true
		if d, ok := debezium.Number(value); ok && !f.structs {
			value = d
		}
	}
	switch v := value.(type) {
	case *connect.Struct:
		object := make(map[string]any, len(v.Values))
		for i, field := range v.Schema.Fields {
			if err := f.set(object, field.Name, field.Schema, v.Values[i]); err != nil {
				return nil, err
			}
		}
		return object, nil
	case map[string]any:
		object := make(map[string]any, len(v))
		for name, item := range v {
			if err := f.set(object, name, itemsOf(schema), item); err != nil {
				return nil, err
			}
		}
		return object, nil
	case map[any]any:
		object, err := convert.TextKeys(v)
		if err != nil {
			return nil, err
		}
		return f.plain(schema, object)
	case []any:
		list := make([]any, len(v))
		for i, item := range v {
			var err error
			if list[i], err = f.plain(itemsOf(schema), item); err != nil {
				return nil, fmt.Errorf("[%d]: %w", i, err)
			}
		}
		return list, nil
	}
	return f.scalar(value)
}

// set adds a field to an object.
func (f *format) set(object map[string]any, name string, schema *connect.Schema, value any) (err error) {
	if strings.TrimFunc(name, func(r rune) bool { return r <= ' ' || r == '.' }) == "" {
		return fmt.Errorf("the server does not accept the field name %q", name)
	}
	if err = convert.CheckUTF8(name); err == nil {
		object[name], err = f.plain(schema, value)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func (f *format) scalar(value any) (any, error) {
	switch v := value.(type) {
	case string:
		return value, convert.CheckUTF8(v)
	case connect.Decimal:
		text := v.String()
		if f.merged && !convert.FitsFloat(text) { // the server accepts a string in a numeric field, and does not round it
			return text, nil
		}
		return json.Number(text), nil
	case float32:
		return float(float64(v), 32)
	case float64:
		return float(v, 64)
	}
	return value, nil
}

var errNotFinite = errors.New("the server's numbers cannot hold NaN or infinity")

// float returns a number with a decimal point. Without one, the server would infer an integer type for the field, and
// then cut off the fractions of later values.
func float(n float64, bits int) (any, error) {
	if math.IsNaN(n) || math.IsInf(n, 0) {
		return nil, errNotFinite
	}
	return json.Number(convert.FormatFloat(n, bits)), nil
}

func itemsOf(schema *connect.Schema) *connect.Schema {
	if schema == nil {
		return nil
	}
	return schema.Items
}

// fieldTypes maps Connect types to index field types.
var fieldTypes = map[connect.Type]string{
	connect.TypeInt8: "byte", connect.TypeInt16: "short", connect.TypeInt32: "integer", connect.TypeInt64: "long",
	connect.TypeFloat32: "float", connect.TypeFloat64: "double", connect.TypeBoolean: "boolean", connect.TypeBytes: "binary",
}

// mapping returns the type of a field, or of a whole document.
func (f *format) mapping(schema *connect.Schema) map[string]any {
	switch debezium.Logical(schema) {
	case "numeric":
		if f.numeric = true; !f.structs {
			return map[string]any{"type": "double"}
		}
	case "decimal":
		return map[string]any{"type": "double"}
	case "date", "timestamp", "zoned":
		return map[string]any{"type": "date"}
	case "time", "uuid":
		return map[string]any{"type": "keyword"}
	}
	switch schema.Type {
	case connect.TypeStruct:
		properties := map[string]any{}
		for _, field := range schema.Fields {
			if m := f.mapping(field.Schema); m != nil {
				properties[field.Name] = m
			}
		}
		return map[string]any{"properties": properties}
	case connect.TypeArray: // an array is mapped as its element type
		if schema.Items != nil {
			return f.mapping(schema.Items)
		}
	case connect.TypeMap:
		return map[string]any{"type": "object"}
	case connect.TypeString:
		return map[string]any{"type": "text", "fields": map[string]any{"keyword": map[string]any{"type": "keyword", "ignore_above": 256}}}
	}
	if t := fieldTypes[schema.Type]; t != "" {
		return map[string]any{"type": t}
	}
	return nil
}
