package replica

import "testing"

func TestDamagedLogIsKeptUnlessSpaceIsShort(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	for _, c := range []struct {
		total, free, size int64
		keep              bool
	}{
		{250 * gib, 20 * gib, 4 * mib, true}, // less than a tenth is free
		{250 * gib, 20 * gib, 10 * gib, true},
		{250 * gib, 20 * gib, 11 * gib, false},
		{250 * gib, 125 * gib, 100 * gib, true},
		{250 * gib, 900 * mib, 4 * mib, false},
		{128 * mib, 20 * mib, 4 * mib, true},
		{128 * mib, 16 * mib, 4 * mib, false},
	} {
		if got := hasRoomForCopy(c.total, c.free, c.size); got != c.keep {
			t.Errorf("%+v: the log is kept: %v", c, got)
		}
	}
}
