//go:build !linux

package released

import "testing"

func writeCompressedJournal(t *testing.T, _, _ string) {
	t.Fatal("the journal compresses only on a saturated volume, whose emulation needs Linux")
}
