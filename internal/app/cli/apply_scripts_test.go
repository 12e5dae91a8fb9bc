package cli

// These tests apply directories with .sql files.

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

// deployment is a directory for "gregor apply".
type deployment struct {
	queryShell
	dir string
}

func newDeployment(t *testing.T) deployment { return deployment{newQueryShell(t), t.TempDir()} }

func (d deployment) write(name, text string) {
	apptest.WriteFile(d.t, filepath.Join(d.dir, name), text)
}

func (d deployment) deploy(flags string, status int, parts ...string) string {
	d.t.Helper()
	return d.checkWording(d.exits(status, "apply -f "+d.dir+" "+flags, parts...).text())
}

const visitsTopic = "topics:\n  - name: visits\n    partitions: 1\n"

const visitViews = `-- The reader comes first.
SET 'pipeline.name' = 'top';
CREATE OR REPLACE MATERIALIZED VIEW popular AS
SELECT page, n FROM totals WHERE n > 1;

SET 'table.local-time-zone' = 'Europe/Oslo';
CREATE TEMPORARY TABLE Visits (page STRING);
CREATE TEMPORARY VIEW pages AS SELECT UPPER(page) AS page FROM visits;
CREATE MATERIALIZED VIEW totals AS
SELECT page, COUNT(*) AS n
FROM pages
GROUP BY page;
`

func TestApplyTakesScripts(t *testing.T) {
	d := newDeployment(t)
	d.write("topics.yaml", visitsTopic)
	d.write("views.sql", "\ufeff"+strings.ReplaceAll(visitViews, "\n", "\r\n"))
	plan := d.deploy("--yes", 0, "applied 3 changes", "+ SET 'table.local-time-zone' = 'Europe/Oslo';")
	if strings.Index(plan, "connector totals") > strings.Index(plan, "connector top") {
		t.Errorf("the reader comes first:\n%s", plan)
	}
	d.send("visits", visit("home", 1), visit("home", 2), visit("cart", 3))
	d.reaches("SELECT page, n FROM popular", "HOME,2")
	d.deploy("--yes", 0, "no changes")
	d.write("views.sql", strings.Replace(visitViews, "OR REPLACE ", "", 1))
	d.deploy("--dry-run", 0, "no changes")

	d.must("", "connector", "create", "name=other", "connector.class=DatagenConnector", "kafka.topic=other", "quickstart=users", "iterations=1")
	d.write("views.sql", visitViews[strings.Index(visitViews, "SET 'table"):])
	d.deploy("--yes --prune", 0, "- delete connector top", "- delete topic popular", "0 to create, 0 to update, 2 to delete")
	d.write("others.yaml", "connectors: []\n")
	if plan := d.deploy("--dry-run --prune", 3, "- delete connector other"); strings.Contains(plan, "delete topic totals") {
		t.Errorf("the prune deletes the output of a script's query:\n%s", plan)
	}
}

func TestQueriesOfTheSQLCommandMatchTheirScript(t *testing.T) {
	d := newDeployment(t)
	d.send("visits", visit("home", 1))
	reader, view, _ := strings.Cut(visitViews, "\n\n")
	script := "SET 'data.loss.policy' = 'continue';\n" + view + reader + "\nINSERT INTO copies SELECT page FROM visits;"
	d.sql(script)
	d.says("connector set totals tasks.max=1")
	d.write("all.sql", script)
	d.deploy("--dry-run --prune", 0, "no changes")
}

func TestApplyChecksAllStatementsFirst(t *testing.T) {
	d := newDeployment(t)
	d.write("topics.yaml", visitsTopic)
	for _, c := range []struct{ old, now, want string }{
		{"WHERE n >", "WHERE m >", "views.sql:4: connector top: totals has no column m"},
		{"FROM totals", "FROM total", "views.sql:4: connector top: the topic total does not exist"},
		{"UPPER(page)", "UPPER(path)", "views.sql:8: connector totals: visits has no column path"},
		{"GROUP BY page", "GROUP page", "views.sql:12: "},
		{"TABLE Visits", "TABLE visit", "views.sql:7: no later query of the file reads visit"},
		{"-- The reader comes first.", "DROP QUERY old;", "views.sql:1: the statement does not define a query"},
		{"'top'", "'totals'", `views.sql:9: connector "totals" is also at`},
		{"VIEW popular", "VIEW _popular", "views.sql:3: connector top: _popular has the name of an internal topic"},
		{"FROM visits", "FROM popular JOIN visits USING (page)", "the topic popular does not exist"},
	} {
		d.write("views.sql", strings.Replace(visitViews, c.old, c.now, 1))
		d.deploy("--yes", 1, c.want)
	}
	d.write("views.sql", visitViews)
	d.deploy("--dry-run", 3, "3 to create")
}

func TestPlanShowsTheLinesOfAQuery(t *testing.T) {
	d := newDeployment(t)
	const view = "CREATE TEMPORARY TABLE visits (page STRING);\nCREATE TABLE loud AS\nSELECT UPPER(page) AS page\nFROM visits\n" +
		"WHERE page <> 'https://ann:hunter2@example.com'\n"
	d.write("all.yaml", visitsTopic+"connectors:\n  - name: loud\n    config:\n      connector.class: SQL\n      sql: {file: view.sql}\n")
	d.write("view.sql", view)
	shown := d.deploy("--yes", 0, "applied 2 changes")
	d.write("view.sql", strings.NewReplacer("UPPER", "LOWER", "hunter2", "hunter3", "\n", "\r\n").Replace(view))
	shown += d.deploy("--dry-run", 3)
	const want = `    sql:
        CREATE TEMPORARY TABLE visits (page STRING);
        CREATE TABLE loud AS
      - SELECT UPPER(page) AS page
      + SELECT LOWER(page) AS page
        FROM visits
      - (secret)
      + (secret)
`
	if !strings.Contains(shown, want) || strings.Contains(shown, "hunter") {
		t.Errorf("the plans are:\n%s", shown)
	}
	d.write("view.sql", strings.Replace(view, "(page) AS", "(path) AS", 1))
	d.deploy("--dry-run", 1, "view.sql:3: connector loud: visits has no column path")
}

func TestWorkerRejectsTwoViewsInOneTopic(t *testing.T) {
	d := newDeployment(t)
	d.send("visits", visit("home", 1))
	const view = "INSERT INTO totals SELECT page, COUNT(*) AS n FROM visits GROUP BY page;\n"
	d.write("views.sql", view+"SET 'pipeline.name' = 'again';\n"+view)
	d.deploy("--dry-run", 1, "views.sql:3: connector again: the query totals also writes to totals")
	d.sql(view)
	created := d.run("", "connector", "create", "name=again", "connector.class=SQL", "sql="+view)
	contains(t, created.text(), "the query totals also writes to totals")
}
