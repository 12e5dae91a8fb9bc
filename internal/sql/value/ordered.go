package value

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"
)

// The first byte of a value in an ordered encoding.
const (
	firstNull = iota
	notNull
	lastNull
)

// AppendOrdered appends an encoding of a scalar in a column of some kind, whose bytes have the order of Compare. Equal values have the
// same one, and none is the start of another. Continuous queries keep it in their stores, so it never changes.
func AppendOrdered(b []byte, v Value, kind Kind, isDescending, nullsFirst bool) []byte {
	switch {
	case v.IsNull() && nullsFirst:
		return append(b, firstNull)
	case v.IsNull():
		return append(b, lastNull)
	}
	b = append(b, notNull)
	start := len(b)
	switch {
	case kind == Double:
		b = appendOrderedDouble(b, v.Float())
	case kind == Decimal:
		b = appendOrderedDecimal(b, v)
	case v.isText():
		b = append(append(b, strings.ReplaceAll(v.Text(), "\x00", "\x00\xff")...), 0, 0)
	case kind.IsTime():
		b = binary.BigEndian.AppendUint32(appendOrderedInteger(b, v.n), uint32(v.nanos()))
	default:
		b = appendOrderedInteger(b, v.n)
	}
	if isDescending {
		invert(b[start:])
	}
	return b
}

// AppendNearKey is like AppendKey, but integers and times that are near each other get encodings that are. A store with rising ids then
// only grows at its end. The result cannot be decoded.
func AppendNearKey(b []byte, v Value) []byte {
	if v.Kind().IsTime() {
		return binary.BigEndian.AppendUint32(appendOrderedInteger(append(b, byte(v.Kind())), v.n), uint32(v.nanos()))
	}
	if v.Kind() == Bigint || v.Kind() == Decimal {
		if whole, isWhole := v.AsBigint(); isWhole {
			return appendOrderedInteger(append(b, byte(Bigint)), whole.n)
		}
	}
	return AppendKey(b, v)
}

func invert(b []byte) {
	for i := range b {
		b[i] = ^b[i]
	}
}

// appendOrderedInteger begins with a byte for the sign and the length.
func appendOrderedInteger(b []byte, n int64) []byte {
	const zero = 0x80
	size := 0
	for rest := max(n, ^n); rest != 0; rest >>= 8 {
		size++
	}
	if n < 0 {
		b = append(b, byte(zero-1-size))
	} else {
		b = append(b, byte(zero+size))
	}
	for shift := 8 * (size - 1); shift >= 0; shift -= 8 {
		b = append(b, byte(n>>shift))
	}
	return b
}

func appendOrderedDouble(b []byte, f float64) []byte {
	const sign = 1 << 63
	bits := math.Float64bits(f) | sign
	if math.IsNaN(f) {
		bits = math.MaxUint64
	} else if f < 0 {
		bits = ^bits
	}
	return binary.BigEndian.AppendUint64(b, bits)
}

// appendOrderedDecimal appends the sign, the place of the first digit, and the digits up to the last that is not 0.
func appendOrderedDecimal(b []byte, v Value) []byte {
	sign := v.Sign()
	if b = append(b, byte(sign+1)); sign == 0 {
		return b
	}
	var buffer [32]byte
	whole, fraction, _ := bytes.Cut(bytes.TrimPrefix(v.appendDecimal(buffer[:0]), []byte("-")), []byte("."))
	digits := bytes.TrimLeft(append(whole, fraction...), "0")
	start := len(b)
	b = appendOrderedInteger(b, int64(len(digits)-len(fraction)))
	if b = append(append(b, bytes.TrimRight(digits, "0")...), 0); sign < 0 {
		invert(b[start:])
	}
	return b
}
