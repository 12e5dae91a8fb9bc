package convert

import (
	"math"
	"testing"
)

func TestFloatsAreSpelledAsInJava(t *testing.T) {
	for _, c := range []struct {
		f    float64
		bits int
		want string
	}{
		{0, 64, "0.0"}, {math.Copysign(0, -1), 64, "-0.0"}, {100, 64, "100.0"}, {-1.5e-300, 64, "-1.5E-300"},
		{0.001, 64, "0.001"}, {math.Nextafter(0.001, 0), 64, "9.999999999999998E-4"}, {math.Nextafter(0.001, 0), 32, "0.001"},
		{1e7, 64, "1.0E7"}, {9999999.9, 64, "9999999.9"}, {9999999.9, 32, "1.0E7"}, {1e-60, 32, "0.0"}, {1e60, 32, "Infinity"},
		{math.NaN(), 64, "NaN"}, {math.Inf(-1), 64, "-Infinity"},
	} {
		if got := AppendFloat([]byte("a."), c.f, c.bits); string(got) != "a."+c.want {
			t.Errorf("%v with %d bits: got %s, want %s", c.f, c.bits, got, c.want)
		}
	}
}
