package connect

import (
	"fmt"
	"math/big"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/decimal"
)

// Decimal is the number Unscaled / 10^Scale. It keeps trailing zeros.
type Decimal struct {
	Unscaled *big.Int
	Scale    int
}

// ParseDecimal parses a number such as "-10.50" or "1e400".
func ParseDecimal(s string) (Decimal, error) {
	d, err := decimal.Parse(s)
	return Decimal(d), err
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
