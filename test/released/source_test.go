package released

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// sourceRoot is the root of the module.
const sourceRoot = "../.."

// parseSource parses the files that match a pattern, except for tests.
func parseSource(t *testing.T, set *token.FileSet, pattern string) (files []*ast.File) {
	for _, name := range must(filepath.Glob(filepath.Join(sourceRoot, pattern)))(t) {
		if !strings.HasSuffix(name, "_test.go") {
			files = append(files, must(parser.ParseFile(set, name, nil, 0))(t))
		}
	}
	if len(files) == 0 {
		t.Fatalf("no source file matches %s", pattern)
	}
	return files
}

// inspectSource visits all nodes of the files that match a pattern.
func inspectSource(t *testing.T, pattern string, visit func(ast.Node)) {
	for _, file := range parseSource(t, token.NewFileSet(), pattern) {
		for n := range ast.Preorder(file) {
			visit(n)
		}
	}
}

// literal returns the value of a string literal, or "" for any other node.
func literal(n ast.Node) string {
	if l, ok := n.(*ast.BasicLit); ok && l.Kind == token.STRING {
		text, _ := strconv.Unquote(l.Value) // the parser has checked it
		return text
	}
	return ""
}

// checkSource type-checks a package, and the packages below it that it imports. It returns the files of all of them.
// It takes the other imports from the build cache.
func checkSource(t *testing.T, dir string) ([]*ast.File, *types.Info) {
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}}\t{{.Export}}\t{{range .GoFiles}}{{.}} {{end}}", "./"+dir)
	if build, ok := debug.ReadBuildInfo(); ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		list.Args = slices.Insert(list.Args, 2, "-race") // otherwise, the cache would not have the imports
	}
	list.Dir, list.Stderr = sourceRoot, os.Stderr
	set, files, exports := token.NewFileSet(), []*ast.File(nil), map[string]string{}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
	imports := sourceImporter{map[string]*types.Package{}, importer.ForCompiler(set, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })}
	for line := range strings.Lines(string(must(list.Output())(t))) { // a package comes after its imports
		fields := strings.Split(line, "\t")
		exports[fields[0]] = fields[1]
		if below, ok := strings.CutPrefix(fields[0]+"/", "github.com/gregorhq/gregor/"+dir+"/"); ok {
			first := len(files)
			for _, name := range strings.Fields(fields[2]) {
				files = append(files, parseSource(t, set, dir+"/"+below+name)...)
			}
			imports.checked[fields[0]] = must((&types.Config{Importer: imports}).Check(fields[0], set, files[first:], info))(t)
		}
	}
	return files, info
}

// sourceImporter prefers the packages that have been checked from source, so that calls into them can be followed.
type sourceImporter struct {
	checked  map[string]*types.Package
	compiled types.Importer
}

func (i sourceImporter) Import(path string) (*types.Package, error) {
	if p := i.checked[path]; p != nil {
		return p, nil
	}
	return i.compiled.Import(path)
}
