// Package decimal implements exact decimal numbers as Java's BigDecimal, Avro and Protobuf store them. It is separate
// from package schema so that the connector API can use it without depending on the parsers of schemas.
package decimal

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// Number is the number Unscaled / 10^Scale. It keeps trailing zeros.
type Number struct {
	Unscaled *big.Int
	Scale    int
}

const (
	// MaxDigits limits the number of digits that Rescale adds or removes.
	MaxDigits = 10_000
	// maxExponent is the largest exponent that Parse accepts, as in Java.
	maxExponent = 1<<31 - 1
)

// Parse parses a number such as "-10.50" or "1e400".
func Parse(s string) (Number, error) {
	invalid := func() error { return fmt.Errorf("invalid decimal number %q", s) }
	digits, exponent := s, 0
	if i := strings.IndexAny(s, "eE"); i >= 0 {
		n, err := strconv.Atoi(s[i+1:])
		if err != nil || n > maxExponent || n < -maxExponent {
			return Number{}, invalid()
		}
		digits, exponent = s[:i], n
	}
	whole, fraction, _ := strings.Cut(digits, ".")
	sign := strings.TrimLeft(whole, "+-")
	if sign+fraction == "" || len(whole)-len(sign) > 1 || strings.Trim(sign+fraction, "0123456789") != "" {
		return Number{}, invalid()
	}
	if n, err := strconv.ParseInt(whole+fraction, 10, 64); err == nil { // much faster than SetString
		return Number{big.NewInt(n), len(fraction) - exponent}, nil
	}
	unscaled, _ := new(big.Int).SetString(whole+fraction, 10)
	if unscaled == nil {
		return Number{}, invalid()
	}
	return Number{unscaled, len(fraction) - exponent}, nil
}

// String returns the number as JSON, with one digit after the point for each unit of its scale. It uses an exponent
// only if the scale is negative or very large. Parse returns the same Unscaled and Scale for the result.
func (d Number) String() string {
	const maxZeros = 100
	digits, negative := strings.CutPrefix(d.Unscaled.String(), "-")
	switch missing := d.Scale + 1 - len(digits); {
	case d.Scale < 0 || missing > maxZeros:
		digits = fmt.Sprintf("%sE%+d", digits, -d.Scale)
	case d.Scale > 0:
		digits = strings.Repeat("0", max(missing, 0)) + digits
		digits = digits[:len(digits)-d.Scale] + "." + digits[len(digits)-d.Scale:]
	}
	if negative {
		return "-" + digits
	}
	return digits
}

// FromBytes returns the number whose unscaled value is b, a big-endian two's complement integer.
func FromBytes(b []byte, scale int) Number {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(len(b)*8)))
	}
	return Number{n, scale}
}

// Bytes returns the unscaled value in the format of Java's BigInteger: two's complement, big-endian, and as short as
// possible.
func (d Number) Bytes() []byte {
	n := d.Unscaled
	if n.Sign() >= 0 {
		return n.FillBytes(make([]byte, n.BitLen()/8+1))
	}
	size := new(big.Int).Not(n).BitLen()/8 + 1
	return new(big.Int).Add(n, new(big.Int).Lsh(big.NewInt(1), uint(size*8))).FillBytes(make([]byte, size))
}

// AppendExtended appends a result of Bytes, and sign-extends it if it has fewer than size bytes.
func AppendExtended(b, unscaled []byte, size int) []byte {
	fill := byte(0)
	if unscaled[0] >= 0x80 {
		fill = 0xff
	}
	for range size - len(unscaled) {
		b = append(b, fill)
	}
	return append(b, unscaled...)
}

// Rescale returns the same number with a different scale. ok is false if digits would be lost.
func (d Number) Rescale(scale int) (result Number, ok bool) {
	difference := scale - d.Scale
	if difference == 0 {
		return d, true
	}
	if difference > MaxDigits || difference < -MaxDigits {
		return d, false
	}
	factor := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(max(difference, -difference))), nil)
	if difference > 0 {
		return Number{factor.Mul(factor, d.Unscaled), scale}, true
	}
	quotient, rest := new(big.Int).QuoRem(d.Unscaled, factor, new(big.Int))
	return Number{quotient, scale}, rest.Sign() == 0
}

// Precision returns the number of digits in the unscaled value.
func (d Number) Precision() int { return len(strings.TrimPrefix(d.Unscaled.String(), "-")) }

// Within reports whether the unscaled value has at most the given number of digits.
func (d Number) Within(precision int) bool {
	return (d.Unscaled.BitLen()+2)/3 <= precision || d.Precision() <= precision // 8^n is less than 10^n
}

// Fit returns the number as a type with the given precision and scale stores it. It never rounds.
func (d Number) Fit(precision, scale int) (Number, error) {
	fitted, exact := d.Rescale(scale)
	if !exact || !fitted.Within(precision) {
		return d, fmt.Errorf("the number %.100s does not fit into a decimal with precision %d and scale %d", d, precision, scale)
	}
	return fitted, nil
}

// FitsFloat reports whether a number in decimal notation keeps all its digits in a float of 32 or 64 bits.
func FitsFloat(text string, bits int) bool {
	if bits == 64 && len(text) <= 15 && !strings.ContainsAny(text, "eE") {
		return true
	}
	f, err := strconv.ParseFloat(text, bits)
	digits := significant(text)
	return err == nil && (digits == significant(strconv.FormatFloat(f, 'e', -1, bits)) ||
		digits == significant(strconv.FormatFloat(f, 'e', len(digits)-1, bits)))
}

// significant returns the digits of a number, without the exponent and without zeros at either end.
func significant(text string) string {
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		text = text[:i]
	}
	return strings.Trim(strings.Replace(text, ".", "", 1), "+-0")
}
