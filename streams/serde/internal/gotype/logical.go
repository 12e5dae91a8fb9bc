package gotype

import (
	"fmt"
	"math"
	"reflect"
	"time"

	"github.com/shopspring/decimal"

	exact "github.com/gregorhq/gregor/internal/base/decimal"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// The Go types of logical types.
var (
	Time     = reflect.TypeFor[time.Time]()
	Duration = reflect.TypeFor[time.Duration]()
	Decimal  = reflect.TypeFor[decimal.Decimal]()
)

// Names of logical types.
const (
	ConnectDecimal  = "org.apache.kafka.connect.data.Decimal"
	VariableDecimal = "io.debezium.data.VariableScaleDecimal"
	MicroDuration   = "io.debezium.time.MicroDuration"
	ZonedTimestamp  = "io.debezium.time.ZonedTimestamp"
)

// Units has the units of logical types, by name. A duration counts like a time of day.
var Units = map[string]schema.TimeUnit{
	"org.apache.kafka.connect.data.Date":      schema.Days,
	"org.apache.kafka.connect.data.Time":      schema.ClockMillis,
	"org.apache.kafka.connect.data.Timestamp": schema.Millis,
	"io.debezium.time.Date":                   schema.Days,
	"io.debezium.time.Time":                   schema.ClockMillis,
	"io.debezium.time.MicroTime":              schema.ClockMicros,
	"io.debezium.time.NanoTime":               schema.ClockNanos,
	"io.debezium.time.Timestamp":              schema.Millis,
	"io.debezium.time.MicroTimestamp":         schema.Micros,
	"io.debezium.time.NanoTimestamp":          schema.Nanos,
	"io.debezium.time.NanoDuration":           schema.ClockNanos,
	MicroDuration:                             schema.ClockMicros,
}

// Debezium writes these numbers for PostgreSQL's infinite timestamps, whatever the unit. In Go, they count microseconds,
// so that every kind of infinity fits the default unit of a store.
const (
	infinity      = 9223372036825200000
	minusInfinity = -9223372036832400000
)

// OfUnit returns the Go type for numbers with the unit of a time.
func OfUnit(unit schema.TimeUnit) reflect.Type {
	if _, isClock := unit.Convert(0, schema.ClockNanos); isClock {
		return Duration
	}
	return Time
}

// SetTime stores the time or duration that n stands for.
func SetTime(v reflect.Value, n int64, unit schema.TimeUnit) error {
	if v.Type() != OfUnit(unit) {
		return fmt.Errorf("cannot read a time into %v: use %v", v.Type(), OfUnit(unit))
	}
	if v.Type() == Duration {
		nanoseconds, ok := unit.Convert(n, schema.ClockNanos)
		if !ok {
			return Misfit(n, v.Type())
		}
		v.SetInt(nanoseconds)
		return nil
	}
	switch {
	case n == infinity, unit == schema.Days && n == math.MaxInt32:
		n, unit = infinity, schema.Micros
	case n == minusInfinity, unit == schema.Days && n == math.MinInt32:
		n, unit = minusInfinity, schema.Micros
	case unit == schema.Days && n != int64(int32(n)):
		return Misfit(n, v.Type())
	}
	*v.Addr().Interface().(*time.Time) = unit.Time(n)
	return nil
}

// ParseTime stores a time that is written in RFC 3339, or is infinite.
func ParseTime(v reflect.Value, text string) error {
	switch text {
	case "infinity":
		return SetTime(v, infinity, schema.Micros)
	case "-infinity":
		return SetTime(v, minusInfinity, schema.Micros)
	}
	return v.Addr().Interface().(*time.Time).UnmarshalText([]byte(text))
}

// SetDecimal stores a decimal in a Decimal, or in an integer that can hold it. The unscaled value is in two's complement.
func SetDecimal(v reflect.Value, unscaled []byte, scale int64) error {
	if len(unscaled) == 0 || len(unscaled) > exact.MaxDigits {
		return fmt.Errorf("invalid decimal of %d bytes", len(unscaled))
	}
	if err := CheckScale(scale); err != nil {
		return err
	}
	d := decimal.NewFromBigInt(exact.FromBytes(unscaled, 0).Unscaled, int32(-scale))
	switch {
	case v.Type() == Decimal:
		v.Set(reflect.ValueOf(d))
	case !IsInteger(v.Type()) || v.Type() == Duration:
		return fmt.Errorf("cannot read a decimal into %v: use %v", v.Type(), Decimal)
	case d.IsInteger() && d.BigInt().IsInt64():
		return SetInteger(v, d.IntPart())
	case d.IsInteger() && d.BigInt().IsUint64() && v.Kind() == reflect.Uint64:
		v.SetUint(d.BigInt().Uint64())
	default:
		return Misfit(d, v.Type())
	}
	return nil
}

// ParseDecimal stores a decimal that is written as text.
func ParseDecimal(v reflect.Value, text string) error {
	if len(text) > 2*exact.MaxDigits {
		return fmt.Errorf("invalid decimal of %d bytes", len(text))
	}
	d, err := decimal.NewFromString(text)
	if err != nil {
		return fmt.Errorf("the decimal %.40q is invalid, or its scale exceeds the limit of %d", text, exact.MaxDigits)
	}
	v.Set(reflect.ValueOf(d))
	return CheckScale(-int64(d.Exponent()))
}

// CheckScale refuses numbers such as 1e2000000000, with which one addition would take gigabytes.
func CheckScale(scale int64) error {
	if scale > exact.MaxDigits || scale < -exact.MaxDigits {
		return fmt.Errorf("the decimal's scale %d exceeds the limit of %d", scale, exact.MaxDigits)
	}
	return nil
}

// SetInteger stores n in an integer, a float or a Decimal, if that can hold it exactly.
func SetInteger(v reflect.Value, n int64) error {
	switch {
	case v.CanInt() && !v.OverflowInt(n):
		v.SetInt(n)
	case v.CanUint() && n >= 0 && !v.OverflowUint(uint64(n)):
		v.SetUint(uint64(n))
	case v.CanFloat() && float64(n) < 1<<63 && int64(float64(n)) == n:
		return SetFloat(v, float64(n))
	case v.Type() == Decimal:
		v.Set(reflect.ValueOf(decimal.NewFromInt(n)))
	default:
		return Misfit(n, v.Type())
	}
	return nil
}

// SetFloat is like SetInteger, for a floating-point number.
func SetFloat(v reflect.Value, f float64) error {
	switch {
	case v.Kind() == reflect.Float64, v.Kind() == reflect.Float32 && FitsFloat32(f):
		v.SetFloat(f)
	case v.Type() == Decimal && !math.IsNaN(f) && !math.IsInf(f, 0):
		v.Set(reflect.ValueOf(decimal.NewFromFloat(f)))
	case IsInteger(v.Type()) && f == math.Trunc(f) && math.Abs(f) < 1<<63:
		return SetInteger(v, int64(f))
	default:
		return Misfit(f, v.Type())
	}
	return nil
}

// FitsFloat32 reports whether a float32 holds f exactly.
func FitsFloat32(f float64) bool { return float64(float32(f)) == f || math.IsNaN(f) }

// Misfit returns the error for a value that a type cannot hold.
func Misfit(value, into any) error {
	return fmt.Errorf("the value %.60s does not fit %v", fmt.Sprint(value), into)
}
