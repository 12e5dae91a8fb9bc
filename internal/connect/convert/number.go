package convert

import (
	"bytes"
	"fmt"
	"math"
	"strconv"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/decimal"
)

// FormatFloat formats a number as Java does: 100.0, 0.001 or 1.0E10. The bits argument is 32 or 64.
func FormatFloat(f float64, bits int) string {
	var buffer [32]byte
	return string(AppendFloat(buffer[:0], f, bits))
}

// AppendFloat appends the text that FormatFloat returns.
func AppendFloat(b []byte, f float64, bits int) []byte {
	if bits == 32 {
		f = float64(float32(f))
	}
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return append(b, "NaN"...)
	case math.IsInf(f, 1):
		return append(b, "Infinity"...)
	case math.IsInf(f, -1):
		return append(b, "-Infinity"...)
	case size == 0 || 1e-3 <= size && size < 1e7:
		return withPoint(strconv.AppendFloat(b, f, 'f', -1, bits), len(b))
	}
	var buffer [32]byte
	mantissa, exponent, _ := bytes.Cut(strconv.AppendFloat(buffer[:0], f, 'e', -1, bits), []byte("e"))
	n, _ := strconv.Atoi(string(exponent))
	b = withPoint(append(b, mantissa...), len(b))
	return strconv.AppendInt(append(b, 'E'), int64(n), 10)
}

// withPoint appends ".0" unless the digits in b[start:] have a point.
func withPoint(b []byte, start int) []byte {
	if bytes.IndexByte(b[start:], '.') < 0 {
		return append(b, ".0"...)
	}
	return b
}

// DecimalBytes returns the unscaled value in the format of Java's BigInteger: two's complement, big-endian, and as
// short as possible.
func DecimalBytes(d connect.Decimal) []byte { return decimal.Number(d).Bytes() }

// DecimalOf returns the decimal number whose unscaled value is b, interpreted as a big-endian two's complement integer.
func DecimalOf(b []byte, scale int) connect.Decimal {
	return connect.Decimal(decimal.FromBytes(b, scale))
}

// Rescale returns the same number with a different scale. ok is false if digits would be lost.
func Rescale(d connect.Decimal, scale int) (result connect.Decimal, ok bool) {
	rescaled, ok := decimal.Number(d).Rescale(scale)
	return connect.Decimal(rescaled), ok
}

// scaleOf returns the scale of a decimal schema.
func scaleOf(schema *connect.Schema) (int, error) {
	scale, err := strconv.Atoi(schema.Parameters[connect.ScaleParameter])
	if err != nil {
		return 0, errNoScale
	}
	return scale, nil
}

// checkRange returns an error if n does not fit the schema, which must have an integer type.
func checkRange(schema *connect.Schema, n int64) error {
	bits := [...]int{connect.TypeInt8: 8, connect.TypeInt16: 16, connect.TypeInt32: 32, connect.TypeInt64: 64}[schema.Type]
	if n>>(bits-1) != 0 && n>>(bits-1) != -1 {
		return fmt.Errorf("the number %d is out of range for the schema type %s", n, typeNames[schema.Type])
	}
	return nil
}

// FitsFloat reports whether a number in decimal notation keeps all its digits when it is stored in a float64.
func FitsFloat(text string) bool { return decimal.FitsFloat(text, 64) }
