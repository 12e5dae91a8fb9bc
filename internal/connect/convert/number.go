package convert

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/decimal"
)

// FormatFloat formats a number as Java does: 100.0, 0.001 or 1.0E10. The bits argument is 32 or 64.
func FormatFloat(f float64, bits int) string {
	switch s := strconv.FormatFloat(f, 'e', -1, bits); s {
	case "+Inf":
		return "Infinity"
	case "-Inf":
		return "-Infinity"
	case "NaN":
		return s
	default:
		mantissa, exponent, _ := strings.Cut(s, "e")
		n, _ := strconv.Atoi(exponent)
		if -3 <= n && n < 7 || f == 0 {
			s = strconv.FormatFloat(f, 'f', -1, bits)
			if !strings.Contains(s, ".") {
				s += ".0"
			}
			return s
		}
		if !strings.Contains(mantissa, ".") {
			mantissa += ".0"
		}
		return mantissa + "E" + strconv.Itoa(n)
	}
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
