package arch

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Go compiles the methods of a generic type in every package that can reach the type, also through unexported fields
// and inlined functions. One field in a widely imported type can therefore double the time of the build.
func TestImportersCompileNoLargeGenericTypes(t *testing.T) {
	large := []string{"tidwall/btree.(*", "pebble/v2/internal/manifest.(*", "statemachine.(*shard["}
	for _, importer := range []string{"internal/app/daemon", "examples/wordcount"} {
		list := exec.Command("go", "list", "-export", "-f", "{{.Export}}", "../../"+importer)
		list.Stderr = os.Stderr
		name, err := list.Output()
		if err != nil {
			t.Fatal(err)
		}
		compiled, err := os.ReadFile(strings.TrimSpace(string(name)))
		if err != nil {
			t.Fatal(err)
		}
		for _, method := range large {
			if bytes.Contains(compiled, []byte(method)) {
				t.Errorf("%s compiles methods that start with %q: keep that type behind an interface, as metadata/tree.go does",
					importer, method)
			}
		}
	}
}
