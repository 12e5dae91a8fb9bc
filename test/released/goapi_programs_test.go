//go:build integration

package released

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// goapiEdits are all the changes that the programs of commit 5c35139 need. The files in testdata/goapi are exact copies:
// "examples" of that commit's examples, and "readme" of the word count in its streams/README.md.
var goapiEdits = []struct{ files, old, new string }{
	// Internal packages.
	{"examples/", `gregor/examples/internal/stage"`, `gregor/test/released/testdata/goapi/examples/internal/stage"`},
	{"examples/internal/stage/", `\t"(log/slog|github.com/gregorhq/gregor/internal/\w+)"\n`, ""},
	{"examples/internal/stage/", `(?s)(\nfunc embed\(.*?\{\n).*?\n\}\n`, "${1}return \"\", nil, errors.New(\"use -brokers\")\n}\n"},
	// Record.Time is Record.Timestamp; see docs/reference/deprecated.md.
	{"examples/", `\br\.Time\b`, "r.Timestamp"},
	{"examples/", `, Time: `, ", Timestamp: "},
	// Each window names its grace period. This is the one that the error of Build gives for earlier versions.
	{"examples/fraud/", `streams\.(Hopping|Within)\([^)]*\)`, "${0}.WithGrace(0)"},
	// This program reads its results up to the end offset, and does not expect a transaction's marker there.
	{"examples/eventsourcing/", `streams\.Config\{`, "${0}AtLeastOnce: true, "},
}

func TestGoProgramsOfTheFirstReleasePass(t *testing.T) {
	goapiWatchSources(t)
	const root = "testdata/goapi/"
	replace, used, scratch := map[string]string{}, make([]bool, len(goapiEdits)), t.TempDir()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(filepath.ToSlash(path), root)
		for i, e := range goapiEdits {
			if old := regexp.MustCompile(e.old); strings.HasPrefix(name, e.files) && old.Match(text) {
				text, used[i] = old.ReplaceAll(text, []byte(e.new)), true
			}
		}
		replace[path] = filepath.Join(scratch, strings.ReplaceAll(name, "/", "-"))
		return os.WriteFile(replace[path], text, 0o600)
	})
	if err != nil {
		t.Fatal(err)
	}
	for i, e := range goapiEdits {
		if !used[i] {
			t.Errorf("no file needs the edit of %s", e.old)
		}
	}
	overlay := filepath.Join(scratch, "overlay.json")
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err == nil {
		err = os.WriteFile(overlay, text, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	programs := []string{"readme", "examples/wordcount", "examples/fraud", "examples/monitoring", "examples/eventsourcing"}
	args := []string{"test", "-count=1", "-vet=off", "-overlay", overlay}
	for _, p := range programs {
		args = append(args, "./"+root+p)
	}
	out := string(goapiGo(t, args...))
	if passed := regexp.MustCompile(`(?m)^ok\s+\S+\s+[\d.]+s$`).FindAllString(out, -1); len(passed) != len(programs) {
		t.Fatalf("%d of %d programs ran their tests:\n%s", len(passed), len(programs), out)
	}
	t.Log("\n" + out)
}
