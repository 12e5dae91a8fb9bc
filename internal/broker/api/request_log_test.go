package api

import (
	"testing"
	"time"
)

func TestRequestLogCountsTheLinesThatItSkips(t *testing.T) {
	var limit lineLimit
	for i := range maxRequestLines + 7 {
		if _, ok := limit.admit(time.Unix(1, 0)); ok != (i < maxRequestLines) {
			t.Fatalf("line %d: admitted is %v", i, ok)
		}
	}
	if skipped, ok := limit.admit(time.Unix(2, 0)); !ok || skipped != 7 {
		t.Errorf("got %d, %v", skipped, ok)
	}
}
