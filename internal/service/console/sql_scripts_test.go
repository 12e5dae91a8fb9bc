package console_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/console"
)

// wantProposals takes each as its verb and its name, with a star if the rows are its preview.
func wantProposals(b *apptest.Browser, query console.Query, want string) {
	b.T.Helper()
	answer := b.Text("POST /v1/sql", jsonOf(query))
	var got []string
	for text := range strings.Lines(strings.TrimPrefix(answer, "200 ")) {
		var line console.QueryLine
		if err := json.Unmarshal([]byte(text), &line); err != nil || line.Error != nil {
			b.T.Fatalf("%s: %s", query.SQL, answer)
		}
		if p := line.Proposal; p != nil {
			got = append(got, p.Verb+" "+p.Name+map[bool]string{true: "*"}[p.Previewed])
		}
	}
	if strings.Join(got, ", ") != want {
		b.T.Errorf("%s: got %q, want %s", query.SQL, got, want)
	}
}

func TestScriptStartsSeveralQueries(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{})
	fillWith(b, "orders", `{"id":1,"country":"de"}`, `{"id":2,"country":"de"}`)
	const chain = `CREATE TABLE german AS SELECT id, country FROM orders WHERE country = 'de';
		SET 'pipeline.name' = 'counting';
		CREATE TABLE counts AS SELECT country, COUNT(*) AS n FROM german GROUP BY country;
		CREATE TABLE large AS SELECT country, n FROM counts WHERE n > 1;`
	wantProposals(b, console.Query{SQL: chain}, "START german*, START counting, START large")
	misspelt := strings.Replace(chain, "n > 1", "m > 1", 1)
	wantFailure(b, misspelt, "invalid_sql", "m")
	change(b, misspelt, "400 ", "invalid_sql")
	const twins = "INSERT INTO a SELECT id FROM orders; INSERT INTO a SELECT id + 1 AS id FROM orders"
	b.Want("POST /v1/queries", jsonOf(console.QueryChange{SQL: twins, Replace: true}), "400 ", "two queries named a")
	wantProposals(b, console.Query{SQL: strings.Replace(twins, "; ", "; SET 'pipeline.name' = 'name'; ", 1)}, "START a, START name*")
	b.Want("GET /connect/connectors", "", "200 []")

	change(b, chain, "200 ", "started the query german", "started the query counting", `"name":"large"`)
	b.Want("GET /v1/connectors?expect=large", "", `"query":{"inputs":["counts"],"output":"large"}`)
	b.Until("GET /v1/topics/large/records", `\"n\":2`)
	change(b, "DROP QUERY large; CREATE TABLE other AS SELECT id FROM orders; PAUSE QUERY nothing; DROP QUERY german", "400 ",
		"there is no query nothing", `"applied":["dropped the query large`, `"started the query other`)
	b.Want("GET /connect/connectors", "", `["counting","german","other"]`)
	change(b, "DROP QUERY other; INSERT INTO other SELECT id FROM orders", "200 ", "dropped", "started")

	const set = "EXECUTE STATEMENT SET BEGIN INSERT INTO x SELECT id FROM orders; INSERT INTO y SELECT id FROM x; END"
	wantProposals(b, console.Query{SQL: set, Name: "job"}, "START job-x*, START job-y")
	b.Want("POST /v1/queries", jsonOf(console.QueryChange{SQL: set, Name: "job"}), "started the query job-x", "started the query job-y")
}

func TestReplacementIsPreviewedWithItsStoredColumns(t *testing.T) {
	t.Parallel()
	b := startOpenWithQueries(t, config.Static{})
	fillWith(b, "payments", `{"cents":12}`)
	const statement = "CREATE TABLE doubled AS SELECT cents * 2 AS cents FROM payments"
	b.Want("POST /v1/queries", jsonOf(console.QueryChange{SQL: statement, Name: "twice"}), "200 ")
	b.Want("POST /v1/topics/payments/records", `{"value":{"text":"{\"cents\":\"twelve\"}"}}`, "200 ")
	const tolerant = "SET 'errors.tolerance' = 'all'; " + statement
	wantFailure(b, tolerant, "invalid_sql", "cents")
	b.Want("POST /v1/sql", jsonOf(console.Query{SQL: tolerant, Name: "twice"}), `"exists":true`, `"rows":[["24"]]`, `"done":"end"`)
}

func TestResultNamesItsGroups(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	fillWith(b, "sales", `{"store":1,"cents":5}`)
	for query, want := range map[string]string{
		"SELECT store, cents FROM sales":                                                                "",
		"SELECT SUM(cents) AS n, store, 1 AS one FROM sales GROUP BY store":                             "store",
		"SELECT store + 1 AS s, store + COUNT(*) AS n FROM sales GROUP BY store ORDER BY n LIMIT 5":     "s",
		"SELECT store, RANK() OVER (ORDER BY SUM(cents)) AS place FROM sales GROUP BY store ORDER BY 2": "store",
	} {
		a, got := ask(b, query), ""
		for _, c := range a.Columns {
			if c.Group {
				got += c.Name
			}
		}
		if got != want || a.Done != "end" {
			t.Errorf("%s: %s", query, a.raw)
		}
	}
}
