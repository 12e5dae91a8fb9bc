package cli

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

const (
	failedByMerchant      = "SELECT merchant, COUNT(*) FROM payments WHERE status = 'failed' GROUP BY merchant"
	failedByMerchantTable = "merchant  COUNT(*)\nbooks            2\ncafé             1\n"
)

// fill creates a topic with three partitions, and produces lines of the form KEY:VALUE.
func (sh *shell) fill(topic, lines string, flags ...string) {
	sh.t.Helper()
	sh.must("", append([]string{"topic", "create", topic, "-p", "3"}, flags...)...)
	sh.must(lines, "produce", topic, "--key-delimiter", ":")
}

func (sh *shell) fillPayments() {
	sh.t.Helper()
	sh.fill("payments", `a:{"id":1,"merchant":"books","status":"failed","amount":9.50,"customer_id":7,"created_at":"2027-01-03T00:02:13.691Z"}
b:{"id":2,"merchant":"café","status":"paid","amount":100,"customer_id":8,"created_at":"2027-01-03T03:59:59.999Z"}
c:{"id":3,"merchant":"books","status":"failed","amount":750,"customer_id":7,"created_at":"2027-01-03T04:00:00.001Z"}
d:{"id":4,"merchant":"café","status":"failed","amount":1200,"customer_id":70,"created_at":"2027-01-03T05:30:00+02:00"}
e:{"id":5,"merchant":"=toys","status":"paid","customer_id":9,"created_at":"2027-01-03T05:45:00Z"}
`)
}

func paymentsShell(t *testing.T) *shell {
	sh := newShell(t)
	sh.start()
	sh.fillPayments()
	return sh
}

// answers checks the whole output of a script, which must give no warning.
func (sh *shell) answers(script, want string, flags ...string) {
	sh.t.Helper()
	if got := sh.must("", append([]string{"sql", script}, flags...)...); got != want {
		sh.t.Errorf("%s: got\n%s\nwant\n%s", script, got, want)
	}
}

// selects checks the rows of a query, as lines of CSV.
func (sh *shell) selects(script string, rows ...string) {
	sh.t.Helper()
	out := strings.ReplaceAll(sh.must("", "sql", script, "-o", "csv", "--no-formula-guard"), "\r\n", "\n")
	if _, got, _ := strings.Cut(strings.TrimSuffix(out, "\n"), "\n"); got != strings.Join(rows, "\n") {
		sh.t.Errorf("%s: got\n%s\nwant %q", script, got, rows)
	}
}

// rejects checks that "gregor sql" exits with a status and an error, and prints no result.
func (sh *shell) rejects(status int, message string, args ...string) {
	sh.t.Helper()
	if r := sh.run("", append([]string{"sql"}, args...)...); r.status != status || r.stdout != "" || !strings.Contains(r.stderr, message) {
		sh.t.Errorf("%q: want status %d and %q, got\n%s", args, status, message, r.text())
	}
}

func TestSQLAnswersWithoutDeclarations(t *testing.T) {
	t.Parallel()
	sh := paymentsShell(t)
	sh.answers(failedByMerchant, failedByMerchantTable)
	sh.answers("SHOW TABLES; SELECT 1 AS one", "name\npayments\n\none\n  1\n")
	sh.says("group list -o json", "[]")
}

func TestSQLWritesEachFormat(t *testing.T) {
	t.Parallel()
	sh := paymentsShell(t)
	const query = "SELECT id, merchant, amount FROM payments WHERE id IN (1, 5) ORDER BY id"
	sh.answers(query, "id  merchant  amount\n 1  books       9.50\n 5  =toys       NULL\n")
	sh.answers(query, `{"id":1,"merchant":"books","amount":9.50}`+"\n"+`{"id":5,"merchant":"=toys","amount":null}`+"\n", "-o", "json")
	sh.selects(query, "1,books,9.50", "5,=toys,")
	if r := sh.run("", "sql", query, "-o", "csv"); r.status != 0 || !strings.Contains(r.stdout, "'=toys") || !strings.Contains(r.stderr, "--no-formula-guard") {
		t.Error(r.text())
	}

	type row struct {
		Merchant string `parquet:"merchant,optional"`
		N        int64  `parquet:"n,optional"`
	}
	file := []byte(sh.must("", "sql", "SELECT merchant, COUNT(*) AS n FROM payments GROUP BY merchant", "-o", "parquet"))
	if rows, err := parquet.Read[row](bytes.NewReader(file), int64(len(file))); err != nil || fmt.Sprint(rows) != "[{=toys 1} {books 2} {café 2}]" {
		t.Error(rows, err)
	}

	sh.rejects(2, "use table, json, csv or parquet", query, "-o", "xml")
	sh.rejects(1, "holds one result", query+";"+query, "-o", "csv")
	sh.rejects(1, "needs an end", "SELECT id FROM payments EMIT CHANGES", "-o", "parquet")
	sh.rejects(1, "division by zero", "SELECT 1 / (id - 5) FROM payments", "-o", "parquet")
}

