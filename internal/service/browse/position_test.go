package browse

import (
	"testing"
	"time"
)

func TestParseTime(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	for text, want := range map[string]int64{
		"0": 0, "1700000000123": 1_700_000_000_123, "-1h": 1_699_996_400_000, "1h": 1_699_996_400_000,
		"2023-11-14T22:13:20Z": 1_700_000_000_000, "2023-11-14T22:13:20.5+01:00": 1_699_996_400_500,
	} {
		if got, err := ParsePosition("@"+text, now); err != nil || got.N != want {
			t.Errorf("%s: %d %v, want %d", text, got.N, err, want)
		}
	}
	if _, err := ParsePosition("@noon", now); err == nil {
		t.Error("noon was accepted")
	}
}
