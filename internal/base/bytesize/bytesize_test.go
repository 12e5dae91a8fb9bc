package bytesize

import (
	"math"
	"strconv"
	"strings"
	"testing"
)

func TestFormattedSizesCanBeReadBack(t *testing.T) {
	for n, want := range map[int64]string{
		0: "0 bytes", 999: "999 bytes", 1000: "1 kB", 1536: "1.5 kB", 9960: "10 kB", 999_499: "999 kB", 999_500: "1 MB",
		50 << 30: "54 GB", 2e12: "2 TB", 3e15: "3 PB", math.MaxInt64: "9.2 EB",
	} {
		got := Format(n)
		number, unit, _ := strings.Cut(got, " ")
		value, _ := strconv.ParseFloat(number, 64)
		if back := value * Unit(unit); got != want || math.Abs(back-float64(n)) > float64(n)/20 {
			t.Errorf("Format(%d) = %q, which is %v bytes; want %q", n, got, back, want)
		}
	}
}
