package value

// Nearly all decimals fit an int64, so each operation first tries that, and only then uses math/big. A BIGINT is a decimal with
// the scale 0, and may stand wherever one is expected.

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"math/bits"
	"strconv"
	"strings"
)

const (
	// MaxDigits limits a decimal's digits before the point, and those after it.
	MaxDigits = 1000
	// QuotientScale is how many digits after the point a division keeps, unless the dividend has more.
	QuotientScale = 18
	// smallDigits is how many digits always fit an int64.
	smallDigits = 18
)

// The errors of arithmetic.
var (
	ErrNotANumber     = errors.New("not a number")
	ErrDivisionByZero = errors.New("division by zero")
	ErrTooManyDigits  = fmt.Errorf("a number has more than %d digits before or after its point", MaxDigits)
)

var powersOfTen = func() (powers [smallDigits + 1]int64) {
	powers[0] = 1
	for i := 1; i < len(powers); i++ {
		powers[i] = 10 * powers[i-1]
	}
	return powers
}()

func bigPowerOfTen(n int) *big.Int {
	if n <= smallDigits {
		return big.NewInt(powersOfTen[n])
	}
	return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil)
}

// NewDecimal returns digits / 10^scale. It keeps digits, which the caller must not change.
func NewDecimal(digits *big.Int, scale int) (Value, error) {
	if scale > MaxDigits || scale < -MaxDigits {
		return Value{}, ErrTooManyDigits
	}
	if scale < 0 {
		digits, scale = new(big.Int).Mul(digits, bigPowerOfTen(-scale)), 0
	}
	if digits.IsInt64() {
		return smallDecimal(digits.Int64(), scale), nil
	}
	if !hasAtMost(digits, MaxDigits+scale) {
		return Value{}, ErrTooManyDigits
	}
	return newLarge(Decimal, scale, &more{digits: digits}), nil
}

func hasAtMost(n *big.Int, digits int) bool {
	return n.BitLen() <= 3*digits || n.CmpAbs(bigPowerOfTen(digits)) < 0
}

// ParseDecimal parses a number such as -10.50, .5 or 1e30. It keeps trailing zeros.
func ParseDecimal[T string | []byte](text T) (Value, error) {
	var n int64
	digits, point, isNegative := 0, -1, len(text) > 0 && text[0] == '-'
	for i := range len(text) {
		switch c := text[i]; {
		case c >= '0' && c <= '9' && digits < smallDigits:
			n, digits = 10*n+int64(c-'0'), digits+1
		case c == '.' && point < 0:
			point = digits
		case i > 0 || !isNegative:
			return parseLongDecimal(string(text))
		}
	}
	if digits == 0 {
		return Value{}, ErrNotANumber
	}
	if isNegative {
		n = -n
	}
	if point < 0 {
		point = digits
	}
	return smallDecimal(n, digits-point), nil
}

