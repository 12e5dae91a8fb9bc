package console_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/console"
)

// answer is all lines of a query as one.
type answer struct {
	console.QueryLine
	raw string
}

// table returns the rows as "a,b;c,d".
func (a answer) table() string {
	var rows []string
	for _, row := range a.Rows {
		var cells []string
		for _, cell := range row {
			if cell == nil {
				cell = new("∅")
			}
			cells = append(cells, *cell)
		}
		rows = append(rows, strings.Join(cells, ","))
	}
	return strings.Join(rows, ";")
}

func queryBody(sql, format string) string {
	body, _ := json.Marshal(console.Query{SQL: sql, Format: format}) // cannot fail
	return string(body)
}

func ask(b *apptest.Browser, sql string) answer { b.T.Helper(); return askFor(b, sql, "") }

func askFor(b *apptest.Browser, sql, format string) (a answer) {
	b.T.Helper()
	response := b.Open("POST /v1/sql", queryBody(sql, format))
	body, err := io.ReadAll(response.Body)
	if a.raw = string(body); err != nil || response.StatusCode != http.StatusOK {
		b.T.Fatalf("%.200s: %s %.500s: %v", sql, response.Status, body, err)
	}
	for text := range strings.Lines(a.raw) {
		var line console.QueryLine
		if err := json.Unmarshal([]byte(text), &line); err != nil {
			b.T.Fatal(err)
		}
		a.Columns, a.Rows, a.Warnings = append(a.Columns, line.Columns...), append(a.Rows, line.Rows...), append(a.Warnings, line.Warnings...)
		a.Text, a.Progress, a.Done, a.Error = a.Text+line.Text, line.Progress, line.Done, line.Error
	}
	return a
}

func wantRows(b *apptest.Browser, sql, rows string) {
	b.T.Helper()
	if a := ask(b, sql); a.table() != rows || a.Done != "end" {
		b.T.Errorf("%s: want %s, got %.1000s", sql, rows, a.raw)
	}
}

func wantFailure(b *apptest.Browser, sql, code, part string) {
	b.T.Helper()
	if a := ask(b, sql); a.Error == nil || a.Error.Code != code || !strings.Contains(a.Error.Message+"; "+a.Error.Hint, part) {
		b.T.Errorf("%.200s: want %s with %q, got %.1000s", sql, code, part, a.raw)
	}
}

func fillWith(b *apptest.Browser, topic string, values ...string) {
	b.T.Helper()
	b.Want("POST /v1/topics", `{"name":"`+topic+`","partitions":1}`, "200 ")
	for _, value := range values {
		b.Want("POST /v1/topics/"+topic+"/records", fmt.Sprintf(`{"value":{"text":%q}}`, value), "200 ")
	}
}

func TestQueryKeepsValuesExact(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "console=read-only")
	apptest.CreateTopics(t, b.Daemon, nil, 1, 1, "t")
	for _, value := range []string{`{"n":9007199254740993.10,"my note":"=1+1"}`, `{"n":-2,"my note":"NULL"}`, `{"my note":""}`} {
		if err := b.Kafka().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	wantRows(b, "SET 'table.local-time-zone' = 'Europe/Berlin'; SELECT * FROM t", "9007199254740993.10,=1+1;-2,NULL;∅,")
	b.Want("GET /v1/topics/t/columns", "", `"reading":"stream"`, `{"name":"\"my note\"","type":"STRING"}`)
	b.Want("GET /v1/topics/none/columns", "", "404 ")
	if a := askFor(b, "SELECT * FROM t", "csv"); a.Text != "n,my note\n9007199254740993.10,'=1+1\n-2,NULL\n,\"\"\n" || len(a.Warnings) != 1 {
		t.Errorf("CSV: %s", a.raw)
	}
	if a := askFor(b, "SELECT n FROM t", "json"); a.Text != "{\"n\":9007199254740993.10}\n{\"n\":-2}\n{\"n\":null}\n" {
		t.Errorf("JSON: %s", a.raw)
	}
	b.Want("POST /v1/sql", queryBody("SELECT 1", "parquet"), "400 ", "csv or json")
	b.Want("POST /v1/sql", queryBody(strings.Repeat(" ", 70_000), ""), "400 ", "64 KiB")
	wantFailure(b, "-- nothing", "invalid_sql", "no statement")
	wantFailure(b, "SELECT 1; SELECT 2", "invalid_sql", "one result")
	wantFailure(b, strings.Repeat("SET 'errors.tolerance' = 'all';", 101), "invalid_sql", "at most 100")
	b.Want("GET /metrics", "", `gregor_console_queries_ended_total{outcome="done"} 3`, `{outcome="invalid"} 3`, "gregor_console_queries 0")
}

