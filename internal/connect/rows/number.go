package rows

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/big"
	"math/bits"
	"strconv"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/decimal"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// int128 is the unscaled value of a decimal, in two's complement.
type int128 struct{ high, low uint64 }

// powersOfTen has the powers from 0 to MaxPrecision.
var powersOfTen = func() (powers [MaxPrecision + 1]int128) {
	powers[0].low = 1
	for i := range MaxPrecision {
		powers[i+1] = powers[i].times(10)
	}
	return powers
}()

func (n int128) times(factor uint64) int128 {
	carry, low := bits.Mul64(n.low, factor)
	return int128{n.high*factor + carry, low}
}

func (n int128) negated() int128 {
	low, borrow := bits.Sub64(0, n.low, 0)
	return int128{-n.high - borrow, low}
}

// appendBytes appends all 16 bytes, the most significant one first.
func (n int128) appendBytes(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, n.high)
	return binary.BigEndian.AppendUint64(b, n.low)
}

// appendDigits appends the number in base 10.
func (n int128) appendDigits(b []byte) []byte {
	if int64(n.high) < 0 {
		b, n = append(b, '-'), n.negated()
	}
	if n.high == 0 {
		return strconv.AppendUint(b, n.low, 10)
	}
	const lowDigits, divisor = 19, 1e19 // high is at most 2^63, so the quotient fits
	quotient, rest := bits.Div64(n.high, n.low, divisor)
	var buffer [lowDigits]byte
	low := strconv.AppendUint(buffer[:0], rest, 10)
	b = strconv.AppendUint(b, quotient, 10)
	b = append(b, zeros[:lowDigits-len(low)]...)
	return append(b, low...)
}

