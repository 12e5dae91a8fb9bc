//go:build integration

package icebergsink

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestPlantedBugsAreFound(t *testing.T) {
	for name, bug := range map[string]struct{ file, right, wrong, symptom string }{
		"stale position after a conflict": {"upsert.go", "plan == nil || base != currentID(t.loaded)", "plan == nil", "the same _key"},
		"delete dropped by a merge":       {"merge.go", "now.carryDeletes(group, m.outputs[i], carried)", "_, _ = i, group", "rows, want"},
	} {
		t.Run(name, func(t *testing.T) {
			source, dir := string(must(os.ReadFile(bug.file))), t.TempDir()
			if strings.Count(source, bug.right) != 1 {
				t.Fatalf("%s no longer has %q", bug.file, bug.right)
			}
			planted, overlay := filepath.Join(dir, bug.file), filepath.Join(dir, "overlay.json")
			ok(os.WriteFile(planted, []byte(strings.Replace(source, bug.right, bug.wrong, 1)), 0o600))
			ok(os.WriteFile(overlay, must(json.Marshal(object{"Replace": object{bug.file: planted}})), 0o600))
			output, _ := exec.Command("go", "test", "-vet=off", "-overlay", overlay, "-failfast", "-run", "EqualTheirModel").CombinedOutput()
			if !strings.Contains(string(output), bug.symptom) {
				t.Errorf("the test has found no wrong rows:\n%s", output)
			}
		})
	}
}
