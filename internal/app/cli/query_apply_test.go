package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
)

func (sh queryShell) apply(text, flags string, status int, parts ...string) string {
	sh.t.Helper()
	file := filepath.Join(sh.t.TempDir(), "cluster.yaml")
	apptest.WriteFile(sh.t, file, text)
	return sh.checkWording(sh.exits(status, "apply -f "+file+" "+flags, parts...).text())
}

const chainedQueries = `topics:
  - name: visits
    partitions: 1
connectors:
  - name: loud
    config:
      connector.class: SQL
      sql: |
        CREATE TEMPORARY TABLE visits (page STRING);
        CREATE TABLE loud AS SELECT UPPER(page) AS page FROM visits;
  - name: counts
    config:
      connector.class: SQL
      sql: CREATE TABLE counts AS SELECT page, COUNT(*) AS n FROM loud GROUP BY page
`

func TestApplyCreatesQueriesWithTheirInputs(t *testing.T) {
	sh := newQueryShell(t)
	sh.apply(chainedQueries, "--yes", 0)
	sh.send("visits", visit("home", 1), visit("home", 2))
	sh.reaches("SELECT page, n FROM counts", "HOME,2")
	sh.apply(chainedQueries, "--dry-run --prune", 0, "no changes")

	sh.apply(strings.Replace(chainedQueries, "COUNT(*)", "MIN(page)", 1), "--dry-run", 1, "n would change from BIGINT to STRING")
	sh.apply(strings.Replace(chainedQueries, "COUNT(*)", "COUNT(DISTINCT page)", 1), "--dry-run", 3, "to rebuild: counts")
	sh.apply(strings.Replace(chainedQueries, "COUNT(*)", "COUNT(*) * 10", 1), "--dry-run", 3, "to rebuild: counts")
	changed := strings.Replace(chainedQueries, "COUNT(*)", "count(*)", 1)
	sh.apply(changed, "--yes", 0)
	sh.apply(changed, "--dry-run", 0, "no changes")
	sh.shows("counts", "state: running", "read: 0")
	sh.send("visits", visit("home", 3))
	sh.reaches("SELECT page, n FROM counts", "HOME,3")
}

func TestExportedQueriesRunOnAnEmptyCluster(t *testing.T) {
	sh := newQueryShell(t)
	sh.startTotals()
	sh.sql("CREATE TEMPORARY VIEW often AS SELECT * FROM totals WHERE n > 1; CREATE TABLE popular AS SELECT * FROM often")
	export := sh.says("export").stdout
	if strings.Contains(export, "gregor.sql.") || strings.Contains(export, "sql-totals-") {
		t.Errorf("the export has what belongs to one cluster:\n%s", export)
	}
	sh.apply(export, "--dry-run --prune", 0, "no changes")

	other := startQueryNode(t, host.Config{FS: vfs.NewMemory(), Dir: "/data"}, roomForQueries)
	other.apply(withoutOrigin(export), "--yes", 0)
	other.apply(withoutOrigin(export), "--dry-run", 0, "no changes")
	other.send("visits", visit("cart", 1), visit("cart", 2), visit("home", 3))
	other.reaches("SELECT page, n FROM popular", "cart,2")
}
