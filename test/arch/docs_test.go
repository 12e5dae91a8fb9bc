package arch

import (
	"bytes"
	"go/ast"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

var (
	quoted      = regexp.MustCompile("`([a-z][A-Za-z0-9_./-]*)`")
	testName    = regexp.MustCompile(`\b(Test|Fuzz)[A-Z][A-Za-z0-9]+\b`)
	link        = regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`)
	codeBlock   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
	docsPath    = regexp.MustCompile(`https?://\S+|\b(docs/[\w./-]*\w)(?:#([\w-]+))?`) // a URL matches without a path
	datedName   = regexp.MustCompile(`(^|[/_.-])20\d\d-?[01]\d-?[0-3]\d($|[/_.T-])`)
)

var repository = os.DirFS("../..")

// listFiles returns the files that Git tracks or would add. A source archive has no such list, so there it skips the
// directories that make writes to.
var listFiles = sync.OnceValues(func() (all []string, err error) {
	out, err := exec.Command("git", "-C", "../..", "ls-files", "-z", "--cached", "--others", "--exclude-standard").Output()
	if err == nil && len(out) > 0 {
		return slices.DeleteFunc(strings.Split(string(out), "\x00"), func(name string) bool {
			info, err := fs.Stat(repository, name)
			return err != nil || info.IsDir()
		}), nil
	}
	err = fs.WalkDir(repository, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", ".cache", "node_modules", "bin", "dist", "data", "reports"}, d.Name()):
			return fs.SkipDir
		case d.Type().IsRegular():
			all = append(all, name)
		}
		return nil
	})
	return all, err
})

// repositoryFiles returns the files whose names end with suffix.
func repositoryFiles(t *testing.T, suffix string) []string {
	t.Helper()
	all, err := listFiles()
	all = slices.DeleteFunc(slices.Clone(all), func(name string) bool { return !strings.HasSuffix(name, suffix) })
	if err != nil || len(all) < 10 {
		t.Fatalf("found only %d files: the test is looking in the wrong place (%v)", len(all), err)
	}
	return all
}

func contentOf(t *testing.T, name string) []byte {
	t.Helper()
	content, err := fs.ReadFile(repository, name)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// proseOf returns a page without its code blocks.
func proseOf(t *testing.T, page string) string {
	return string(codeBlock.ReplaceAll(contentOf(t, page), nil))
}

func exists(parts ...string) bool {
	found, _ := fs.Glob(repository, path.Join(parts...))
	return len(found) > 0
}

// linkTarget is a path from the root of the repository, with an optional anchor.
type linkTarget struct{ file, anchor string }

func linksOf(t *testing.T, page string) (all []linkTarget) {
	for _, m := range link.FindAllStringSubmatch(proseOf(t, page), -1) {
		file := page
		if m[1] != "" {
			file = path.Join(path.Dir(page), m[1])
		}
		all = append(all, linkTarget{file, m[2]})
	}
	return all
}

// knownAnchors has the results of anchorsOf, because many links lead to the same large pages.
var knownAnchors = map[string][]string{}

// anchorsOf returns the anchors that GitHub gives to the headings of a page.
func anchorsOf(t *testing.T, page string) (all []string) {
	if known, ok := knownAnchors[page]; ok {
		return known
	}
	for _, m := range heading.FindAllStringSubmatch(proseOf(t, page), -1) {
		words := strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		anchor := words
		for n := 1; slices.Contains(all, anchor); n++ {
			anchor = words + "-" + strconv.Itoa(n)
		}
		all = append(all, anchor)
	}
	knownAnchors[page] = all
	return all
}

func (to linkTarget) check(t *testing.T, from string) {
	if !exists(to.file) {
		t.Errorf("%s refers to %s, which does not exist", from, to.file)
	} else if to.anchor != "" && !slices.Contains(anchorsOf(t, to.file), to.anchor) {
		t.Errorf("%s refers to %s, which has no heading #%s", from, to.file, to.anchor)
	}
}

func TestLinksResolve(t *testing.T) {
	for _, page := range repositoryFiles(t, ".md") {
		for _, to := range linksOf(t, page) {
			to.check(t, page)
		}
	}
}

// TestMentionedPagesExist checks the paths of pages in comments, messages and scripts.
func TestMentionedPagesExist(t *testing.T) {
	for _, name := range repositoryFiles(t, "") {
		for line := range bytes.Lines(contentOf(t, name)) {
			if !bytes.Contains(line, []byte("docs/")) {
				continue
			}
			for _, m := range docsPath.FindAllStringSubmatch(string(line), -1) {
				if m[1] != "" {
					linkTarget{m[1], m[2]}.check(t, name)
				}
			}
		}
	}
}

func TestEveryPageIsReachableFromTheIndex(t *testing.T) {
	reached := []string{"docs/README.md"}
	for i := 0; i < len(reached); i++ {
		for _, to := range linksOf(t, reached[i]) {
			if strings.HasSuffix(to.file, ".md") && exists(to.file) && !slices.Contains(reached, to.file) {
				reached = append(reached, to.file)
			}
		}
	}
	for _, page := range repositoryFiles(t, ".md") {
		if strings.HasPrefix(page, "docs/") && !slices.Contains(reached, page) {
			t.Errorf("no chain of links leads from %s to %s", reached[0], page)
		}
	}
}

func TestNoFileHasADatedName(t *testing.T) {
	for _, name := range repositoryFiles(t, "") {
		if datedName.MatchString(name) {
			t.Errorf("%s has a date in its name: write reports to a directory that Git ignores", name)
		}
	}
}

// TestDocumentationRefersToExistingThings finds references in the documentation to files and tests that have been
// renamed or removed.
func TestDocumentationRefersToExistingThings(t *testing.T) {
	tests := testNames(t)
	for _, page := range repositoryFiles(t, ".md") {
		text := string(contentOf(t, page))
		for _, m := range quoted.FindAllStringSubmatch(text, -1) {
			source := strings.HasPrefix(m[1], "internal/") || strings.Contains(m[1], "/") && strings.HasSuffix(m[1], ".go")
			if source && !exists(m[1]) && !exists("internal", m[1]) && !exists("internal/*", m[1]) && !exists(path.Dir(page), m[1]) {
				t.Errorf("%s mentions %s, which does not exist", page, m[1])
			}
		}
		if !strings.HasPrefix(page, "docs/") && !strings.HasPrefix(page, "internal/") {
			continue // the page may mention tests of other projects
		}
		for _, name := range testName.FindAllString(text, -1) {
			if !tests[name] && !strings.Contains(text, "func "+name+"(") { // an example defines its own test
				t.Errorf("%s mentions %s, which does not exist", page, name)
			}
		}
	}
}

// testNames returns the names of all functions in test files.
func testNames(t *testing.T) map[string]bool {
	tests := map[string]bool{}
	for _, s := range sources(t) {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && s.test {
				tests[f.Name.Name] = true
			}
		}
	}
	return tests
}
