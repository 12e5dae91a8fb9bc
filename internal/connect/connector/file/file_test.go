package file

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// follow returns a source for a new file with the given content.
func follow(t *testing.T, content string) *source {
	name := filepath.Join(t.TempDir(), "in")
	check(t, os.WriteFile(name, []byte(content), 0o600))
	s, err := newSource(t.Context(), connect.Config{"file": name, "topic": "lines", "batch.size": "2000"},
		func(map[string]any) map[string]any { return nil })
	check(t, err)
	t.Cleanup(func() { s.Close() })
	return s.(*source)
}

func TestSourceFollowsRotatedFile(t *testing.T) {
	s := follow(t, "a\n")
	var got []any
	read := func() {
		records, err := s.read()
		check(t, err)
		for _, r := range records {
			got = append(got, r.Value, r.Position["position"])
		}
	}
	read()
	check(t, os.WriteFile(s.name, []byte("a\nb\n"), 0o600))
	check(t, os.Rename(s.name, s.name+".1"))
	check(t, os.WriteFile(s.name, []byte("longer\n"), 0o600))
	for range 4 {
		read()
	}
	if want := []any{"a", int64(2), "b", int64(4), nil, int64(0), "longer", int64(7)}; !slices.Equal(got, want) {
		t.Errorf("got values and positions %v, want %v", got, want)
	}
}

func TestBatchOfLongLinesIsLimited(t *testing.T) {
	records, err := follow(t, strings.Repeat(strings.Repeat("x", maxLine-1)+"\n", 12)).read()
	check(t, err)
	if want := maxBatch/maxLine + 1; len(records) != want {
		t.Errorf("got %d lines, want %d", len(records), want)
	}
}
