package connect

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// Decimal is the number Unscaled / 10^Scale. It keeps trailing zeros.
type Decimal struct {
	Unscaled *big.Int
	Scale    int
}

// maxExponent is the largest exponent that ParseDecimal accepts, as in Java.
const maxExponent = 1<<31 - 1

// ParseDecimal parses a number such as "-10.50" or "1e400".
func ParseDecimal(s string) (Decimal, error) {
	invalid := func() error { return fmt.Errorf("invalid decimal number %q", s) }
	digits, exponent := s, 0
	if i := strings.IndexAny(s, "eE"); i >= 0 {
		n, err := strconv.Atoi(s[i+1:])
		if err != nil || n > maxExponent || n < -maxExponent {
			return Decimal{}, invalid()
		}
		digits, exponent = s[:i], n
	}
	whole, fraction, _ := strings.Cut(digits, ".")
	sign := strings.TrimLeft(whole, "+-")
	if sign+fraction == "" || len(whole)-len(sign) > 1 || strings.Trim(sign+fraction, "0123456789") != "" {
		return Decimal{}, invalid()
	}
	if n, err := strconv.ParseInt(whole+fraction, 10, 64); err == nil { // much faster than SetString
		return Decimal{big.NewInt(n), len(fraction) - exponent}, nil
	}
	unscaled, _ := new(big.Int).SetString(whole+fraction, 10)
	if unscaled == nil {
		return Decimal{}, invalid()
	}
	return Decimal{unscaled, len(fraction) - exponent}, nil
}

// String returns the number in the format of Java's BigDecimal. The result has an exponent if the scale is negative or
// the number is very small.
func (d Decimal) String() string {
	var digits, sign string
	if d.Unscaled.IsInt64() { // much faster than String
		digits = strconv.FormatInt(d.Unscaled.Int64(), 10)
	} else {
		digits = d.Unscaled.String()
	}
	if d.Unscaled.Sign() < 0 {
		sign, digits = "-", digits[1:]
	}
	exponent := len(digits) - 1 - d.Scale
	switch {
	case d.Scale == 0:
		return sign + digits
	case d.Scale < 0 || exponent < -6:
		if len(digits) > 1 {
			digits = digits[:1] + "." + digits[1:]
		}
		if exponent == 0 {
			return sign + digits
		}
		return fmt.Sprintf("%s%sE%+d", sign, digits, exponent)
	}
	if missing := d.Scale + 1 - len(digits); missing > 0 {
		digits = strings.Repeat("0", missing) + digits
	}
	point := len(digits) - d.Scale
	return sign + digits[:point] + "." + digits[point:]
}
