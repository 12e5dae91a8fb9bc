package convert

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// plainValue replaces each json.Number in a value that has no schema with an int64, a Decimal or a float64. It changes
// arrays and maps in place.
func (c *jsonConverter) plainValue(value any) any {
	switch v := value.(type) {
	case json.Number:
		if c.exact {
			return ExactNumber(v)
		}
		if n, err := strconv.ParseInt(string(v), 10, 64); err == nil {
			return n
		}
		if d, err := connect.ParseDecimal(string(v)); err == nil && d.Scale == 0 && !bytes.ContainsAny([]byte(v), ".eE") {
			return d
		}
		f, exact := floatOf(v)
		if !exact {
			if d, err := connect.ParseDecimal(string(v)); err == nil {
				return d
			}
		}
		return f
	case []any:
		for i := range v {
			v[i] = c.plainValue(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = c.plainValue(v[key])
		}
	}
	return value
}

// floatOf returns the float64 that is closest to a number. exact reports whether the number is a text form of that
// float64: the shortest one, or the one with 17 digits, which many programs write.
func floatOf(n json.Number) (f float64, exact bool) {
	f, err := n.Float64()
	if err != nil {
		return f, false
	}
	var buffer [32]byte
	if len(n) <= 15 && f != 0 && math.Abs(f) > 1e-300 || string(strconv.AppendFloat(buffer[:0], f, 'f', -1, 64)) == string(n) {
		return f, true
	}
	d, err := connect.ParseDecimal(string(n))
	if err != nil || d.Unscaled.Sign() == 0 || sameDigits(d, f, 64) {
		return f, err == nil
	}
	long, _ := connect.ParseDecimal(strconv.FormatFloat(f, 'e', 16, 64))
	long, ok := Rescale(long, d.Scale)
	return f, ok && long.Unscaled.Cmp(d.Unscaled) == 0
}

// scalarOf converts a number, string or boolean.
func scalarOf(schema *connect.Schema, value any) (any, error) {
	number, isNumber := value.(json.Number)
	text, isText := value.(string)
	switch schema.Type {
	case connect.TypeBoolean:
		if v, ok := value.(bool); ok {
			return v, nil
		}
	case connect.TypeString:
		if isText {
			return text, nil
		}
	case connect.TypeBytes:
		if schema.Name == connect.DecimalName {
			return decimalValue(schema, value)
		}
		if isText {
			b, err := base64.StdEncoding.DecodeString(text)
			if err != nil {
				return nil, fmt.Errorf("invalid base64: %w", err)
			}
			return b, nil
		}
	case connect.TypeFloat32, connect.TypeFloat64:
		bits := 64
		if schema.Type == connect.TypeFloat32 {
			bits = 32
		}
		if isText && (text == "NaN" || text == "Infinity" || text == "-Infinity") {
			number, isNumber = json.Number(text), true
		}
		f, err := strconv.ParseFloat(string(number), bits)
		if !isNumber || err != nil {
			return nil, jsonMismatch(schema, value)
		}
		if bits == 32 {
			return float32(f), nil
		}
		return f, nil
	case connect.TypeInt8, connect.TypeInt16, connect.TypeInt32, connect.TypeInt64:
		if isNumber {
			return integerOf(schema, number)
		}
	}
	return nil, jsonMismatch(schema, value)
}

func integerOf(schema *connect.Schema, number json.Number) (any, error) {
	n, err := strconv.ParseInt(string(number), 10, 64)
	if err != nil { // 5.0 and 1e3 are integers too
		d, parseErr := connect.ParseDecimal(string(number))
		whole, ok := Rescale(d, 0)
		if parseErr != nil || !ok || !whole.Unscaled.IsInt64() {
			return nil, jsonMismatch(schema, number)
		}
		n = whole.Unscaled.Int64()
	}
	if err := checkRange(schema, n); err != nil {
		return nil, err
	}
	switch schema.Name {
	case connect.DateName:
		return time.UnixMilli(n * dayMs).UTC(), nil
	case connect.TimeName, connect.TimestampName:
		return time.UnixMilli(n).UTC(), nil
	}
	switch schema.Type {
	case connect.TypeInt8:
		return int8(n), nil
	case connect.TypeInt16:
		return int16(n), nil
	case connect.TypeInt32:
		return int32(n), nil
	}
	return n, nil
}

func decimalValue(schema *connect.Schema, value any) (any, error) {
	switch v := value.(type) {
	case json.Number:
		return connect.ParseDecimal(string(v))
	case string:
		scale, err := scaleOf(schema)
		if err != nil {
			return nil, err
		}
		b, err := base64.StdEncoding.DecodeString(v)
		if err != nil {
			return nil, fmt.Errorf("invalid base64: %w", err)
		}
		return DecimalOf(b, scale), nil
	}
	return nil, jsonMismatch(schema, value)
}
