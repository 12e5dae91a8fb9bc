package streams

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/service/streamhook"
)

var (
	// goAdvice matches what only the author of a Go application can act on: its identifiers, and its commands.
	goAdvice = regexp.MustCompile(`\b[A-Z][a-z]+[A-Z]\w+|\b(kgo|[A-Z][a-z]+)\.[A-Z]|gregor streams|\bRepartition\b`)
	// kafkaNames, of Kafka and its clients, look like identifiers of this package.
	kafkaNames = regexp.MustCompile(`DescribeConfigs|AlterConfigs|CreateTime|LogAppendTime|ReferenceHash`)
	remedyName = regexp.MustCompile(`(?i)(remedy|advice)$`)
)

// onlyForGo lists the files and functions whose messages concern a call or a setting that only Go applications have.
var onlyForGo = []string{"app_http.go", "app_http_remote.go", "app_query.go", "app_query_location.go", "join_table_first.go",
	"store_format.go", "stream_process.go", "app.go NewApp", "app_config.go check", "internal/statedir/statedir.go"}

// SQL shows the library's errors and log to users who write no Go. It can leave out only a remedy that is apart from its problem.
func TestMessagesKeepRemediesApart(t *testing.T) {
	own, _ := filepath.Glob("*.go")
	inner, _ := filepath.Glob("internal/*/*.go")
	for _, name := range slices.Concat(own, inner) {
		name = filepath.ToSlash(name)
		if strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "internal/apitest") || slices.Contains(onlyForGo, name) {
			continue
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, mixed := range mixedRemedies(name, file) {
			t.Errorf(`%s: a message has advice for Go: pass that to streamhook.Advise, or log it as the attribute "remedy"`, files.Position(mixed))
		}
	}
}

// mixedRemedies finds the sentences with advice for Go, and the calls that return some, outside the places for remedies.
func mixedRemedies(name string, file *ast.File) (found []token.Pos) {
	remedies := map[ast.Node]bool{}
	ast.Inspect(file, func(node ast.Node) bool {
		if remedies[node] {
			return false
		}
		switch n := node.(type) {
		case *ast.FuncDecl:
			return !remedyName.MatchString(n.Name.Name) && !slices.Contains(onlyForGo, name+" "+n.Name.Name)
		case *ast.AssignStmt:
			return !remedyName.MatchString(lastName(n.Lhs[0]))
		case *ast.KeyValueExpr:
			return !remedyName.MatchString(lastName(n.Key))
		case *ast.CompositeLit:
			if lastName(n.Type) == "Change" && len(n.Elts) > 2 { // the name, the difference and the remedy
				remedies[n.Elts[2]] = true
			}
		case *ast.CallExpr:
			for i, arg := range n.Args[min(1, len(n.Args)):] {
				key, isLiteral := n.Args[i].(*ast.BasicLit)
				remedies[arg] = lastName(n.Fun) == "Advise" || isLiteral && key.Value == `"`+streamhook.RemedyKey+`"`
			}
			if remedyName.MatchString(lastName(n.Fun)) && lastName(n.Fun) != "remedy" {
				found = append(found, n.Pos())
			}
			isBuilders := lastName(n.Fun) == "fail" && len(n.Args) > 0 && lastName(n.Fun.(*ast.SelectorExpr).X) == "b"
			return !isBuilders && lastName(n.Fun) != "panic" // these report mistakes in the program
		case *ast.BasicLit:
			if strings.Contains(n.Value, " ") && goAdvice.MatchString(kafkaNames.ReplaceAllString(n.Value, "")) {
				found = append(found, n.Pos())
			}
		}
		return true
	})
	return found
}

func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	}
	return ""
}

func TestProblemLeavesOutEachRemedy(t *testing.T) {
	advised := streamhook.Advise(fmt.Errorf("streams: %w", ErrLate), "call WithGrace")
	for want, err := range map[string]error{
		"the record is too late":                                advised,
		"a: the record is too late\nb, with WithName":           errors.Join(fmt.Errorf("a: %w", advised), errors.New("b, with WithName")),
		"node n failed at t-0 offset 0: the record is too late": &RecordError{Node: "n", Topic: "t", Err: advised, handler: "OnLate"},
		"write to t: " + kerr.MessageTooLarge.Error():           &writeError{topic: "t", err: kerr.MessageTooLarge},
	} {
		if got := streamhook.Problem(err); got != want {
			t.Errorf("%v has the problem %q, want %q", err, got, want)
		}
	}
	if !errors.Is(advised, ErrLate) || advised.Error() != "streams: the record is too late; call WithGrace" {
		t.Errorf("the error %q must have its cause and its remedy", advised)
	}
}
