package arch

import (
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// Map iteration order is randomized. In a pure package, every range over a map needs a comment confirming that the
// order does not matter.
func TestMapRangesInPurePackagesAreMarked(t *testing.T) {
	tree := newTypedTree(sources(t))
	for pkg := range tree.files {
		if within(ioPackages, pkg) || outside(pkg) || layerOf(pkg) < 0 {
			continue
		}
		for _, place := range tree.unmarkedMapRanges(pkg) {
			t.Errorf("%s: range over a map: sort the keys, or add the comment // any order", place)
		}
	}
}

func TestPlantedMapRangesAreFound(t *testing.T) {
	other, err := parse("other/other.go", []byte("package other; type T struct { Map map[int]int; List []int }; func New() *T"))
	if err != nil {
		t.Fatal(err)
	}
	for loop, want := range map[string]int{
		"for range map[int]int{} {":                             1,
		"for range other.New().Map {":                           1,
		"for range other.New().Map { // any order":              0,
		"for range new(atomic.Pointer[other.T]).Load().Map {":   1,
		"for range other.New().List {":                          0,
		"for range maps.Values(other.New().Map) {":              1,
		"for range slices.Sorted(maps.Keys(other.New().Map)) {": 0,
	} {
		planted, err := parse("p/p.go", fmt.Appendf(nil, "package p; import (%q; %q); func f() {\n%s\n}}", module+"other", "sync/atomic", loop))
		if err != nil {
			t.Fatal(err)
		}
		if got := newTypedTree([]source{other, planted}).unmarkedMapRanges("p"); len(got) != want {
			t.Errorf("%s: got %d findings, want %d", loop, len(got), want)
		}
	}
}

// typedTree checks the types of the module's packages on demand, and is their importer.
type typedTree struct {
	files    map[string][]source
	checked  map[string]*types.Package
	info     *types.Info
	standard types.Importer
}

// carriers are the standard packages whose generic code hands back the module's own types, and so its maps. Checking all
// libraries would mean compiling them.
var carriers = []string{"cmp", "iter", "maps", "slices", "sync", "sync/atomic"}

func newTypedTree(all []source) *typedTree {
	tree := &typedTree{
		files:    map[string][]source{},
		checked:  map[string]*types.Package{},
		info:     &types.Info{Types: map[ast.Expr]types.TypeAndValue{}},
		standard: importer.ForCompiler(positions, "gc", openCompiled),
	}
	for _, s := range all {
		if !s.test {
			tree.files[s.pkg] = append(tree.files[s.pkg], s)
		}
	}
	return tree
}

func openCompiled(path string) (io.ReadCloser, error) {
	file, err := exec.Command("go", "list", "-export", "-f", "{{.Export}}", path).Output()
	if err != nil {
		return nil, err
	}
	return os.Open(strings.TrimSpace(string(file)))
}

func (tree *typedTree) Import(path string) (*types.Package, error) {
	if pkg, isOwn := strings.CutPrefix(path, module); isOwn {
		return tree.check(pkg), nil
	}
	if slices.Contains(carriers, path) {
		return tree.standard.Import(path)
	}
	return nil, errors.New("libraries are not resolved")
}

func (tree *typedTree) check(pkg string) *types.Package {
	if tree.checked[pkg] == nil {
		var files []*ast.File
		for _, s := range tree.files[pkg] {
			files = append(files, s.file)
		}
		config := types.Config{Importer: tree, Error: func(error) {}} // each use of a library is an error
		tree.checked[pkg], _ = config.Check(module+pkg, positions, files, tree.info)
	}
	return tree.checked[pkg]
}

// hasMapOrder reports whether an expression is a map, or an iterator of package maps.
func (tree *typedTree) hasMapOrder(e ast.Expr) bool {
	if call, ok := e.(*ast.CallExpr); ok && strings.HasPrefix(types.ExprString(call.Fun), "maps.") {
		return true
	}
	typ := tree.info.Types[e].Type
	if typ == nil {
		return false
	}
	_, isMap := typ.Underlying().(*types.Map)
	return isMap
}

func (tree *typedTree) unmarkedMapRanges(pkg string) (places []string) {
	tree.check(pkg)
	for _, s := range tree.files[pkg] {
		for node := range ast.Preorder(s.file) {
			loop, ok := node.(*ast.RangeStmt)
			if !ok || !tree.hasMapOrder(loop.X) {
				continue
			}
			if line := positions.Position(loop.Pos()).Line; !strings.Contains(s.lines[line-1], "// any order") {
				places = append(places, fmt.Sprint(s.path, ":", line))
			}
		}
	}
	return places
}
