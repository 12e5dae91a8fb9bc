package convert

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/connect"
)

func (c *jsonConverter) Encode(schema *connect.Schema, value any) ([]byte, error) {
	if schema == nil && value == nil {
		return nil, nil
	}
	b, err := c.appendRecord(c.buffer[:0], schema, value)
	if err != nil {
		return nil, err
	}
	if cap(b) > maxBuffer {
		return b, nil
	}
	c.buffer = b
	return bytes.Clone(b), nil
}

func (c *jsonConverter) appendRecord(b []byte, schema *connect.Schema, value any) (_ []byte, err error) {
	if !c.schemas || c.content != nil {
		return c.appendValue(b, schema, value)
	}
	if b, err = c.appendSchema(append(b, `{"schema":`...), schema); err != nil {
		return nil, err
	}
	if b, err = c.appendValue(append(b, `,"payload":`...), schema, value); err != nil {
		return nil, err
	}
	return append(b, '}'), nil
}

func (c *jsonConverter) appendSchema(b []byte, schema *connect.Schema) ([]byte, error) {
	text, ok := c.encoded[schema]
	if !ok {
		var err error
		if text, err = AppendSchema(nil, schema); err != nil {
			return nil, err
		}
		if len(c.encoded) >= maxSchemas {
			clear(c.encoded)
		}
		c.encoded[schema] = text
	}
	return append(b, text...), nil
}

func (c *jsonConverter) appendValue(b []byte, schema *connect.Schema, value any) ([]byte, error) {
	if value == nil && schema != nil {
		if c.defaultOfNull || c.fillsGaps && !schema.Optional {
			value = schema.Default
		}
		if value == nil && !schema.Optional {
			return nil, errNull
		}
	}
	if value == nil {
		return append(b, "null"...), nil
	}
	if schema != nil && schema.Name != "" {
		if result, ok, err := c.appendLogical(b, schema, value); ok || err != nil {
			return result, err
		}
	}
	t := connect.Type(0)
	switch v := value.(type) {
	case int8:
		t, b = connect.TypeInt8, strconv.AppendInt(b, int64(v), 10)
	case int16:
		t, b = connect.TypeInt16, strconv.AppendInt(b, int64(v), 10)
	case int32:
		t, b = connect.TypeInt32, strconv.AppendInt(b, int64(v), 10)
	case int64:
		t, b = connect.TypeInt64, strconv.AppendInt(b, v, 10)
	case float32:
		t, b = connect.TypeFloat32, appendFloat(b, float64(v), 32)
	case float64:
		t, b = connect.TypeFloat64, appendFloat(b, v, 64)
	case bool:
		t, b = connect.TypeBoolean, strconv.AppendBool(b, v)
	case string:
		var err error
		if b, err = appendData(b, v); err != nil {
			return nil, err
		}
		t = connect.TypeString
	case []byte:
		t, b = connect.TypeBytes, appendBase64(b, v)
	case connect.Decimal:
		if schema != nil {
			return nil, mismatch(schema, value)
		}
		return append(b, v.String()...), nil
	case []any:
		if schema != nil && schema.Type != connect.TypeArray {
			return nil, mismatch(schema, value)
		}
		return c.appendArray(b, itemsOf(schema), v)
	case map[string]any, map[any]any:
		if schema != nil && schema.Type != connect.TypeMap {
			return nil, mismatch(schema, value)
		}
		return c.appendMap(b, schema, v)
	case *connect.Struct:
		if schema == nil {
			schema = v.Schema
		}
		if schema != v.Schema && !sameFields(schema.Fields, v.Schema.Fields) {
			return nil, errors.New("the struct's fields do not match its schema")
		}
		if c.plain {
			if d, ok := variableDecimal(v); ok {
				return append(b, d.String()...), nil
			}
		}
		return c.appendStruct(b, v)
	}
	switch {
	case t == 0 && schema == nil:
		return nil, fmt.Errorf("cannot convert a value of type %T without a schema", value)
	case schema != nil && schema.Type != t:
		return nil, mismatch(schema, value)
	}
	return b, nil
}

// appendLogical appends a decimal number, a date or a time. ok is false if the schema is not one of these logical
// types.
func (c *jsonConverter) appendLogical(b []byte, schema *connect.Schema, value any) (result []byte, ok bool, err error) {
	if schema.Name == connect.DecimalName {
		d, ok := value.(connect.Decimal)
		if !ok {
			return nil, true, mismatch(schema, value)
		}
		scale, err := scaleOf(schema)
		if err != nil {
			return nil, true, err
		}
		rescaled, exact := Rescale(d, scale)
		if !exact {
			return nil, true, fmt.Errorf("the decimal number %s has more than %d decimal places", d, scale)
		}
		d = rescaled
		if c.numeric {
			return append(b, d.String()...), true, nil
		}
		return appendBase64(b, DecimalBytes(d)), true, nil
	}
	n, ok, err := epochValue(schema, value)
	if !ok || err != nil {
		return nil, ok, err
	}
	return strconv.AppendInt(b, n, 10), true, nil
}