// int128Of reads a stored decimal.
func int128Of(v parquet.Value) (n int128) {
	switch v.Kind() {
	case parquet.Int32:
		return int128{uint64(v.Int32() >> 31), uint64(v.Int32())}
	case parquet.Int64:
		return int128{uint64(v.Int64() >> 63), v.Uint64()}
	}
	if b := v.ByteArray(); len(b) == decimalWidth {
		return int128{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
	}
	for i, b := range v.ByteArray() {
		if i == 0 && b >= 0x80 {
			n = int128{math.MaxUint64, math.MaxUint64}
		}
		n = int128{n.high<<8 | n.low>>56, n.low<<8 | uint64(b)}
	}
	return n
}

// arena holds the bytes of one row's values.
type arena []byte

func (a *arena) decimal(n int128, precision int) parquet.Value {
	kind, size := physicalDecimal(precision)
	switch kind {
	case parquet.Int32:
		return parquet.Int32Value(int32(n.low))
	case parquet.Int64:
		return parquet.Int64Value(int64(n.low))
	}
	*a = n.appendBytes(*a)
	return parquet.FixedLenByteArrayValue((*a)[len(*a)-size:])
}

// Rescale returns a stored decimal as a value of a type with more places. It reports whether that type holds it.
func Rescale(v parquet.Value, from, to Type) (_ parquet.Value, ok bool) {
	n, places := int128Of(v), to.Scale-from.Scale
	isNegative := int64(n.high) < 0
	if isNegative {
		n = n.negated()
	}
	if places < 0 || places > to.Precision {
		return parquet.Value{}, false
	}
	if limit := powersOfTen[to.Precision-places]; n.high > limit.high || n.high == limit.high && n.low >= limit.low {
		return parquet.Value{}, false
	}
	for range places {
		n = n.times(10)
	}
	if isNegative {
		n = n.negated()
	}
	return new(arena).decimal(n, to.Precision), true
}

// exactDecimal returns a number's unscaled value, if a decimal of that size holds it. A float stands for its shortest text.
func exactDecimal(value any, precision, scale int) (_ int128, ok bool) {
	if n, ok := integer(value); ok {
		return shifted(n, scale, precision)
	}
	if f, ok := value.(float64); ok && isFinite(f) {
		digits, exponent := digitsOf(f)
		return shifted(digits, exponent+scale, precision)
	}
	d, ok := debezium.Number(value)
	if !ok {
		return int128{}, false
	}
	return fitDecimal(d.Unscaled, d.Scale, precision, scale)
}

// AppendDecimal appends digits / 10^places as a column with MaxPrecision and that scale stores it. It reports whether the column
// holds the number exactly.
func AppendDecimal(b []byte, digits *big.Int, places, scale int) (_ []byte, ok bool) {
	n, ok := fitDecimal(digits, places, MaxPrecision, scale)
	return n.appendBytes(b), ok
}

// fitDecimal is exactDecimal for digits / 10^places.
func fitDecimal(digits *big.Int, places, precision, scale int) (_ int128, ok bool) {
	if digits.IsInt64() {
		return shifted(digits.Int64(), scale-places, precision)
	}
	copied := new(big.Int).Set(digits) // so that a caller's small number can stay on its stack
	n, err := unscaled(connect.Decimal{Unscaled: copied, Scale: places}, scale, precision)
	if err != nil {
		return int128{}, false
	}
	return int128Of(parquet.ByteArrayValue(twosComplement(n, decimalWidth))), true
}

// shifted returns n × 10^places, if that is an integer with at most that many digits.
func shifted(n int64, places, digits int) (_ int128, ok bool) {
	if n == 0 {
		return int128{}, true
	}
	for ; places < 0 && n%10 == 0; places++ {
		n /= 10
	}
	if places < 0 || places > digits {
		return int128{}, false
	}
	magnitude := uint64(max(n, -n))
	if limit := powersOfTen[digits-places]; limit.high == 0 && magnitude >= limit.low {
		return int128{}, false
	}
	result := powersOfTen[places].times(magnitude)
	if n < 0 {
		return result.negated(), true
	}
	return result, true
}

// digitsOf returns the shortest digits × 10^exponent that stands for a finite float.
func digitsOf(f float64) (digits int64, exponent int) {
	// Most numbers have few places. No two numbers with up to 15 digits have the same float, so one that gives f is the shortest.
	const places, unit = 6, 1e6
	if n := math.Round(f * unit); n != 0 && math.Abs(n) < 1e15 && n/unit == f {
		digits, exponent = int64(n), -places
		for ; digits%10 == 0; exponent++ {
			digits /= 10
		}
		return digits, exponent
	}
	var buffer [32]byte
	text := strconv.AppendFloat(buffer[:0], math.Abs(f), 'e', -1, 64)
	e := bytes.IndexByte(text, 'e')
	exponent, _ = strconv.Atoi(string(text[e+1:]))
	for _, digit := range text[:e] {
		if digit != '.' {
			digits = 10*digits + int64(digit-'0')
			exponent--
		}
	}
	if f < 0 {
		digits = -digits
	}
	return digits, exponent + 1
}

func isFinite(f float64) bool { return !math.IsNaN(f) && !math.IsInf(f, 0) }

// exactInteger returns a number such as 5 or 5.0, if 64 bits hold it.
func exactInteger(value any) (_ int64, ok bool) {
	if n, ok := integer(value); ok {
		return n, true
	}
	n, ok := exactDecimal(value, MaxPrecision, 0)
	return int64(n.low), ok && int64(n.high) == int64(n.low)>>63
}

// exactFloat returns a number, if a float of 32 or 64 bits keeps all its digits.
func exactFloat(value any, size int) (_ float64, ok bool) {
	switch v := value.(type) {
	case float32:
		return float64(v), true
	case float64:
		return v, size == 64 || !isFinite(v) || decimal.FitsFloat(strconv.FormatFloat(v, 'e', -1, 64), size)
	}
	if n, ok := integer(value); ok {
		magnitude := uint64(max(n, -n))
		significant := bits.Len64(magnitude) - bits.TrailingZeros64(magnitude)
		return float64(n), significant <= 24 || size == 64 && significant <= 53
	}
	d, ok := debezium.Number(value)
	if !ok {
		return 0, false
	}
	text := d.String()
	f, err := strconv.ParseFloat(text, size)
	return f, err == nil && decimal.FitsFloat(text, size)
}
