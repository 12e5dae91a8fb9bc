package config

import "testing"

func TestPlainValue(t *testing.T) {
	for _, c := range [][3]string{
		{"retention.ms", " 3 Days ", "259200000"}, {"retention.ms", "For ever", "-1"}, {"retention.ms", "3,650 days", "315360000000"},
		{"retention.ms", "1,234", "1234"}, {"retention.ms", "-1", "-1"}, {"retention.ms", "6M", "6M"}, {"retention.ms", "1,5 days", "1,5 days"},
		{"retention.bytes", "500 MB", "500000000"}, {"segment.bytes", "1.5gib", "1610612736"}, {"retention.bytes", "512 bytes", "512"},
		{"retention.bytes", "no limit", "-1"}, {"retention.bytes", "3 days", "3 days"},
		{"max.compaction.lag.ms", "no limit", "9223372036854775807"}, {"cleanup.policy", "for ever", "for ever"},
	} {
		if got := PlainValue(c[0], c[1]); got != c[2] {
			t.Errorf("%s=%s: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}
