package planversion

import (
	"strings"
	"testing"
)

func TestOnlyKnownVersionsRun(t *testing.T) {
	for v := First; v <= Newest; v++ {
		if parsed, err := Parse(v.Stored()); parsed != v || err != nil {
			t.Errorf("version %v is read as %v, with the error %v", v, parsed, err)
		}
	}
	unknown := map[string]string{"2-draft.0": "development build", "3-draft.1": "development build",
		"9": "upgrade it", "9-draft.1": "upgrade it", "": "upgrade it"}
	for text, want := range unknown {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives the error %v, want %q", text, err, want)
		}
	}
}

func TestReleasedVersionsKeepTheirTexts(t *testing.T) {
	for text, want := range map[string]Version{"1": 1, "2-draft.6": 2, "3": 3} { // of 0.8, 0.9 and 0.10
		if got, err := Parse(text); got != want || err != nil {
			t.Errorf("%q is read as %v, with the error %v; want %v", text, got, err, want)
		}
	}
}
