package transform

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

var castTypes = map[string]connect.Type{
	"int8": connect.TypeInt8, "int16": connect.TypeInt16, "int32": connect.TypeInt32, "int64": connect.TypeInt64,
	"float32": connect.TypeFloat32, "float64": connect.TypeFloat64, "boolean": connect.TypeBoolean, "string": connect.TypeString,
}

// newCast converts fields, or whole values, to another type. Like Java, it drops the high bits of integers that are too
// large.
func newCast(o *options, p part) function {
	types := map[string]connect.Type{} // by field; the empty name stands for the whole value
	for _, item := range o.requiredList("spec") {
		name, typeName, hasField := strings.Cut(item, ":")
		if !hasField {
			name, typeName = "", item
		}
		t, ok := castTypes[strings.ToLower(strings.TrimSpace(typeName))]
		if !ok || types[""] != 0 || !hasField && len(types) > 0 {
			o.invalid("spec", o.config["spec"], "use a type, or a list such as id:int64,name:string; the types are int8, int16, int32, int64, float32, float64, boolean and string")
			return nil
		}
		types[strings.TrimSpace(name)] = t
	}
	withDefaults := o.defaults()
	schemas := derived{}
	whole := types[""]
	return func(r *connect.Record) (*connect.Record, error) {
		schema, value := p.get(r)
		if value == nil {
			return r, nil
		}
		if whole != 0 {
			result, err := cast(schema, whole, value)
			if err != nil || schema == nil {
				return p.set(r, nil, result), err
			}
			schema, err = schemas.get(schema, func(s *connect.Schema) (*connect.Schema, error) { return castSchema(s, whole) })
			return p.set(r, schema, result), err
		}
		s, m, err := fields(schema, value)
		if err != nil {
			return nil, err
		}
		if s == nil {
			m = cloneMap(m)
			for name, t := range types {
				if m[name], err = cast(nil, t, m[name]); err != nil {
					return nil, fmt.Errorf("%s: %w", name, err)
				}
			}
			return p.set(r, nil, m), nil
		}
		schema, err = schemas.get(s.Schema, func(old *connect.Schema) (*connect.Schema, error) {
			changed := make([]connect.Field, len(old.Fields))
			for i, f := range old.Fields {
				changed[i] = f
				if t := types[f.Name]; t != 0 {
					field, err := castSchema(f.Schema, t)
					if err != nil {
						return nil, fmt.Errorf("%s: %w", f.Name, err)
					}
					changed[i].Schema = &connect.Schema{Type: t, Optional: field.Optional, Default: field.Default}
				}
			}
			return withFields(old, changed)
		})
		if err != nil {
			return nil, err
		}
		result := withDefaults.copyStruct(s, schema)
		for i, f := range s.Schema.Fields {
			if t := types[f.Name]; t != 0 {
				if result.Values[i], err = cast(f.Schema, t, result.Values[i]); err != nil {
					return nil, fmt.Errorf("%s: %w", f.Name, err)
				}
			}
		}
		return p.set(r, schema, result), nil
	}
}

// castSchema returns a copy of s whose type is changed to t. If the schema has a logical type, the copy omits that
// type's name and parameters.
func castSchema(s *connect.Schema, t connect.Type) (*connect.Schema, error) {
	result := *s
	result.Type = t
	switch s.Name {
	case connect.DecimalName, connect.DateName, connect.TimeName, connect.TimestampName:
		result.Name, result.Version, result.Parameters = "", 0, nil
	}
	var err error
	result.Default, err = cast(s, t, s.Default)
	return &result, err
}

