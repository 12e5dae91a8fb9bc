package released

import (
	"bytes"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	goapiFile   = "goapi.txt"
	goapiModule = "github.com/gregorhq/gregor/"
	goapiHeader = "# The exported Go API that programs may rely on. \"make generate\" adds entries.\n"
)

func TestGoAPIKeepsReleasedEntries(t *testing.T) {
	text, err := os.ReadFile(goapiFile)
	if err != nil {
		t.Fatal(err)
	}
	listed := strings.Split(strings.TrimSpace(string(text)), "\n")
	listed = slices.DeleteFunc(listed, func(line string) bool { return line == "" || strings.HasPrefix(line, "#") })
	current := goapiEntries(goapiLoad(t))
	gone, added := without(listed, current), without(current, listed)
	if len(gone) > 0 {
		t.Fatalf("these entries of %s have disappeared or changed, which breaks programs that use them:\n\t%s\n"+
			"Restore them. If users gain by the change, remove them from the list, and give the upgrade step in the changelog. "+
			"These entries are new:\n\t%s",
			goapiFile, strings.Join(gone, "\n\t"), strings.Join(added, "\n\t"))
	}
	switch {
	case len(added) == 0:
	case *update:
		all := slices.Sorted(slices.Values(append(listed, added...)))
		if err := os.WriteFile(goapiFile, []byte(goapiHeader+strings.Join(all, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("these entries are not in %s yet:\n\t%s\nIf programs may rely on them from now on, run make generate",
			goapiFile, strings.Join(added, "\n\t"))
	}
}

func TestGoAPIEntriesChangeOnlyIfProgramsBreak(t *testing.T) {
	for _, c := range []struct {
		before, after string
		breaks        bool
	}{
		{"func F() {}", "", true},
		{"func F(int) {}", "func F(int64) {}", true},
		{"func F([]int) {}", "func F(...int) {}", true},
		{"func F[T any](T) {}", "func F[T comparable](T) {}", true},
		{"func F[A, B any](A, B) {}", "func F[B, A any](A, B) {}", true},
		{"const C = 1", "const C = 2", true},
		{"var V int", "var V string", true},
		{"type T int", "type T string", true},
		{"type T struct{ A int }", "type T struct{ B int }", true},
		{"type T struct{ A int `json:\"a\"` }", "type T struct{ A int `json:\"b\"` }", true},
		{"type T struct{ a int }", "type T struct{ a []int }", true},
		{"type T int; func (T) M() {}", "type T int; func (*T) M() {}", true},
		{"type I interface{ A() }", "type I interface{ A(); B() }", true},
		{"type I interface{ A() }", "type I interface{ A(); b() }", true},
		{"type T struct{ e }; type e struct{ A int }", "type T struct{ e }; type e struct{}", true},
		{"type T struct{ *e }; type e int; func (*e) M() {}", "type T struct{ *e }; type e int", true},
		{"type T = t; type t struct{ A int }", "type T = t; type t struct{}", true},
		{"type T int; type U = T", "type T int; type U int", true},
		{"func F() t { return 0 }; type t int; func (t) M() {}", "func F() t { return 0 }; type t int", true},
		{"func F[T any](a T, f func(x int)) {}", "func F[U any](b U, g func(y int)) {}", false},
		{"type T struct{ A int }", "type T struct{ B, A, c int }; func (T) M() {}", false},
		{"type I interface{ a() }", "type I interface{ b(); M() }", false},
		{"type T int; func F(T) {}", "type T int; type U = T; func F(U) {}", false},
	} {
		entries := func(source string) []string {
			files := token.NewFileSet()
			f, err := parser.ParseFile(files, "p.go", "package p; "+source, 0)
			if err != nil {
				t.Fatal(err)
			}
			p, err := new(types.Config).Check(goapiModule+"p", files, []*ast.File{f}, nil)
			if err != nil {
				t.Fatal(err)
			}
			return goapiEntries([]*types.Package{p})
		}
		if gone := without(entries(c.before), entries(c.after)); (len(gone) > 0) != c.breaks {
			t.Errorf("from %q to %q: lost entries %q, but breaks is %t", c.before, c.after, gone, c.breaks)
		}
	}
}

// goapiRoots are the directories that contain the public packages.
var goapiRoots = []string{"streams", "connect", "eventstore", "gregortest"}

// goapiLoad compiles the public packages, and reads their export data.
func goapiLoad(t *testing.T) (public []*types.Package) {
	goapiWatchSources(t)
	args := []string{"list", "-export", "-deps", "-f", "{{.ImportPath}}\t{{.Export}}\t{{.DepOnly}}"}
	for _, root := range goapiRoots {
		args = append(args, goapiModule+root+"/...")
	}
	exports := map[string]string{}
	var paths []string
	for line := range strings.Lines(string(goapiGo(t, args...))) {
		f := strings.Split(strings.TrimSpace(line), "\t")
		if exports[f[0]] = f[1]; f[2] == "false" && !strings.Contains(f[0]+"/", "/internal/") {
			paths = append(paths, f[0])
		}
	}
	from := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	for _, path := range paths {
		p, err := from.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		public = append(public, p)
	}
	return public
}

// goapiWatchSources reads the directories of the public packages. "go test" does not see what a child process reads, and
// would otherwise reuse a cached result after a package has changed.
func goapiWatchSources(t *testing.T) {
	for _, root := range goapiRoots {
		if err := filepath.WalkDir("../../"+root, func(_ string, _ fs.DirEntry, err error) error { return err }); err != nil {
			t.Fatal(err)
		}
	}
}

// goapiGo runs the go command and returns its standard output.
func goapiGo(t *testing.T, args ...string) []byte {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", args...).Output()
	if exit := new(exec.ExitError); errors.As(err, &exit) {
		err = fmt.Errorf("%w\n%s", err, bytes.TrimSpace(exit.Stderr))
	}
	if err != nil {
		t.Fatalf("go %s: %v\n%s", args[0], err, out)
	}
	return out
}
