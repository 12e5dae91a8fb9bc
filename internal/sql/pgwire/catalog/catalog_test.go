package catalog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// recorded returns pairs of a statement and its answer.
func recorded(t testing.TB) (pairs [][2]string) {
	text, err := os.ReadFile("testdata/answers.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range strings.Split(strings.TrimSpace(string(text)), "\n\n")[1:] {
		statement, answer, _ := strings.Cut(block, "\n----\n")
		pairs = append(pairs, [2]string{statement, answer})
	}
	return pairs
}

func (s *session) expect(t *testing.T, statement, want string, parameters ...value.Value) {
	t.Helper()
	if got, err := s.answer(t.Context(), statement, parameters...); got != want {
		t.Errorf("%.300s:\n%s\nwant:\n%s\nerror: %v", statement, got, want, err)
	}
}

func TestAnswersArePostgreSQLs(t *testing.T) {
	for _, pair := range recorded(t) {
		if !Owns(tokensOf(pair[0])) {
			t.Errorf("the catalog does not own %s", pair[0])
		}
		newSession().expect(t, pair[0], pair[1])
	}
}

func psqlStatements(t testing.TB) []string {
	text, err := os.ReadFile("testdata/psql.sql")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n\n")[1:]
}

func TestStatementsOfPsqlRunWithOneSampleAtMost(t *testing.T) {
	oid := fmt.Sprint(relationsOf([]string{"orders"}).topics["orders"].oid)
	for _, statement := range psqlStatements(t) {
		s := newSession()
		if _, err := s.answer(t.Context(), strings.ReplaceAll(statement, "16385", oid)); err != nil || len(s.sampled) > 1 {
			t.Errorf("%s: %d samples; error: %v", statement, len(s.sampled), err)
		}
	}
}

func TestOwnsOnlyStatementsAboutTheCatalog(t *testing.T) {
	for statement, want := range map[string]bool{
		"SELECT version()": true, "SELECT pg_catalog.set_config('a', 'b', false)": true, "SELECT * FROM orders, pg_class": true,
		"SELECT 1 FROM (pg_class JOIN orders ON true)": true, "SELECT 1 FROM gregor.information_schema.tables": true,
		"SELECT trim('a' FROM version())": true, "SELECT version() IS DISTINCT FROM x": true,

		"SELECT 1": false, "SELECT 7/2, now()": false, "SELECT * FROM public.pg_class": false, "SELECT * FROM pg_events": false,
		"SELECT version, pg_class, o.oid FROM orders o ORDER BY 1, pg_type": false, "SELECT extract(year FROM pg_class) FROM t": false,
		"SELECT 'FROM pg_class'": false, "SELECT * FROM tables": false, "SELECT pg_catalog.upper('a')": false, ")))": false,
	} {
		if Owns(tokensOf(statement)) != want {
			t.Errorf("%s: want %v", statement, want)
		}
	}
}

func TestTopicsDoNotMixWithTheCatalog(t *testing.T) {
	const statement = "SELECT * FROM pg_class, public.orders"
	_, err := Prepare(tokensOf(statement), nil)
	if mistake, _ := errors.AsType[*syntax.Error](err); mistake == nil || mistake.Code != "0A000" || mistake.Start != 24 {
		t.Errorf("got %#v", err)
	}
}

func TestUnsupportedExpressionFailsOnlyAtARow(t *testing.T) {
	s := newSession()
	s.expect(t, "SELECT unnest(tgattr), (f(tgattr)).n, 1.5 FROM pg_trigger, g(tgargs) WHERE anything", "unnest:text|n:text|?column?:text")
	s.expect(t, "SELECT CASE WHEN oid = 11 THEN 'a' ELSE f(oid) END FROM pg_namespace WHERE oid = 11", "f:text\na")
	s.expect(t, "SELECT 1.5 FROM pg_namespace", "0A000")
	s.expect(t, "SELECT sqlite_version(), load_extension('x') FROM pg_namespace", "42883")
	s.expect(t, "SELECT * FROM pg_namespace, pragma_table_list()", "42883")
	s.expect(t, "SELECT * FROM pg_namespace, sqlite_schema", "0A000")
}