// cast converts a value to the type t. schema is the value's current schema, or nil.
func cast(schema *connect.Schema, t connect.Type, value any) (any, error) {
	switch v := value.(type) {
	case nil:
		return nil, nil
	case []any, map[string]any, map[any]any, *connect.Struct:
		return nil, fmt.Errorf("cannot convert %s to another type", describe(value))
	case []byte:
		if t == connect.TypeString {
			return base64.StdEncoding.EncodeToString(v), nil
		}
		return nil, errors.New("cannot convert bytes to a number or boolean")
	case time.Time:
		if t == connect.TypeString {
			return convert.FormatText(schema, v), nil
		}
		n := v.UnixMilli()
		if schema != nil && schema.Name == connect.DateName {
			n /= 24 * 60 * 60 * 1000
		}
		value = n
	case string:
		return parseAs(t, v)
	}
	switch t {
	case connect.TypeString:
		return convert.FormatText(schema, value), nil
	case connect.TypeFloat32:
		return float32(toFloat(value)), nil
	case connect.TypeFloat64:
		return toFloat(value), nil
	case connect.TypeBoolean:
		return toInteger(value, 64) != 0, nil
	case connect.TypeInt8:
		return int8(toInteger(value, 32)), nil
	case connect.TypeInt16:
		return int16(toInteger(value, 32)), nil
	case connect.TypeInt32:
		return int32(toInteger(value, 32)), nil
	}
	return toInteger(value, 64), nil
}

func parseAs(t connect.Type, s string) (any, error) {
	invalid := func(err error) error {
		var number *strconv.NumError
		if errors.As(err, &number) {
			err = number.Err
		}
		return fmt.Errorf("cannot convert %q: %w", s, err)
	}
	switch t {
	case connect.TypeString:
		return s, nil
	case connect.TypeBoolean:
		return strings.EqualFold(s, "true"), nil
	case connect.TypeFloat32, connect.TypeFloat64:
		f, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
		if err != nil && !errors.Is(err, strconv.ErrRange) {
			return nil, invalid(err)
		}
		if t == connect.TypeFloat32 {
			return float32(f), nil
		}
		return f, nil
	}
	bits := map[connect.Type]int{connect.TypeInt8: 8, connect.TypeInt16: 16, connect.TypeInt32: 32, connect.TypeInt64: 64}[t]
	n, err := strconv.ParseInt(s, 10, bits)
	if err != nil {
		return nil, invalid(err)
	}
	return cast(nil, t, n)
}

func toFloat(value any) float64 {
	switch v := value.(type) {
	case bool:
		return float64(toInteger(v, 64))
	case connect.Decimal:
		f, _ := strconv.ParseFloat(v.String(), 64)
		return f
	}
	if v := reflect.ValueOf(value); v.CanFloat() {
		return v.Float()
	}
	return float64(toInteger(value, 64))
}

// toInteger returns the integer part of a number. As in Java, an integer loses its high bits, and a floating-point
// number that is too large for the given number of bits is clamped to the integer range.
func toInteger(value any, bits int) int64 {
	switch v := value.(type) {
	case bool:
		if v {
			return 1
		}
		return 0
	case connect.Decimal:
		return integerPart(v)
	}
	v := reflect.ValueOf(value)
	if v.CanInt() {
		return v.Int()
	}
	f := v.Float()
	largest := int64(1)<<(bits-1) - 1
	switch {
	case math.IsNaN(f):
		return 0
	case f >= float64(largest):
		return largest
	case f <= float64(-largest-1):
		return -largest - 1
	}
	return int64(f)
}

// integerPart returns the lowest 64 bits of the integer part.
func integerPart(d connect.Decimal) int64 {
	switch {
	case d.Scale <= -64 || d.Scale > d.Unscaled.BitLen(): // a multiple of 10^64 (low 64 bits zero), or less than 1
		return 0
	case d.Scale == 0:
		return lowBits(d.Unscaled)
	}
	factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(d.Scale, -d.Scale))), nil)
	if d.Scale < 0 {
		return lowBits(factor.Mul(factor, d.Unscaled))
	}
	return lowBits(factor.Quo(d.Unscaled, factor))
}

func lowBits(n *big.Int) int64 {
	low := new(big.Int).And(n, new(big.Int).SetUint64(math.MaxUint64)) // And treats negative numbers as two's complement
	return int64(low.Uint64())
}
