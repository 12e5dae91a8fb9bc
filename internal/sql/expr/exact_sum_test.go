package expr

import (
	"math"
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/gregorhq/gregor/internal/sql/value"
)

func TestExactSumForgetsTheRowsThatAreGone(t *testing.T) {
	const frame, allDigits = 5, 2200
	random, sum := rand.New(rand.NewPCG(1, 0)), &Expr{Op: "SUM", Type: value.Of(value.Double)}
	var s ExactSum
	var inputs []float64
	for range 5000 {
		x := random.NormFloat64() * math.Pow(10, float64(random.IntN(400)-200))
		if random.IntN(50) == 0 {
			x = math.Inf(1)
		}
		s.Weigh(value.NewDouble(x), 1)
		if inputs = append(inputs, x); len(inputs) > frame {
			s.Weigh(value.NewDouble(inputs[0]), -1)
			inputs = inputs[1:]
		}
		exact := new(big.Float).SetPrec(allDigits)
		for _, x := range inputs {
			exact.Add(exact, big.NewFloat(x))
		}
		want, _ := exact.Float64()
		got, err := sum.SumResult(&s)
		if isNear := got.Float() == want || math.Abs(got.Float()/want-1) < 1e-15; err != nil || !isNear {
			t.Fatalf("the sum of %v is %v, want %v: %v", inputs, got.Float(), want, err)
		}
	}
}
