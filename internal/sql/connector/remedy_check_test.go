package connector_test

// Each remedy that has something to run needs a test that runs it. This file finds such remedies in the source. One counts as run only if
// a row of testdata/remedies.txt has made SQL print it, and has followed it. testdata/remedies-not-run.txt lists all others.

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	// runnable matches SQL, a setting, an option, a flag or a command.
	runnable = regexp.MustCompile(`\b[A-Z][A-Z_]+\b|'[^' ]+' = |gregor [a-z]|--[a-z]|\b[a-z]{2,}\.[a-z]{3,}|` +
		`\b(write|start with|set) %[sv]|replace the query`)
	// advice matches the remedy in a message that also has the problem.
	advice     = regexp.MustCompile(`; (to|for|if|or|then|use|write|set|run|declare|add|remove|give|start|replace|take|drop|cast|put|read)\b.*`)
	remedyName = regexp.MustCompile(`(?i)remedy$|^(Try|leftOut|joinWords|postfixWords|foreignSymbols|otherDialects|conversion|SkipMisfits|DeclareKey)$`)
	formatVerb = regexp.MustCompile(`%[-+.\d\[\]]*[a-z]`)
)

// remedyText is a string in the source, which may be a format.
type remedyText struct{ text, position string }

func (r remedyText) isIn(message string) bool {
	pattern := formatVerb.ReplaceAllString(r.text, "\x00")
	return regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(pattern), "\x00", ".*")).MatchString(message)
}

// checkAllRemediesAreRun takes the messages whose remedies the table has run.
func checkAllRemediesAreRun(t *testing.T, messages []string) {
	var all []remedyText
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
			all = append(all, remediesIn(t, path)...)
		}
		return err
	})
	text, readErr := os.ReadFile("testdata/remedies-not-run.txt")
	if err != nil || readErr != nil {
		t.Fatal(err, readErr)
	}
	var notRun []string
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if notRun = append(notRun, line); !slices.ContainsFunc(all, func(r remedyText) bool { return strings.Contains(r.text, line) }) {
			t.Errorf("no remedy has %q any more: remove it from remedies-not-run.txt", line)
		}
	}
	for _, r := range all {
		isListed := slices.ContainsFunc(notRun, func(part string) bool { return strings.Contains(r.text, part) })
		if !isListed && !slices.ContainsFunc(messages, r.isIn) {
			t.Errorf("%s: no test runs: %s", r.position, r.text)
		}
	}
}

func remediesIn(t *testing.T, path string) (all []remedyText) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.PreorderStack(file, nil, func(node ast.Node, above []ast.Node) bool {
		literal, isLiteral := node.(*ast.BasicLit)
		if !isLiteral || literal.Kind != token.STRING {
			return true
		}
		text, _ := strconv.Unquote(literal.Value)
		if !isInRemedy(append(above, node)) {
			text = strings.TrimPrefix(advice.FindString(text), "; ")
		}
		isKeyword := strings.ToUpper(text) == text || !strings.Contains(text, " ")
		if !isKeyword && runnable.MatchString(text) {
			all = append(all, remedyText{text, files.Position(node.Pos()).String()})
		}
		return true
	})
	return all
}

// isInRemedy reports whether a path from a file to a literal leads through something that is named as a remedy.
func isInRemedy(path []ast.Node) bool {
	for i, node := range path {
		var name ast.Expr
		switch n := node.(type) {
		case *ast.FuncDecl:
			name = n.Name
		case *ast.ValueSpec:
			name = n.Names[0]
		case *ast.AssignStmt:
			name = n.Lhs[0]
		case *ast.KeyValueExpr:
			name = n.Key
		case *ast.CallExpr:
			if path[i+1] != n.Fun {
				name = n.Fun
			}
		}
		if selector, ok := name.(*ast.SelectorExpr); ok {
			name = selector.Sel
		}
		if ident, ok := name.(*ast.Ident); ok && remedyName.MatchString(ident.Name) {
			return !slices.ContainsFunc(path[i+1:], func(n ast.Node) bool { return isOtherCell(n, path) })
		}
	}
	return false
}

// isOtherCell reports whether a node is a row of a table, and the path leads to another cell than its last, which is the remedy.
func isOtherCell(node ast.Node, path []ast.Node) bool {
	row, isRow := node.(*ast.CompositeLit)
	return isRow && row.Type == nil && !slices.Contains(path, ast.Node(row.Elts[len(row.Elts)-1]))
}