func parseLongDecimal(text string) (Value, error) {
	mantissa, exponentText, hasExponent := strings.Cut(strings.ToLower(text), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	unsigned := strings.TrimLeft(whole, "+-")
	if len(whole)-len(unsigned) > 1 || unsigned+fraction == "" || strings.Trim(unsigned+fraction, "0123456789") != "" {
		return Value{}, ErrNotANumber
	}
	var exponent int64
	if hasExponent {
		var err error
		if exponent, err = strconv.ParseInt(exponentText, 10, 16); errors.Is(err, strconv.ErrRange) {
			return Value{}, ErrTooManyDigits
		} else if err != nil {
			return Value{}, ErrNotANumber
		}
	}
	if len(unsigned)+len(fraction) > 2*MaxDigits {
		return Value{}, ErrTooManyDigits
	}
	digits, _ := new(big.Int).SetString(whole+fraction, 10) // checked above
	return NewDecimal(digits, len(fraction)-int(exponent))
}

// Digits returns a BIGINT or a DECIMAL as digits / 10^scale. The caller must not change the digits.
func (v Value) Digits() (digits *big.Int, scale int) {
	if v.hasMore() {
		return v.more().digits, v.scale()
	}
	return big.NewInt(v.n), v.scale()
}

// Scale returns how many digits of a BIGINT or a DECIMAL follow the point.
func (v Value) Scale() int { return v.scale() }

// Float returns any number as the nearest float64.
func (v Value) Float() float64 {
	const exactIntegers = 1 << 53
	switch {
	case v.Kind() == Double:
		return math.Float64frombits(uint64(v.n))
	case !v.hasMore() && v.scale() == 0:
		return float64(v.n)
	case !v.hasMore() && v.scale() <= smallDigits && v.n < exactIntegers && v.n > -exactIntegers:
		return float64(v.n) / float64(powersOfTen[v.scale()])
	}
	f, _ := strconv.ParseFloat(string(v.appendDecimal(nil)), 64) // infinite if it is too large
	return f
}

// Sign returns -1, 0 or 1 for a BIGINT or a DECIMAL.
func (v Value) Sign() int {
	if v.hasMore() {
		return v.more().digits.Sign()
	}
	return cmp.Compare(v.n, 0)
}

// AsDecimal returns a BIGINT or a DECIMAL as a DECIMAL.
func (v Value) AsDecimal() Value {
	if v.hasMore() {
		return v.withText("")
	}
	return smallDecimal(v.n, v.scale())
}

// AsBigint returns a DECIMAL as a BIGINT, and reports whether that is exact.
func (v Value) AsBigint() (Value, bool) {
	v = v.trimmed()
	return NewBigint(v.n), !v.hasMore() && v.scale() == 0
}

// trimmed returns a decimal without the zeros at the end of its fraction.
func (v Value) trimmed() Value {
	if !v.hasMore() {
		n, scale := v.n, v.scale()
		for scale > 0 && n%10 == 0 {
			n, scale = n/10, scale-1
		}
		return smallDecimal(n, scale)
	}
	text := v.more().digits.String()
	zeros := min(len(text)-len(strings.TrimRight(text, "0")), v.scale())
	shorter, _ := NewDecimal(new(big.Int).Quo(v.more().digits, bigPowerOfTen(zeros)), v.scale()-zeros) // it has fewer digits
	return shorter
}

func multiplySmall(a, b int64) (product int64, fits bool) {
	high, low := bits.Mul64(magnitude(a), magnitude(b))
	return a * b, high == 0 && low <= math.MaxInt64
}

func magnitude(n int64) uint64 {
	if n < 0 {
		return -uint64(n)
	}
	return uint64(n)
}

// alignSmall returns the digits of two decimals at their common scale, if those fit an int64.
func alignSmall(a, b Value) (x, y int64, fits bool) {
	switch shift := a.scale() - b.scale(); {
	case a.hasMore() || b.hasMore() || shift > smallDigits || shift < -smallDigits:
		return 0, 0, false
	case shift == 0:
		return a.n, b.n, true
	case shift > 0:
		y, fits = multiplySmall(b.n, powersOfTen[shift])
		return a.n, y, fits
	default:
		x, fits = multiplySmall(a.n, powersOfTen[-shift])
		return x, b.n, fits
	}
}

// align returns the digits of two decimals at their common scale. The caller may change them.
func align(a, b Value) (x, y *big.Int, scale int) {
	scale = max(a.scale(), b.scale())
	return a.shifted(scale - a.scale()), b.shifted(scale - b.scale()), scale
}

func (v Value) shifted(places int) *big.Int {
	digits, _ := v.Digits()
	power := bigPowerOfTen(places)
	return power.Mul(power, digits)
}

func compareDecimals(a, b Value) int {
	if x, y, fits := alignSmall(a, b); fits {
		return cmp.Compare(x, y)
	}
	x, y, _ := align(a, b)
	return x.Cmp(y)
}

// Add returns the exact sum.
func Add(a, b Value) (Value, error) {
	if x, y, fits := alignSmall(a, b); fits && (x+y > x) == (y > 0) {
		return smallDecimal(x+y, max(a.scale(), b.scale())), nil
	}
	x, y, scale := align(a, b)
	return NewDecimal(x.Add(x, y), scale)
}

// Negate returns a decimal with the opposite sign.
func Negate(v Value) Value {
	if !v.hasMore() && v.n != math.MinInt64 {
		return smallDecimal(-v.n, v.scale())
	}
	digits, scale := v.Digits()
	negated, _ := NewDecimal(new(big.Int).Neg(digits), scale) // it has the same digits
	return negated
}

// Subtract returns the exact difference.
func Subtract(a, b Value) (Value, error) { return Add(a, Negate(b)) }

// Multiply returns the exact product.
func Multiply(a, b Value) (Value, error) {
	scale := a.scale() + b.scale()
	if product, fits := multiplySmall(a.n, b.n); fits && !a.hasMore() && !b.hasMore() && scale <= MaxDigits {
		return smallDecimal(product, scale), nil
	}
	x, _ := a.Digits()
	y, _ := b.Digits()
	return NewDecimal(new(big.Int).Mul(x, y), scale)
}

// Divide returns the quotient, rounded to 18 places or those of the dividend, and without trailing zeros.
func Divide(a, b Value) (Value, error) {
	a = a.trimmed() // so that equal numbers give equal results
	quotient, err := DivideTo(a, b, max(QuotientScale, a.scale()))
	if err != nil {
		return Value{}, err
	}
	return quotient.trimmed(), nil
}

// DivideTo returns the quotient with a scale, which must be at least that of the dividend.
func DivideTo(a, b Value, scale int) (Value, error) {
	if b.Sign() == 0 {
		return Value{}, ErrDivisionByZero
	}
	divisor, divisorScale := b.Digits()
	return NewDecimal(divide(a.shifted(scale+divisorScale-a.scale()), divisor, HalfUp), scale)
}

// Remainder returns what a whole division leaves. It has the sign of a.
func Remainder(a, b Value) (Value, error) {
	if b.Sign() == 0 {
		return Value{}, ErrDivisionByZero
	}
	if x, y, fits := alignSmall(a, b); fits {
		return smallDecimal(x%y, max(a.scale(), b.scale())), nil
	}
	x, y, scale := align(a, b)
	return NewDecimal(x.Rem(x, y), scale)
}

// Rounding says where a number goes that lies between two results.
type Rounding int

// The ways to round.
const (
	HalfUp Rounding = iota // to the nearer one, and otherwise away from zero
	TowardZero
	Floor
	Ceiling
)

func divide(dividend, divisor *big.Int, r Rounding) *big.Int {
	quotient, rest := new(big.Int).QuoRem(dividend, divisor, new(big.Int))
	sign := rest.Sign() * divisor.Sign()
	isHalfOrMore := rest.Lsh(rest, 1).CmpAbs(divisor) >= 0
	if r == HalfUp && isHalfOrMore || r == Floor && sign < 0 || r == Ceiling && sign > 0 {
		quotient.Add(quotient, big.NewInt(int64(sign)))
	}
	return quotient
}

// Round returns a decimal with at most that many places. Negative places round to tens, hundreds and so on.
func Round(v Value, places int, r Rounding) (Value, error) {
	if places >= v.scale() {
		return v.AsDecimal(), nil
	}
	places = max(places, -MaxDigits)
	digits, scale := v.Digits()
	return NewDecimal(divide(digits, bigPowerOfTen(scale-places), r), places)
}

// Fit returns a decimal with the scale of a type. It reports false if that would lose digits.
func Fit(v Value, t Type) (_ Value, fits bool) {
	if t.Precision == 0 {
		return v.AsDecimal(), true
	}
	if v.scale() > t.Scale {
		if v = v.trimmed(); v.scale() > t.Scale {
			return Value{}, false
		}
	}
	v, err := Add(v, smallDecimal(0, t.Scale))
	if !v.hasMore() {
		return v, err == nil && (t.Precision > smallDigits || magnitude(v.n) < uint64(powersOfTen[t.Precision]))
	}
	return v, hasAtMost(v.more().digits, t.Precision)
}

func (v Value) appendDecimal(b []byte) []byte {
	if v.Sign() < 0 {
		b = append(b, '-')
	}
	var buffer [24]byte
	var digits []byte
	if !v.hasMore() {
		digits = strconv.AppendUint(buffer[:0], magnitude(v.n), 10)
	} else {
		digits = new(big.Int).Abs(v.more().digits).Append(nil, 10)
	}
	switch whole := len(digits) - v.scale(); {
	case v.scale() == 0:
		return append(b, digits...)
	case whole > 0:
		b = append(b, digits[:whole]...)
		return append(append(b, '.'), digits[whole:]...)
	default:
		b = append(b, "0."+strings.Repeat("0", -whole)...)
		return append(b, digits...)
	}
}
