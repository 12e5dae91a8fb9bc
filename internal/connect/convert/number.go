package convert

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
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
func DecimalBytes(d connect.Decimal) []byte {
	n := d.Unscaled
	if n.Sign() >= 0 {
		return append(make([]byte, 0, 9), leadingZero(n.Bytes())...)
	}
	size := new(big.Int).Not(n).BitLen()/8 + 1
	return new(big.Int).Add(n, new(big.Int).Lsh(big.NewInt(1), uint(size*8))).FillBytes(make([]byte, size))
}

// leadingZero prepends a zero byte if the highest bit is set, so that the number is not read as negative.
func leadingZero(b []byte) []byte {
	if len(b) == 0 || b[0] >= 0x80 {
		return append([]byte{0}, b...)
	}
	return b
}

// DecimalOf returns the decimal number whose unscaled value is b, interpreted as a big-endian two's complement integer.
func DecimalOf(b []byte, scale int) connect.Decimal {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(len(b)*8)))
	}
	return connect.Decimal{Unscaled: n, Scale: scale}
}

// maxRescale limits the number of digits that Rescale adds or removes.
const maxRescale = 10_000

// Rescale returns the same number with a different scale. ok is false if digits would be lost.
func Rescale(d connect.Decimal, scale int) (result connect.Decimal, ok bool) {
	difference := scale - d.Scale
	if difference == 0 {
		return d, true
	}
	if difference > maxRescale || difference < -maxRescale {
		return d, false
	}
	factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(difference, -difference))), nil)
	if difference > 0 {
		return connect.Decimal{Unscaled: factor.Mul(factor, d.Unscaled), Scale: scale}, true
	}
	quotient, rest := new(big.Int).QuoRem(d.Unscaled, factor, new(big.Int))
	return connect.Decimal{Unscaled: quotient, Scale: scale}, rest.Sign() == 0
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
func FitsFloat(text string) bool {
	if len(text) <= 15 && !strings.ContainsAny(text, "eE") {
		return true
	}
	f, err := strconv.ParseFloat(text, 64)
	digits := significant(text)
	return err == nil && (digits == significant(strconv.FormatFloat(f, 'e', -1, 64)) || digits == significant(strconv.FormatFloat(f, 'e', len(digits)-1, 64)))
}

// significant returns the digits of a number, without the exponent and without zeros at either end.
func significant(text string) string {
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		text = text[:i]
	}
	return strings.Trim(strings.Replace(text, ".", "", 1), "+-0")
}
