package value

import (
	"bytes"
	"math"
	"testing"
)

func TestOrderedEncodingHasTheOrderOfValues(t *testing.T) {
	columns := map[Kind][]Value{Boolean: {NewBoolean(false), NewBoolean(true)}}
	for _, n := range []int64{math.MinInt64, -65537, -65536, -257, -256, -255, -2, -1, 0, 1, 255, 256, 65535, math.MaxInt64} {
		columns[Bigint], columns[Decimal] = append(columns[Bigint], NewBigint(n)), append(columns[Decimal], NewBigint(n))
	}
	for _, text := range []string{"-1e40", "-10", "-1.50", "-1.5", "-1.05", "-0.001", "0.00", "1e-30", "0.1", "0.11", "1.0", "10", "100.5", "1e40"} {
		columns[Decimal] = append(columns[Decimal], decimal(text))
	}
	for _, f := range []float64{math.Inf(-1), -2, -1e-300, math.Copysign(0, -1), 0, 1e-300, 3, math.Inf(1), math.NaN(), -math.NaN()} {
		columns[Double] = append(columns[Double], NewDouble(f))
	}
	for _, text := range []string{"", "\x00", "\x00\x00", "\x00a", "\x01", "a", "a\x00", "a\x00\xff", "ab", "é", "\xff"} {
		columns[Bytes] = append(columns[Bytes], NewBytes(text))
	}
	for _, text := range []string{"1900-01-01 00:00", "1969-12-31 23:59:59.5", "1970-01-01 00:00", "2027-01-05 10:00:00.000000001"} {
		columns[Timestamp] = append(columns[Timestamp], ParseISO(text))
	}
	for kind, values := range columns {
		values = append(values, Value{})
		for _, a := range values {
			for _, b := range values {
				x, y := AppendOrdered(nil, a, kind, false, true), AppendOrdered(nil, b, kind, false, true)
				reversed := bytes.Compare(AppendOrdered(nil, b, kind, true, false), AppendOrdered(nil, a, kind, true, false))
				if want := Compare(a, b); bytes.Compare(x, y) != want || reversed != want || want != 0 && bytes.HasPrefix(x, y) {
					t.Errorf("%s: %x and %x do not have the order %d", kind, x, y, want)
				}
			}
		}
	}
}