func TestSQLReadsScriptsAsEditorsSaveThem(t *testing.T) {
	t.Parallel()
	sh := paymentsShell(t)
	const script = "-- Failed payments\nSET 'table.local-time-zone' = 'Europe/Berlin';\nSELECT id, CHAR_LENGTH('a\nb') AS n\nFROM payments\n" +
		"WHERE merchant = 'café' AND created_at < '2027-01-03 04:45';\n"
	windows := "\ufeff" + strings.ReplaceAll(script, "\n", "\r\n")
	inUTF16 := func(order binary.AppendByteOrder) string {
		var encoded []byte
		for _, unit := range utf16.Encode([]rune(windows)) {
			encoded = order.AppendUint16(encoded, unit)
		}
		return string(encoded)
	}
	file := filepath.Join(t.TempDir(), "report.sql")
	for name, saved := range map[string]string{
		"plain": script, "no last semicolon": strings.TrimSuffix(script, ";\n"), "BOM and CRLF": windows,
		"CR": strings.ReplaceAll(script, "\n", "\r"), "UTF-16LE": inUTF16(binary.LittleEndian), "UTF-16BE": inUTF16(binary.BigEndian),
	} {
		apptest.WriteFile(t, file, saved)
		for _, got := range []string{sh.must("", "sql", "-f", file), sh.must(saved, "sql"), sh.must(saved, "sql", "-f", "-")} {
			if got != "id  n\n 4  3\n" {
				t.Errorf("%s: got\n%s", name, got)
			}
		}
	}
	apptest.WriteFile(t, file, strings.Replace(windows, "merchant", "merchnat", 1))
	sh.rejects(1, "(line 6, column 7)", "-f", file)
	sh.rejects(2, "write --file report.sql", "report.sql")
	sh.rejects(2, "either as an argument or with --file", "SELECT 1", "-f", file)
	sh.rejects(2, "no statement was given")
}

func TestSQLScriptEndsAtItsFirstError(t *testing.T) {
	t.Parallel()
	sh := paymentsShell(t)
	if r := sh.run("SELECT 1 AS a; SELECT nothing FROM payments; SELECT 2 AS b", "sql"); r.status != 1 || r.stdout != "a\n1\n" {
		t.Error(r.text())
	}
	sh.rejects(1, "column 16", "SELECT 1 AS a; SELEC 2") // nothing runs unless all can be parsed
}

func TestSQLTableHasNoControlCharacters(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	sh.fill("notes", `k:{"te\u001bxt":"a\u001b[2Jb\nc\rd\u009be\tf","wide":"日本","n":1}`+"\n")
	table := sh.must("", "sql", "SELECT * FROM notes")
	if strings.ContainsAny(table, "\x1b\r\t\u009b") || strings.Count(table, "\n") != 2 || !strings.HasSuffix(table, "  日本  1\n") {
		t.Errorf("got %q", table)
	}
	if r := sh.run("", "sql", "SELECT unknown FROM notes"); r.status != 1 || strings.Contains(r.stderr, "\x1b") {
		t.Errorf("got %q", r.text())
	}
	if json := sh.must("", "sql", "SELECT * FROM notes", "-o", "json"); !strings.Contains(json, `"a\u001b[2Jb\nc`) {
		t.Errorf("JSON must keep them, but is %q", json)
	}
}

func TestSQLNamesTheMemoryLimit(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	var lines strings.Builder
	for i := range 80_000 {
		fmt.Fprintf(&lines, "%d:{\"id\":%[1]d}\n", i)
	}
	sh.fill("ids", lines.String())
	const query = "SELECT id FROM ids GROUP BY id ORDER BY id DESC LIMIT 1"
	sh.rejects(1, "GROUP BY needs more than the query's 1 MiB of memory; raise the limit with --memory", query, "--memory", "1MiB")
	sh.answers(query, "   id\n79999\n", "--memory", "16MiB")
	sh.rejects(2, "with a unit, such as 2GiB", query, "--memory", "512")
}

func TestSQLNeedsOnlyReadOnTheTopic(t *testing.T) {
	t.Parallel()
	s := startSecureSite(t)
	s.sh.must("", "context", "create", "admin", "--command-config", s.settings)
	s.sh.set("GREGOR_CONTEXT", "admin")
	s.sh.fillPayments()
	s.sh.fill("salaries", `k:{"amount":1}`+"\n")
	s.do("user create ann --password-file %s", filepath.Join(s.dir, "secret"))
	s.do("user allow ann --right read=payments")
	login := s.login
	login.SASL.User, login.SASL.Password = "ann", siteSecret
	ann, asAnn := newShell(t), []string{"--command-config", s.file("ann.properties", login.JavaProperties())}

	ann.answers(failedByMerchant, failedByMerchantTable, asAnn...)
	s.do("topic create prices -c cleanup.policy=compact")
	s.do("user allow ann --right describe=prices")
	ann.rejects(1, "prices", append(asAnn, "SELECT COUNT(*) FROM prices")...)
	s.do("user allow ann --right read=prices")
	s.do(`produce prices --key tea {"cents":1} {"cents":2}`)
	ann.answers("SELECT SUM(cents) AS cents FROM prices", "cents\n    2\n", asAnn...)
	ann.answers("CREATE TEMPORARY TABLE prices WITH ('read' = 'stream'); SELECT SUM(cents) AS cents FROM prices", "cents\n    3\n", asAnn...)
	if r := ann.run("", append([]string{"config", "get", "--topic", "prices"}, asAnn...)...); r.status != 1 {
		t.Error("a reader sees all configs: ", r.text())
	}
	ann.answers("SHOW TABLES", "name\npayments\nprices\n", asAnn...)
	ann.rejects(1, "the Read permission on salaries", append(asAnn, "SELECT * FROM salaries")...)
	s.do("user allow ann --right describe=salaries")
	ann.rejects(1, "--right read=TOPIC", append(asAnn, "SELECT COUNT(*) FROM salaries")...)
	s.do("user allow ann --right read=salaries")
	ann.answers("CREATE TEMPORARY TABLE salaries WITH ('read' = 'stream'); SELECT * FROM salaries", "amount\n     1\n", asAnn...)
}
