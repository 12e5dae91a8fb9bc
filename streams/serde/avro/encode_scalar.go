package avro

import (
	"cmp"
	"encoding"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/shopspring/decimal"

	exact "github.com/gregorhq/gregor/internal/base/decimal"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

var errUTF8 = errors.New("the string is not valid UTF-8")

// scalarEncoder returns the function that writes t as a, or nil.
func scalarEncoder(a *schema.AvroType, t reflect.Type) func([]byte, *schema.AvroType, reflect.Value) ([]byte, error) {
	unit := unitOf(a)
	isString := a.Kind() == "string" || a.Kind() == "enum"
	switch {
	case unit.IsTime() && t == gotype.OfUnit(unit):
		return func(b []byte, a *schema.AvroType, v reflect.Value) ([]byte, error) { return encodeTime(b, a, v, unit) }
	case isDecimal(a), isBigDecimal(a), isVariableDecimal(a):
		if t == gotype.Decimal {
			return encodeDecimal
		}
	case isString && isText(t):
		return encodeMarshaler
	case isString && t.Kind() == reflect.String:
		return encodeString
	case a.Kind() == "boolean" && t.Kind() == reflect.Bool:
		return encodeBool
	case isInteger(a) && gotype.IsInteger(t) && t != gotype.Duration:
		return encodeInteger
	case (a.Kind() == "float" || a.Kind() == "double") && gotype.IsFloat(t):
		return encodeFloat
	case isBinary(a) && (gotype.IsBytes(t) || isByteArray(t)):
		return encodeBytes
	}
	return nil
}

func encodeBool(b []byte, _ *schema.AvroType, v reflect.Value) ([]byte, error) {
	return schema.AppendBool(b, v.Bool()), nil
}

func encodeString(b []byte, a *schema.AvroType, v reflect.Value) ([]byte, error) {
	return appendText(b, a, v.String())
}

func encodeBytes(b []byte, a *schema.AvroType, v reflect.Value) ([]byte, error) {
	return appendBinary(b, a, v.Bytes())
}

func encodeMarshaler(b []byte, a *schema.AvroType, v reflect.Value) ([]byte, error) {
	text, err := v.Addr().Interface().(encoding.TextMarshaler).MarshalText()
	if err != nil {
		return nil, err
	}
	return appendText(b, a, string(text))
}

func encodeInteger(b []byte, a *schema.AvroType, v reflect.Value) ([]byte, error) {
	if v.CanInt() {
		return appendInteger(b, a, v.Int())
	}
	if v.Uint() > math.MaxInt64 {
		return nil, gotype.Misfit(v.Uint(), a.Kind())
	}
	return appendInteger(b, a, int64(v.Uint()))
}

func encodeFloat(b []byte, a *schema.AvroType, v reflect.Value) ([]byte, error) {
	if a.Kind() == "double" {
		return schema.AppendDouble(b, v.Float()), nil
	}
	if !gotype.FitsFloat32(v.Float()) {
		return nil, gotype.Misfit(v.Float(), a.Kind())
	}
	return schema.AppendFloat(b, float32(v.Float())), nil
}

// encodeTime drops what is finer than the unit, as Java does. Otherwise, it would refuse most results of time.Now.
func encodeTime(b []byte, a *schema.AvroType, v reflect.Value, unit schema.TimeUnit) ([]byte, error) {
	length := unit.Time(1).Sub(unit.Time(0))
	if v.Type() == gotype.Duration {
		return appendInteger(b, a, v.Int()/int64(length))
	}
	t := *v.Addr().Interface().(*time.Time)
	isZoneless := unit == schema.Days || strings.HasPrefix(a.Logical().Name, "local-")
	if isZoneless {
		_, offset := t.Zone()
		t = t.Add(time.Duration(offset) * time.Second)
	}
	t = t.Truncate(length)
	var n int64
	if unit == schema.Days {
		n = t.Unix() / int64(length/time.Second)
	} else {
		n = t.Unix()*int64(time.Second/length) + int64(t.Nanosecond())/int64(length)
	}
	if !unit.Time(n).Equal(t) {
		return nil, gotype.Misfit(t, describe(a))
	}
	return appendInteger(b, a, n)
}

func encodeDecimal(b []byte, a *schema.AvroType, v reflect.Value) ([]byte, error) {
	d := v.Addr().Interface().(*decimal.Decimal)
	number := exact.Number{Unscaled: d.Coefficient(), Scale: -int(d.Exponent())}
	if err := gotype.CheckScale(int64(number.Scale)); err != nil {
		return nil, err
	}
	switch {
	case !number.Within(exact.MaxDigits):
		return nil, fmt.Errorf("the decimal has more than %d digits", exact.MaxDigits)
	case a.Kind() == "record":
		return schema.AppendBytes(schema.AppendLong(b, int64(number.Scale)), number.Bytes()), nil
	case isBigDecimal(a):
		content := schema.AppendLong(schema.AppendBytes(nil, number.Bytes()), int64(number.Scale))
		return schema.AppendBytes(b, content), nil
	}
	number, err := number.Fit(cmp.Or(a.Logical().Precision, exact.MaxDigits), a.Logical().Scale)
	if err != nil {
		return nil, err
	}
	return appendBinary(b, a, exact.AppendExtended(nil, number.Bytes(), a.Size()))
}

func appendInteger(b []byte, a *schema.AvroType, n int64) ([]byte, error) {
	if a.Kind() == "int" && n != int64(int32(n)) {
		return nil, gotype.Misfit(n, a.Kind())
	}
	return schema.AppendLong(b, n), nil
}

func appendString(b []byte, text string) ([]byte, error) {
	if !utf8.ValidString(text) {
		return nil, errUTF8
	}
	return schema.AppendBytes(b, text), nil
}

// appendText appends a string or the symbol of an enum.
func appendText(b []byte, a *schema.AvroType, text string) ([]byte, error) {
	if a.Kind() == "string" {
		return appendString(b, text)
	}
	i := slices.Index(a.Symbols(), text)
	if i < 0 {
		return nil, unknownSymbol(a, text)
	}
	return schema.AppendLong(b, int64(i)), nil
}

func unknownSymbol(enum *schema.AvroType, text string) error {
	return fmt.Errorf("enum %s has no symbol %.60q", enum.Name(), text)
}

func appendBinary(b []byte, a *schema.AvroType, content []byte) ([]byte, error) {
	if a.Kind() == "bytes" {
		return schema.AppendBytes(b, content), nil
	}
	if len(content) != a.Size() {
		return nil, fmt.Errorf("the value has %d bytes, but %s has %d", len(content), a.Name(), a.Size())
	}
	return append(b, content...), nil
}
