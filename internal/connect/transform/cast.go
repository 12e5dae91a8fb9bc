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

// newCast converts fields, or whole values, to another type. As in Java, an integer type drops the fraction. A number
// that is too large for the type is an error, although Java would change it.
func newCast(o *options, p part) function {
	types := map[string]connect.Type{} // by field; the empty name stands for the whole value
	for _, item := range o.requiredList("spec") {
		name, typeName, hasField := strings.Cut(item, ":")
		if !hasField {
			name, typeName = "", item
		}
		t, ok := castTypes[strings.ToLower(strings.TrimSpace(typeName))]
		if !ok || types[""] != 0 || !hasField && len(types) > 0 {
			o.invalid("spec", o.get("spec"), "use a type, or a list such as id:int64,name:string; the types are int8, int16, int32, int64, float32, float64, boolean and string")
			return nil
		}
		types[strings.TrimSpace(name)] = t
	}
	withDefaults := o.defaults(p)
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
					field = &connect.Schema{Type: t, Optional: field.Optional, Default: field.Default}
					changed[i].Schema = p.refill(old, i, field, func(v any) (any, error) { return cast(f.Schema, t, v) })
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
	case connect.TypeBoolean:
		n, ok := toInteger(value)
		return n != 0 || !ok, nil
	case connect.TypeFloat32, connect.TypeFloat64:
		f := toFloat(value)
		_, decimal := value.(connect.Decimal)
		if t == connect.TypeFloat64 && !(decimal && math.IsInf(f, 0)) {
			return f, nil
		} else if !math.IsInf(float64(float32(f)), 0) || math.IsInf(f, 0) && !decimal {
			return float32(f), nil
		}
	default:
		switch n, ok := toInteger(value); {
		case !ok:
		case t == connect.TypeInt64:
			return n, nil
		case t == connect.TypeInt32 && n == int64(int32(n)):
			return int32(n), nil
		case t == connect.TypeInt16 && n == int64(int16(n)):
			return int16(n), nil
		case t == connect.TypeInt8 && n == int64(int8(n)):
			return int8(n), nil
		}
	}
	return nil, errRange
}

var errRange = errors.New("the number is out of range for the new type")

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
		if !strings.EqualFold(s, "true") && !strings.EqualFold(s, "false") {
			return nil, invalid(errors.New("it is neither true nor false"))
		}
		return strings.EqualFold(s, "true"), nil
	case connect.TypeFloat32, connect.TypeFloat64:
		f, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
		if err != nil {
			return nil, invalid(err)
		}
		return cast(nil, t, f)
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
	case connect.Decimal:
		f, _ := strconv.ParseFloat(v.String(), 64)
		return f
	}
	if v := reflect.ValueOf(value); v.CanFloat() {
		return v.Float()
	}
	n, _ := toInteger(value)
	return float64(n)
}

// toInteger returns the integer part of a number. ok is false if it does not fit.
func toInteger(value any) (n int64, ok bool) {
	switch v := value.(type) {
	case bool:
		if v {
			return 1, true
		}
		return 0, true
	case connect.Decimal:
		return integerPart(v)
	}
	v := reflect.ValueOf(value)
	if v.CanInt() {
		return v.Int(), true
	}
	f := v.Float()
	return int64(f), f >= math.MinInt64 && f < math.MaxInt64
}

func integerPart(d connect.Decimal) (n int64, ok bool) {
	switch {
	case d.Unscaled.Sign() == 0 || d.Scale > d.Unscaled.BitLen(): // less than 1
		return 0, true
	case d.Scale <= -64:
		return 0, false
	}
	whole := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(d.Scale, -d.Scale))), nil)
	if d.Scale < 0 {
		whole.Mul(whole, d.Unscaled)
	} else {
		whole.Quo(d.Unscaled, whole)
	}
	return whole.Int64(), whole.IsInt64()
}
