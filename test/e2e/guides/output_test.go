//go:build integration && linux

package guides

import (
	"regexp"
	"strings"
	"testing"
)

// outputPattern returns a regular expression for the whole output that a page prints, or "" if it prints none. The width of
// columns and empty lines do not matter. "…" stands for any text within a line, and on a line of its own for any lines.
func outputPattern(printed string) string {
	if strings.TrimSpace(printed) == "" {
		return ""
	}
	pattern := `\A\s*`
	for line := range strings.Lines(printed) {
		words := strings.Join(strings.Fields(regexp.QuoteMeta(line)), `[ \t]+`)
		switch words {
		case "":
		case "…":
			pattern += `(?s:.*)`
		default:
			pattern += strings.ReplaceAll(words, "…", `[^\n]*`) + `\s*(\n|\z)\s*`
		}
	}
	return pattern + `\z`
}

func TestOutputIsComparedWhole(t *testing.T) {
	for _, c := range []struct {
		printed, output string
		matches         bool
	}{
		{"a  1\n\nb 2\n", " a 1\nb     2", true},
		{"lag 1\n", "lag 10\n", false},
		{"a\n", "a\nwarning\n", false},
		{"id …\nb\n", "id 7f\nb\n", true},
		{"id …\nb\n", "id 7f\nwarning\nb\n", false},
		{"a\n…\nz\n", "a\nb\nc\nz\n", true},
	} {
		if got := regexp.MustCompile(outputPattern(c.printed)).MatchString(c.output); got != c.matches {
			t.Errorf("%q matches %q: %v", c.printed, c.output, got)
		}
	}
}
