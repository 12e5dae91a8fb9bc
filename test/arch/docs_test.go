package arch

import (
	"go/ast"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	quoted   = regexp.MustCompile("`([a-z][A-Za-z0-9_./-]*)`")
	testName = regexp.MustCompile(`\b(Test|Fuzz)[A-Z][A-Za-z0-9]+\b`)
	link     = regexp.MustCompile(`\]\(([^)#:]+)(#[^)]*)?\)`)
)

// TestDocumentationRefersToExistingThings finds references in the documentation to files and tests that have been
// renamed or removed.
func TestDocumentationRefersToExistingThings(t *testing.T) {
	tests := map[string]bool{}
	for _, s := range sources(t) {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && s.test {
				tests[f.Name.Name] = true
			}
		}
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	exists := func(parts ...string) bool {
		found, _ := filepath.Glob(filepath.Join(parts...))
		return len(found) > 0
	}
	pages := 0
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := d.Name(); d.IsDir() && path != root && (strings.HasPrefix(name, ".") || name == "node_modules" || name == "testdata") {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".md") {
			return nil
		}
		pages++
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		page, dir := filepath.ToSlash(strings.TrimPrefix(path, root+string(filepath.Separator))), filepath.Dir(path)
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			if !exists(dir, m[1]) {
				t.Errorf("%s links to %s, which does not exist", page, m[1])
			}
		}
		if page == "CHANGELOG.md" {
			return nil // the changelog may name files that no longer exist
		}
		for _, m := range quoted.FindAllStringSubmatch(string(text), -1) {
			if strings.Contains(m[1], "/") && strings.HasSuffix(m[1], ".go") && !exists(root, m[1]) && !exists(root, "internal", m[1]) && !exists(root, "internal/*", m[1]) && !exists(dir, m[1]) {
				t.Errorf("%s mentions %s, which does not exist", page, m[1])
			}
		}
		if !strings.HasPrefix(page, "docs/") && !strings.HasPrefix(page, "internal/") {
			return nil // the page may mention example tests, or tests of other projects
		}
		for _, name := range testName.FindAllString(string(text), -1) {
			if !tests[name] {
				t.Errorf("%s mentions %s, which does not exist", page, name)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if pages < 10 {
		t.Fatalf("found only %d pages: the test is looking in the wrong place", pages)
	}
}
