package rows

import (
	"bytes"
	"math/big"
	"testing"

	"github.com/gregorhq/gregor/connect"
)

func TestDecimals(t *testing.T) {
	for text, want := range map[string]int64{"1.50": 150, "-0.01": -1, "7": 700, "1.500": 150, "1e2": 10000} {
		d, _ := connect.ParseDecimal(text)
		if n, err := unscaled(d, 2, 38); err != nil || n.Int64() != want {
			t.Errorf("%s: got %v, %v", text, n, err)
		}
	}
	for _, text := range []string{"1.505", "1e40", "1e-40", "1e400000000"} {
		d, _ := connect.ParseDecimal(text)
		if n, err := unscaled(d, 2, 38); err == nil {
			t.Errorf("%s: got %v", text, n)
		}
	}
	if b := twosComplement(big.NewInt(-2), 3); !bytes.Equal(b, []byte{255, 255, 254}) {
		t.Errorf("got %x", b)
	}
}