func TestParametersTakeTheTypesOfTheirContexts(t *testing.T) {
	const statement = "SELECT $1 FROM pg_type WHERE oid = ANY ($2) AND typname <> $3 AND $4::regtype = oid LIMIT $5"
	st, err := Prepare(tokensOf(statement), make([]pgvalue.OID, 5))
	want := []pgvalue.OID{pgtype.TextOID, pgtype.OIDArrayOID, pgtype.NameOID, pgtype.TextOID, pgtype.Int8OID}
	if err != nil || !slices.Equal(st.Parameters, want) {
		t.Fatalf("got %v, %v", st, err)
	}
	oids := value.NewNested(value.Array, []value.Value{value.NewBigint(16), value.NewBigint(20)})
	newSession().expect(t, statement, "?column?:text\nit's", value.NewString("it's"), oids, value.NewString("x"), value.NewString("bigint"),
		value.Value{})
}

func TestStatementsSampleOnlyTheTopicsThatTheyDescribe(t *testing.T) {
	for statement, want := range map[string]int{
		"SELECT * FROM pg_class":                                                                                         0,
		"SELECT * FROM information_schema.tables":                                                                        0,
		"SELECT * FROM pg_attribute JOIN pg_index ON indrelid = attrelid":                                                0,
		"SELECT * FROM information_schema.columns WHERE table_schema LIKE 'pg%'":                                         0,
		"SELECT * FROM pg_attribute WHERE attrelid = 'topic7'::regclass":                                                 1,
		"SELECT * FROM pg_attribute a, pg_class c WHERE c.oid = a.attrelid AND relname ~ '^orders$'":                     1,
		"SELECT DISTINCT attname FROM pg_class c LEFT JOIN pg_attribute ON c.oid = attrelid WHERE relname LIKE 'order_'": 1,
		"SELECT * FROM information_schema.columns WHERE quote_ident(table_name) = 'orders'":                              1,
		"SELECT * FROM information_schema.columns WHERE table_name IN ('topic1', 'topic2', 'topic3')":                    3,
		"SELECT * FROM pg_attribute LIMIT 1":                                                                             1,
	} {
		s := newSession().withTopics(10_000)
		if _, err := s.answer(t.Context(), statement); err != nil || len(s.sampled) != want || s.lists > 1 {
			t.Errorf("%s: %d lists and %d samples, want %d; error: %v", statement, s.lists, len(s.sampled), want, err)
		}
	}
}

func TestColumnsComeInTheirOrder(t *testing.T) { // tools rely on that without ORDER BY
	newSession().expect(t, "SELECT column_name FROM information_schema.columns WHERE quote_ident(table_name) = 'orders'",
		"column_name:name\nid\ntotal\ntags\nPaid\n_timestamp")
}

func TestFunctionsOfTheSessionListNoTopics(t *testing.T) {
	s := newSession()
	if s.expect(t, "SELECT version() LIKE 'PostgreSQL 15.0 on %' AS ok", "ok:bool\nt"); s.lists > 0 {
		t.Error("the statement has listed the topics")
	}
}

func TestUnreadableTopicDoesNotFailAListing(t *testing.T) {
	s := newSession().withTopics(1000)
	s.topics["topic5"] = nil
	s.expect(t, "SELECT count(DISTINCT table_name) FROM information_schema.columns WHERE table_schema = 'public'", "count:int8\n1002")
	if len(s.sampled) != 1003 || len(s.warnings) != 1 || !strings.Contains(s.warnings[0], "topic5") {
		t.Errorf("%d samples, and the warnings %q", len(s.sampled), s.warnings)
	}
}

func TestSettingChangesOnceOverSeveralAttempts(t *testing.T) {
	s := newSession()
	s.expect(t, "SELECT set_config('application_name', current_setting('application_name') || 'x', false), 'orders'::regclass",
		"set_config:text|regclass:text\nx|orders")
	s.expect(t, "SELECT set_config('search_path', 'other', false), current_schema()", "set_config:text|current_schema:name\nother|NULL")
	s.expect(t, "SELECT to_regclass('orders'), 'public.orders'::regclass", "to_regclass:text|regclass:text\nNULL|public.orders")
}

