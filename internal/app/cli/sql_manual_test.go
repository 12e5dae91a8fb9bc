package cli

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/sql/expr"
)

// sqlFunctionsSection returns the page of the reference that describes the functions.
func sqlFunctionsSection(t *testing.T) string {
	page, err := os.ReadFile("../../../docs/reference/sql-functions.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func TestSQLReferenceNamesEveryFunction(t *testing.T) {
	t.Parallel()
	section := sqlFunctionsSection(t)
	for _, name := range expr.FunctionNames() {
		if !regexp.MustCompile("`" + name + "[(`[]").MatchString(section) {
			t.Errorf("docs/reference/sql-functions.md lacks the function %s", name)
		}
	}
}

func TestSQLReferenceHasTheResultsOfItsExamples(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	examples := regexp.MustCompile("(?m)^\\| `([^`]+)` \\| `([^`]+)` \\|").FindAllStringSubmatch(sqlFunctionsSection(t), -1)
	if len(examples) < 150 {
		t.Fatalf("found only %d examples", len(examples))
	}
	for _, example := range examples {
		want := strings.TrimSuffix(example[2], "…")
		r := sh.run("", "sql", "SELECT "+example[1]+" AS x")
		if r.status != 0 || r.stderr != "" {
			t.Errorf("%s gives %s", example[1], r.text())
		}
		_, got, _ := strings.Cut(r.stdout, "\n")
		if got = strings.TrimSpace(got); got != want && (want == example[2] || !strings.HasPrefix(got, want)) {
			t.Errorf("%s is %s, not %s", example[1], got, example[2])
		}
	}
}
