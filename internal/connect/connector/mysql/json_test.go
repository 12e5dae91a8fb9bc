package mysql

import (
	"encoding/hex"
	"slices"
	"testing"
)

// TestDamagedDocuments checks that no change of a byte makes the printer panic or loop.
func TestDamagedDocuments(t *testing.T) {
	document, _ := hex.DecodeString("0001001a000b000100020c0061" + "01000e000f0700" + "f605040275cd00")
	if text, err := printDocument(document); string(text) != `{"a":[-10.50]}` || err != nil {
		t.Fatalf("got %s and the error %v", text, err)
	}
	for at := range document {
		if text, err := printDocument(document[:at]); at > 0 && err == nil {
			t.Errorf("got %s from the first %d bytes", text, at)
		}
		for b := range 256 {
			damaged := slices.Clone(document)
			damaged[at] = byte(b)
			_, _ = printDocument(damaged)
		}
	}
}