// epochValue returns the wire representation of a date or time, in days or milliseconds. ok is false if the schema is
// not a date, time or timestamp schema.
func epochValue(schema *connect.Schema, value any) (n int64, ok bool, err error) {
	switch schema.Name {
	case connect.DateName, connect.TimeName, connect.TimestampName:
	default:
		return 0, false, nil
	}
	t, ok := value.(time.Time)
	if !ok {
		return 0, true, mismatch(schema, value)
	}
	n = t.UnixMilli()
	switch {
	case time.UnixMilli(n).Unix() != t.Unix(), schema.Name == connect.DateName && n/dayMs != int64(int32(n/dayMs)):
		return 0, true, fmt.Errorf("the year %d is out of range", t.Year())
	case schema.Name == connect.DateName && n%dayMs != 0:
		return 0, true, fmt.Errorf("the date %s has a time of day", t.UTC().Format(time.RFC3339Nano))
	case schema.Name == connect.DateName:
		n /= dayMs
	case schema.Name == connect.TimeName && (n < 0 || n >= dayMs):
		return 0, true, fmt.Errorf("the time of day %s has a date other than 1970-01-01", t.UTC().Format(time.RFC3339Nano))
	}
	return n, true, nil
}

const dayMs = 24 * 60 * 60 * 1000

func sameFields(a, b []connect.Field) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0] || reflect.DeepEqual(a, b))
}

func itemsOf(schema *connect.Schema) *connect.Schema {
	if schema == nil {
		return nil
	}
	return schema.Items
}

func (c *jsonConverter) appendArray(b []byte, items *connect.Schema, values []any) (_ []byte, err error) {
	b = append(b, '[')
	for i, v := range values {
		if i > 0 {
			b = append(b, ',')
		}
		if b, err = c.appendValue(b, items, v); err != nil {
			return nil, fmt.Errorf("[%d]: %w", i, err)
		}
	}
	return append(b, ']'), nil
}

// appendMap appends an object, or an array of pairs if the keys are not strings. It sorts the entries, so that equal
// maps are encoded as the same bytes. Otherwise, two records whose keys are equal maps could go to different
// partitions.
func (c *jsonConverter) appendMap(b []byte, schema *connect.Schema, value any) ([]byte, error) {
	var entries [][]byte
	object, isObject := value.(map[string]any)
	for key, v := range object {
		entry, err := appendData(nil, key)
		if err == nil {
			entry, err = c.appendValue(append(entry, ':'), itemsOf(schema), v)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		entries = append(entries, entry)
	}
	if !isObject {
		if schema != nil && schema.Keys != nil && schema.Keys.Type == connect.TypeString {
			return nil, errors.New("the keys of a JSON object must be strings, and cannot be null")
		}
		for key, v := range value.(map[any]any) {
			var keys *connect.Schema
			if schema != nil {
				keys = schema.Keys
			}
			begin, between, end := "[", ",", byte(']')
			if c.described {
				begin, between, end = `{"key":`, `,"value":`, '}'
			}
			entry, err := c.appendValue([]byte(begin), keys, key)
			if err == nil {
				entry, err = c.appendValue(append(entry, between...), itemsOf(schema), v)
			}
			if err != nil {
				return nil, fmt.Errorf("%v: %w", key, err)
			}
			entries = append(entries, append(entry, end))
		}
	}
	slices.SortFunc(entries, bytes.Compare)
	open, end := byte('['), byte(']')
	if isObject {
		open, end = '{', '}'
	}
	return append(append(append(b, open), bytes.Join(entries, []byte{','})...), end), nil
}

func (c *jsonConverter) appendStruct(b []byte, s *connect.Struct) (_ []byte, err error) {
	if c.described && s.Schema.Name == jsonUnion {
		for i, f := range s.Schema.Fields {
			if s.Values[i] != nil {
				return c.appendValue(b, f.Schema, s.Values[i])
			}
		}
		return append(b, "null"...), nil
	}
	b = append(b, '{')
	for i, f := range s.Schema.Fields {
		if i > 0 {
			b = append(b, ',')
		}
		if b, err = c.appendValue(append(appendString(b, f.Name), ':'), f.Schema, s.Values[i]); err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	return append(b, '}'), nil
}

func appendFloat(b []byte, f float64, bits int) []byte {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return appendString(b, FormatFloat(f, bits))
	}
	return append(b, FormatFloat(f, bits)...)
}

func appendBase64(b, data []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(b, '"'), data), '"')
}
