package rows

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

func TestDigitsAgreeWithMathBig(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	numbers := []int128{{}, {1 << 63, 0}, {math.MaxInt64, math.MaxUint64}}
	numbers = append(numbers, powersOfTen[:]...)
	for range 5000 {
		numbers = append(numbers, int128{random.Uint64() >> random.IntN(100), random.Uint64() >> random.IntN(64)})
	}
	for _, n := range numbers {
		for _, n := range []int128{n, n.negated()} {
			stored := new(arena).decimal(n, MaxPrecision)
			want := convert.DecimalOf(stored.ByteArray(), 0).Unscaled.String()
			if got := int128Of(stored).appendDigits(nil); string(got) != want {
				t.Fatalf("got %s, want %s", got, want)
			}
		}
	}
}

func TestTimesHaveAFixedWidth(t *testing.T) {
	layouts := map[Kind]string{
		Time: "15:04:05.000000", Timestamp: "2006-01-02T15:04:05.000000", ZonedTimestamp: "2006-01-02T15:04:05.000000Z",
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		micros := int64(random.Uint64()) >> random.IntN(64)
		for kind, layout := range layouts {
			got, want := AppendText(nil, Type{Kind: kind}, parquet.Int64Value(micros)), time.UnixMicro(micros).UTC().Format(layout)
			if string(got) != want {
				t.Fatalf("got %s, want %s", got, want)
			}
		}
	}
}

func TestDigitsOfAFloatAreTheShortest(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		near := float64(int64(random.Uint64())>>random.IntN(64)) / math.Pow10(random.IntN(10))
		for _, f := range []float64{near, math.Nextafter(near, math.Inf(1))} {
			digits, exponent := digitsOf(f)
			want, err := connect.ParseDecimal(strconv.FormatFloat(f, 'e', -1, 64))
			if err != nil || digits != want.Unscaled.Int64() || exponent != -want.Scale {
				t.Fatalf("%v: got %de%d, %v", f, digits, exponent, err)
			}
		}
	}
}
