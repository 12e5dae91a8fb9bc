package replica

import (
	"testing"
	"time"
)

func TestSampleOfRetriesIsBounded(t *testing.T) {
	var s retrySampler
	for _, c := range []struct {
		second, producers int64
		size, want        int
	}{
		{0, 1, 100, retriesOfProducer},
		{1, 1, 100, 0},
		{2, 1000, 100, retriesPerSecond},
		{60, 1, 100, retriesOfProducer},
		{61, 1000, 3 << 20, 2},
	} {
		admitted := 0
		for i := range int64(1000) {
			if s.admit(i%c.producers, c.size, time.Unix(c.second, 0)) {
				admitted++
			}
		}
		for range admitted {
			s.release(c.size)
		}
		if admitted != c.want || s.bytes != 0 {
			t.Errorf("%+v: admitted %d, and holds %d bytes", c, admitted, s.bytes)
		}
	}
}
