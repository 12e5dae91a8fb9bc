package arch

import (
	"fmt"
	"go/ast"
	"go/types"
	"strings"
	"testing"
)

// crowded lists the types that attract every new job of their package, and the most methods that each may have.
var crowded = []struct {
	pkg, name string
	most      int
}{
	{"streams", "session", 70},
	{"internal/connect/worker", "Worker", 70},
}

// crowding describes the types that have too many methods, or none.
func crowding(all []source) (found []string) {
	methods := map[[2]string]int{}
	for _, s := range all {
		for _, declaration := range s.file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && f.Recv != nil && !s.test {
				methods[[2]string{s.pkg, strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")}]++
			}
		}
	}
	for _, c := range crowded {
		if n := methods[[2]string{c.pkg, c.name}]; n == 0 || n > c.most {
			found = append(found, fmt.Sprintf("%s of %s has %d methods, and may have 1 to %d: give a new job its own type", c.name, c.pkg, n, c.most))
		}
	}
	return found
}

func TestCentralTypesStaySmall(t *testing.T) {
	for _, wrong := range crowding(sources(t)) {
		t.Error(wrong)
	}
}

func TestPlantedMethodsAreFound(t *testing.T) {
	planted, err := parse("streams/planted.go", []byte("package streams\n"+strings.Repeat("func (s *session) more() {}\n", 70)))
	if err != nil {
		t.Fatal(err)
	}
	if found := crowding(append([]source{planted}, sources(t)...)); len(found) != 1 {
		t.Errorf("got %q, want one finding", found)
	}
}

func TestStreamsHasFewEntries(t *testing.T) {
	const most = 110
	entries := map[string]bool{}
	for _, name := range repositoryFiles(t, "") {
		if parts := strings.Split(name, "/"); parts[0] == "streams" {
			entries[parts[1]] = true
		}
	}
	if len(entries) > most {
		t.Errorf("streams has %d entries, and may have %d: put parts of the runtime, and tests of the API, under streams/internal", len(entries), most)
	}
}
