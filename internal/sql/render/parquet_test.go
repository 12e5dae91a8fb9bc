package render

import (
	"fmt"
	"io"
	"math/big"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/decimal"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/sql/value"
)

func check(t testing.TB, err error) {
	if err != nil {
		t.Helper() // would show in a benchmark
		t.Fatal(err)
	}
}

func write(t testing.TB, w Writer, columns []value.Field, result [][]value.Value) (notices []string) {
	defer w.Close()
	check(t, w.Begin(columns, time.UTC))
	for _, row := range result {
		check(t, w.Row(row))
	}
	notices, err := w.End()
	check(t, err)
	return notices
}

func TestDecimalsFitAsInCasts(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		digits := new(big.Int).Exp(big.NewInt(10), big.NewInt(random.Int64N(40)>>random.IntN(4)), nil)
		digits.Mul(digits, big.NewInt(int64(random.Uint64())>>random.IntN(64)))
		v, err := value.NewDecimal(digits, random.IntN(45))
		check(t, err)
		column := rows.Type{Kind: rows.Decimal, Precision: rows.MaxPrecision, Scale: random.IntN(rows.MaxPrecision + 1)}
		stored, fits := appendDecimal(nil, v, column)
		fitted, shouldFit := value.Fit(v, decimalType(column))
		want, _ := fitted.Digits()
		if fits != shouldFit || fits && (len(stored) != 16 || decimal.FromBytes(stored, 0).Unscaled.Cmp(want) != 0) {
			t.Fatalf("%ve-%d as %s: got %x, %t; want %v, %t", digits, v.Scale(), column, stored, fits, want, shouldFit)
		}
	}
}

// BenchmarkParquet writes what a query selects from JSON, whose numbers are decimals.
func BenchmarkParquet(b *testing.B) {
	random := rand.New(rand.NewPCG(1, 2))
	var columns []value.Field
	for i := range 8 {
		kind := []value.Kind{value.Decimal, value.String}[i%2]
		columns = append(columns, value.Field{Name: fmt.Sprint("field", i), Type: value.Type{Kind: kind}})
	}
	result := make([][]value.Value, 50_000)
	for i := range result {
		for range len(columns) / 2 {
			number, err := value.ParseDecimal(fmt.Sprint(float64(random.IntN(1e6)) / 100))
			check(b, err)
			result[i] = append(result[i], number, value.NewString(fmt.Sprint("user ", random.IntN(1e5))))
		}
	}
	for b.Loop() {
		write(b, Parquet(io.Discard), columns, result)
	}
	b.ReportMetric(float64(b.Elapsed())/float64(b.N*len(result)), "ns/row")
}
