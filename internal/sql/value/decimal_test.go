package value

import (
	"errors"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"
)

// randomDecimal is often at the edge of an int64, where the fast path ends.
func randomDecimal(t *testing.T, r *rand.Rand) (Value, *big.Rat) {
	edges := []string{"0", "1", "5", "9223372036854775807", "9223372036854775808", "999999999999999999", "1000000000000000000", "3037000500"}
	digits := edges[r.IntN(len(edges))]
	if r.IntN(2) == 0 {
		digits = ""
		for range 1 + r.IntN(40) {
			digits += string("0123456789059"[r.IntN(13)])
		}
	}
	point := r.IntN(len(digits) + 1)
	text := []string{"", "-"}[r.IntN(2)] + digits[:point] + "." + digits[point:] + []string{"", "", "", "e-21", "E+3"}[r.IntN(5)]
	v, err := ParseDecimal(text)
	exact, ok := new(big.Rat).SetString(text)
	if err != nil || !ok || ratOf(v).Cmp(exact) != 0 {
		t.Fatalf("%s is read as %s, %v", text, ratOf(v), err)
	}
	return v, exact
}

func ratOf(v Value) *big.Rat {
	exact, _ := new(big.Rat).SetString(string(v.appendDecimal(nil)))
	return exact
}

func rounded(x *big.Rat, places int) *big.Rat {
	result, _ := new(big.Rat).SetString(x.FloatString(places)) // rounds halves away from zero
	return result
}

func TestDecimalsAgreeWithPackageBig(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 5000 {
		a, x := randomDecimal(t, r)
		b, y := randomDecimal(t, r)
		check := func(name string, want *big.Rat) func(Value, error) {
			return func(got Value, err error) {
				if err != nil || ratOf(got).Cmp(want) != 0 {
					t.Fatalf("%s of %s and %s is %s, %v; want %s", name, x, y, ratOf(got), err, want)
				}
			}
		}
		check("the sum", new(big.Rat).Add(x, y))(Add(a, b))
		check("the difference", new(big.Rat).Sub(x, y))(Subtract(a, b))
		check("the product", new(big.Rat).Mul(x, y))(Multiply(a, b))
		check("the rounding", rounded(x, 3))(Round(a, 3, HalfUp))
		check("the floor", new(big.Rat).SetInt(new(big.Int).Div(x.Num(), x.Denom())))(Round(a, 0, Floor))
		check("the ceiling", new(big.Rat).SetInt(new(big.Int).Div(new(big.Int).Neg(x.Num()), x.Denom())))(negated(Round(a, 0, Ceiling)))
		if y.Sign() != 0 {
			quotient := new(big.Rat).Quo(x, y)
			places, _ := x.FloatPrec()
			whole := new(big.Rat).SetInt(new(big.Int).Quo(quotient.Num(), quotient.Denom()))
			check("the quotient", rounded(quotient, max(places, 18)))(Divide(a, b))
			check("the remainder", new(big.Rat).Sub(x, whole.Mul(whole, y)))(Remainder(a, b))
		}
		if nearest, _ := x.Float64(); a.Float() != nearest {
			t.Fatalf("%s is %v as a double, want %v", x, a.Float(), nearest)
		}
		if hasSameKey := string(AppendKey(nil, a)) == string(AppendKey(nil, b)); Compare(a, b) != x.Cmp(y) || hasSameKey != (x.Cmp(y) == 0) {
			t.Fatalf("%s and %s compare as %d, and the equality of their keys is %v", x, y, Compare(a, b), hasSameKey)
		}
		_, fits := Fit(a, Type{Kind: Decimal, Precision: 19, Scale: 4})
		if want := rounded(x, 4).Cmp(x) == 0 && new(big.Rat).Abs(x).Cmp(big.NewRat(1e15, 1)) < 0; fits != want {
			t.Fatalf("that %s fits DECIMAL(19, 4) is %v", x, fits)
		}
	}
}

func negated(v Value, err error) (Value, error) { return Negate(v), err }

func TestParseDecimalRejects(t *testing.T) {
	for want, texts := range map[error][]string{
		ErrNotANumber:    {"", "-", ".", "1.2.3", "--1", "1-", "1e", "e1", "1e1.5", "0x10", "1_000", " 1", "NaN", "１"},
		ErrTooManyDigits: {"1e1000", "1e-1001", "1e999999999999999999999", strings.Repeat("9", 1001), "." + strings.Repeat("1", 1001)},
	} {
		for _, text := range texts {
			if _, err := ParseDecimal(text); !errors.Is(err, want) {
				t.Errorf("%.30q gives %v, want %v", text, err, want)
			}
		}
	}
}