func TestQueryMarksItsMistakeInUTF16(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	fillWith(b, "t", `{"amount":1}`)
	const sql = "SELECT 'é🪲€',\n  amuont FROM t"
	e := ask(b, sql).Error
	if marked := string(utf16.Decode(utf16.Encode([]rune(sql))[e.Span.Start:e.Span.End])); marked != "amuont" || !strings.Contains(e.Hint, "amount") {
		t.Errorf("%q is marked by %+v", marked, e)
	}
}

func TestQuerySaysWhenItsResultIsCut(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	fillWith(b, "t")
	var records []*kgo.Record
	for i := range 10_001 {
		records = append(records, &kgo.Record{Topic: "t", Value: fmt.Appendf(nil, `{"id":%d,"kind":"k0"}`, i)})
	}
	if err := b.Kafka().ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	wide := "SELECT REPLACE('" + strings.Repeat("x", 100) + "', 'x', '" + strings.Repeat("y", 100) + "') || kind FROM t"
	for _, c := range []struct {
		sql, format, done string
		rows              int
	}{
		{"SELECT id FROM t LIMIT 10000", "", "end", 10_000}, {"SELECT id FROM t", "", "rows", 10_000}, {"SELECT id FROM t", "csv", "end", 10_001},
		{wide, "", "bytes", 4 << 20 / 10_006}, {wide, "csv", "bytes", 32 << 20 / 10_003},
	} {
		a := askFor(b, c.sql, c.format)
		if got := len(a.Rows) + max(strings.Count(a.Text, "\n")-1, 0); a.Done != c.done || got != c.rows || a.Progress.Rows != got {
			t.Errorf("%.30s as %q: %d rows, and then %q %v", c.sql, c.format, got, a.Done, a.Error)
		}
	}
}

func TestQueryHasTheViewersPermissions(t *testing.T) {
	t.Parallel()
	stranger, admin := apptest.StartSecureConsole(t)
	fillWith(admin, "orders", `{"id":1}`)
	fillWith(admin, "salaries", `{"id":1,"wage":7}`)
	admin.Want("POST /v1/access/allow", `{"principal":"User:ann","consume":["orders"]}`, "200 ")
	ann := stranger.LogIn("ann", "secret")
	stranger.Want("POST /v1/sql", queryBody("SELECT 1", ""), "401 ")
	wantRows(ann, "SHOW TABLES", "orders")
	wantRows(ann, "SELECT id FROM orders", "1")
	for range 2 { // ann may describe the topic in the second round
		ann.Want("GET /v1/topics/salaries/columns", "", "403 ")
		for _, sql := range []string{"SELECT * FROM salaries", "DESCRIBE salaries", "SELECT * FROM orders o JOIN salaries s ON o.id = s.id"} {
			wantFailure(ann, sql, "forbidden", "")
		}
		admin.Want("POST /v1/access/allow", `{"principal":"User:ann","rights":["describe=salaries"]}`, "200 ")
	}

	admin.Want("POST /v1/access/allow", `{"principal":"User:ann","rights":["read=salaries"]}`, "200 ")
	wantRows(ann, "SELECT wage FROM salaries", "7")

	off := apptest.StartConsole(t, "console.messages=off")
	off.Want("POST /v1/sql", queryBody("SELECT 1", ""), "403 ", "messages_off")
	off.Want("GET /v1/topics/t/columns", "", "403 ", "messages_off")
	if session := off.Text("GET /v1/session", ""); strings.Contains(session, `"sql"`) {
		t.Errorf("the console offers SQL: %s", session)
	}
}
