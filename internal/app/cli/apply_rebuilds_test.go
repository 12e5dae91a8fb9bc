package cli

// These tests change queries with "gregor apply" in ways that need a rebuild.

import (
	"strings"
	"testing"
)

// writeChain writes a view with more columns after its key, and a reader of that view.
func (d deployment) writeChain(columns, read string) {
	d.write("a.sql", "CREATE MATERIALIZED VIEW reader AS SELECT page, "+read+" AS x FROM totals;")
	d.write("b.sql", "CREATE MATERIALIZED VIEW totals AS SELECT page, "+columns+" FROM visits GROUP BY page;")
}

func (d deployment) startChain() {
	d.t.Helper()
	d.send("visits", visit("home", 1), visit("home", 2), visit("cart", 3))
	d.writeChain("COUNT(*) AS n", "n")
	d.deploy("--yes", 0)
	d.reaches("SELECT page, x FROM reader", "home,2", "cart,1")
}

func (d deployment) checkOrder(plan, first, second string) {
	d.t.Helper()
	if i := strings.Index(plan, "update connector "+first); i < 0 || i > strings.Index(plan, "update connector "+second) {
		d.t.Errorf("%s does not come before %s:\n%s", first, second, plan)
	}
}

func TestApplyChangesAViewAndItsReader(t *testing.T) {
	d := newDeployment(t)
	d.startChain()
	d.writeChain("COUNT(*) AS n, SUM(CHAR_LENGTH(page)) AS letters", "letters")
	d.deploy("--dry-run", 3, "to rebuild: totals, reader")
	d.deploy("--dry-run -o json", 3, `"rebuilds": true`)
	d.checkOrder(d.deploy("--yes", 0, "applied 2 changes"), "totals", "reader")
	d.reaches("SELECT page, x FROM reader", "cart,4", "home,8")
	d.deploy("--dry-run", 0, "no changes")

	d.writeChain("COUNT(*) AS n", "letters")
	d.deploy("--dry-run", 1, "b.sql:1: connector totals:", "reader", "letters")
	d.writeChain("COUNT(*) AS n, MAX(at) AS latest", "latest")
	d.deploy("--dry-run", 1, "b.sql:1: connector totals:", "a.sql:1: connector reader:")

	d.writeChain("COUNT(*) AS n", "n")
	d.checkOrder(d.deploy("--yes", 0, "applied 2 changes"), "reader", "totals")
	d.reaches("SELECT page, x FROM reader", "home,2", "cart,1")
}

func TestApplyRepeatsAFailedRebuild(t *testing.T) {
	d := newDeployment(t)
	d.startChain()
	d.writeChain("SUM(10 / (CHAR_LENGTH(page) - 4)) AS n", "n")
	d.deploy("--yes", 1, "the rebuild has failed, and the old version serves", "division by zero")
	d.deploy("--yes", 1, "its last rebuild has failed", "to rebuild: totals", "the rebuild has failed, and the old version serves")

	d.writeChain("COUNT(*) AS n", "n")
	d.deploy("--yes", 0)
	d.deploy("--dry-run", 0, "no changes")
	d.send("visits", visit("cart", 4))
	d.reaches("SELECT page, x FROM reader", "home,2", "cart,2")
}

func TestApplyDoesNotWaitForAPausedQuery(t *testing.T) {
	d := newDeployment(t)
	d.startChain()
	d.sql("PAUSE QUERY totals")
	d.shows("totals", "state: paused")
	d.writeChain("SUM(CHAR_LENGTH(page)) AS n", "n")
	d.deploy("--yes", 0, "rebuild: once the query is resumed")
	d.deploy("--dry-run", 0, "no changes")
	d.sql("RESUME QUERY totals")
	d.reaches("SELECT page, x FROM reader", "home,8", "cart,4")
}
