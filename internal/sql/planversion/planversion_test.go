package planversion

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestOnlyKnownVersionsRun(t *testing.T) {
	for v := First; v <= Newest; v++ {
		if parsed, err := Parse(v.Stored()); parsed != v || err != nil {
			t.Errorf("version %v is read as %v, with the error %v", v, parsed, err)
		}
	}
	for text, want := range map[string]string{"2-draft.0": "development build", "9": "upgrade it", "9-draft.1": "upgrade it", "": "upgrade it"} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives the error %v, want %q", text, err, want)
		}
	}
}

func TestReleasedVersionsKeepTheirTextsAndLevels(t *testing.T) {
	for level, text := range map[int]string{4: "1", 5: "2-draft.6"} { // of 0.8 and 0.9
		if got := For(level).Stored(); got != text {
			t.Errorf("workers of level %d get the version %q, want %q", level, got, text)
		}
	}
}

func TestNewQueriesSuitTheOldestWorker(t *testing.T) {
	if old, own := For(wire.QueryLevel), For(wire.ConnectorLevel); old != First || own != Newest {
		t.Errorf("the first workers get version %v, and this release's get %v", old, own)
	}
}
