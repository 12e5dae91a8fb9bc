package flink

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// javaNaN has the bits that Java writes for each NaN.
const javaNaN = 0x7ff8 << 48

// javaDecimal rewrites a plain decimal as Java's BigDecimal prints it once it has lost its trailing zeros.
func javaDecimal(plain string) string {
	const lowestPlainExponent = -6
	unsigned := strings.TrimPrefix(plain, "-")
	sign := strings.TrimSuffix(plain, unsigned)
	whole, fraction, _ := strings.Cut(unsigned, ".")
	fraction = strings.TrimRight(fraction, "0")
	significant := strings.TrimLeft(whole+fraction, "0")
	digits, exponent := strings.TrimRight(significant, "0"), len(significant)-len(fraction)-1
	switch {
	case digits == "":
		return "0"
	case digits == significant && exponent >= lowestPlainExponent:
		return sign + strings.TrimSuffix(whole+"."+fraction, ".")
	}
	return fmt.Sprintf("%s%sE%+d", sign, strings.TrimSuffix(digits[:1]+"."+digits[1:], "."), exponent)
}

func hasJavaExponent(f float64) bool {
	size := math.Abs(f)
	return size >= 1e7 && !math.IsInf(f, 0) || size > 0 && size < 1e-3
}

// javaDouble takes a number for which hasJavaExponent is true.
func javaDouble(f float64, bits int) string {
	digits, padded, _ := strings.Cut(strconv.FormatFloat(f, 'E', -1, bits), "E")
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	exponent, _ := strconv.Atoi(padded) // FormatFloat has written it
	return digits + "E" + strconv.Itoa(exponent)
}
