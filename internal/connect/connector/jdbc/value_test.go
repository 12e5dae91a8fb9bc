package jdbc

import (
	"bytes"
	"testing"
	"time"
)

func TestTimestampMatchesLayout(t *testing.T) {
	for _, zone := range []*time.Location{time.UTC, time.FixedZone("", -9*3600-1830)} {
		for _, at := range []time.Time{
			{}, time.Unix(0, 0), time.Unix(-1, 999), time.Unix(1.7e9, 120_000_000), time.Unix(1.7e9, 999_999_999), time.Unix(4e11, 1000), time.Unix(-7e10, 0),
		} {
			if got, want := (&database{dialect: sqlite{}}).timestampText(wallClock(at, zone), ""), at.In(zone).Format(timestampLayout); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}
}

func TestCopyEscapesStrings(t *testing.T) {
	for text, want := range map[string]string{"plain ä": "plain ä", `a\N`: `a\\N`, "a\tb": `a\tb`, "a\n": `a\n`, "\r": `\r`, "\\\t\n\r.": `\\\t\n\r.`} {
		var b bytes.Buffer
		if appendCopied(&b, text); b.String() != want {
			t.Errorf("%q: got %s, want %s", text, &b, want)
		}
	}
}