func TestOIDsAreStableAndDistinct(t *testing.T) {
	var names []string
	for i := range 200_000 { // enough for several collisions
		names = append(names, fmt.Sprintf("%x", i*i))
	}
	all := relationsOf(names)
	if len(all.byOID) != len(all.list) {
		t.Errorf("%d relations have %d OIDs", len(all.list), len(all.byOID))
	}
	if alone := relationsOf([]string{"64"}); alone.topics["64"].oid != all.topics["64"].oid {
		t.Error("an OID depends on the other topics")
	}
}

func TestSessionsSeeOnlyTheirOwnTopics(t *testing.T) {
	var group sync.WaitGroup
	for i := range 8 {
		group.Go(func() {
			s, name := newSession(), fmt.Sprint("own", i)
			s.topics = map[string][]pgvalue.Column{name: {{Name: name, OID: pgtype.TextOID}}}
			for range 10 {
				s.expect(t, "SELECT table_name || '.' || column_name AS c FROM information_schema.columns WHERE table_schema = 'public'",
					"c:text\n"+name+"."+name)
			}
		})
	}
	group.Wait()
}

func TestSamplingHoldsNoEngine(t *testing.T) {
	s := newSession()
	s.sampling = func() {
		if len(idle) != engineCount {
			t.Error("an engine waits for the sample")
		}
	}
	s.expect(t, "SELECT count(*) FROM pg_attribute WHERE attrelid = 'orders'::regclass", "count:int8\n5")
}

const endless = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) "

func TestLimits(t *testing.T) {
	const doubling = "WITH RECURSIVE s(t, i) AS (SELECT version(), 0 UNION ALL SELECT t || t, i + 1 FROM s WHERE i < %d) "
	s := newSession()
	for statement, code := range map[string]string{
		endless + "SELECT 1 UNION ALL SELECT i FROM n WHERE i = 2":                                     "57014",
		fmt.Sprintf(doubling, 40) + "SELECT count(t) FROM s":                                           "54000",
		fmt.Sprintf(doubling, 14) + "SELECT t || oid FROM s, pg_type ORDER BY 1":                       "53200",
		fmt.Sprintf(doubling, 10) + "SELECT replace(t, 'o', t) FROM s":                                 "54000",
		"SELECT * FROM generate_series(1, 2000000000)":                                                 "54000",
		"SELECT " + strings.Repeat("(", 10_000) + "1" + strings.Repeat(")", 10_000):                    "54001",
		"SELECT " + strings.Repeat("NOT ", 10_000) + "true":                                            "54001",
		"SELECT " + strings.Repeat("(", 60) + "true" + strings.Repeat(" BETWEEN true AND true)", 60):   "54001",
		"SELECT 1 FROM " + strings.Repeat("(", 10_000) + "pg_class" + strings.Repeat(")", 10_000):      "54001",
		"SELECT 1" + strings.Repeat(" + 1", 20_000):                                                    "54001",
		"SELECT 1 FROM pg_class WHERE relname ~ '" + strings.Repeat("a", maxPattern+1) + "'":           "54000",
		"SELECT 1 FROM pg_class" + strings.Repeat(", information_schema.columns", maxColumns) + " end": "54000",
	} {
		s.expect(t, statement, code)
		s.expect(t, "SELECT current_database()", "current_database:name\ngregor")
	}
}

func TestCancellationEndsAStatement(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	s, cause := newSession(), errors.New("cancelled")
	s.sampling = func() { go cancel(cause) }
	if _, err := s.answer(ctx, endless+"SELECT count(*) FROM pg_attribute, n WHERE attrelid = 'orders'::regclass"); err != cause {
		t.Errorf("got %v", err)
	}
}

// FuzzRewrite also runs what it can rewrite. Each error must be one with a code.
func FuzzRewrite(f *testing.F) {
	for _, pair := range recorded(f) {
		f.Add(pair[0])
	}
	for _, statement := range psqlStatements(f) {
		f.Add(statement)
	}
	for view := range strings.SplitSeq(viewsText, ";") {
		_, query, _ := strings.Cut(view, " AS\n")
		f.Add(query)
	}
	f.Fuzz(func(t *testing.T, statement string) {
		Owns(tokensOf(statement))
		_, err := newSession().answer(t.Context(), statement, value.Value{})
		if mistake, isMistake := errors.AsType[*syntax.Error](err); err != nil && (!isMistake || mistake.Code == "") {
			t.Fatal(err)
		}
	})
}
