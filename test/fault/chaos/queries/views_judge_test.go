//go:build integration

package queries

// PostgreSQL compares the rows. It reads those of a topic or of an Iceberg table as JSON, with the types of its own answer.

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/test/harness"
)

// awaitEqual waits until a view and both its copies equal PostgreSQL's answer. The tables must no longer change.
func (s *shop) awaitEqual(name, statement string, judge *icebergtest.PyIceberg, lake icebergtest.Table) {
	answer := "answer_" + name
	s.postgres.Run("CREATE MATERIALIZED VIEW " + answer + " AS " + onTables.Replace(statement))
	columns := s.ask("SELECT string_agg(attname, ', ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = '" + answer + "'::regclass AND attnum > 0")
	fromJSON := func(rows string) string {
		return fmt.Sprintf("json_populate_recordset(NULL::%s, $rows$%s$rows$)", answer, rows)
	}
	compare := func(what, from string) error {
		own, other := "SELECT * FROM "+answer, "SELECT "+columns+" FROM "+from
		differences, err := s.postgres.Query(fmt.Sprintf("SELECT 'lacks', * FROM (%s EXCEPT ALL %s) a UNION ALL SELECT 'has', * FROM (%[2]s EXCEPT ALL %[1]s) b", own, other))
		if err != nil || len(differences) > 0 {
			return fmt.Errorf("%s %s differs from PostgreSQL's answer (%v): %.2000s", what, name, err, strings.Join(differences, "\n"))
		}
		return nil
	}
	status := func() string {
		_, text := s.Nodes[0].Get("/connect/connectors?expand=status")
		return text
	}
	const readLake = `import decimal, json
def text(v): return format(v.normalize(), "f") if isinstance(v, decimal.Decimal) else str(v)
result = json.dumps(table.scan().to_arrow().to_pylist() if table else [], default=text)`
	err := harness.AwaitEvery(s.Context(), 3*time.Second, 5*time.Minute, func() error {
		if strings.Contains(status(), `"FAILED"`) {
			return harness.Permanent(errors.New("a task has failed"))
		}
		rows, err := s.currentRows(name)
		return cmp.Or(err, compare("the view", fromJSON(rows)), compare("the JDBC copy of", "copies."+name),
			compare("the Iceberg copy of", fromJSON(judge.Run(s.T, lake, readLake).(string))))
	})
	if err != nil {
		s.Fatalf("%v\n%s", err, status())
	}
	s.Logf("result: %s and its two copies have PostgreSQL's %s rows", name, s.ask("SELECT count(*) FROM "+answer))
}

// ask returns the only row of a query.
func (s *shop) ask(query string) string {
	s.Helper()
	rows, err := s.postgres.Query(query)
	s.Check(err)
	return rows[0]
}

// currentRows returns a view as a JSON array.
func (s *shop) currentRows(name string) (string, error) {
	out, err := s.Try("gregor sql -o json 'SELECT * FROM " + name + "' >rows")
	if err != nil {
		return "[]", fmt.Errorf("read %s: %w: %s", name, err, out)
	}
	lines, err := os.ReadFile(filepath.Join(s.Home, "rows"))
	return "[" + strings.ReplaceAll(strings.TrimSpace(string(lines)), "\n", ",") + "]", err
}

// expectTypes checks the columns that the JDBC sink has created.
func (s *shop) expectTypes(name, want string) {
	s.Helper()
	got := s.ask("SELECT string_agg(column_name || ' ' || data_type, ', ' ORDER BY column_name) FROM information_schema.columns " +
		"WHERE table_schema = 'copies' AND table_name = '" + name + "'")
	if got != want {
		s.Errorf("the JDBC copy of %s has the columns %s, want %s", name, got, want)
	}
}
