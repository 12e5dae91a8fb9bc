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

// checkSource type-checks a package. It takes the imports from the build cache.
func checkSource(t *testing.T, dir string) ([]*ast.File, *types.Info) {
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}}\t{{.Export}}\t{{range .GoFiles}}{{.}} {{end}}", "./"+dir)
	if build, ok := debug.ReadBuildInfo(); ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		list.Args = slices.Insert(list.Args, 2, "-race") // otherwise, the cache would not have the imports
	}
	list.Dir, list.Stderr = sourceRoot, os.Stderr
	exports, own := map[string]string{}, ""
	for line := range strings.Lines(string(must(list.Output())(t))) {
		fields := strings.Split(line, "\t")
		exports[fields[0]], own = fields[1], fields[2] // the package itself comes last
	}
	set, files := token.NewFileSet(), []*ast.File(nil)
	for _, name := range strings.Fields(own) {
		files = append(files, parseSource(t, set, dir+"/"+name)...)
	}
	info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{}}
	config := types.Config{Importer: importer.ForCompiler(set, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })}
	must(config.Check(dir, set, files, info))(t)
	return files, info
}
