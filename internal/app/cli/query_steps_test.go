package cli

import (
	"strings"
	"testing"
	"time"
)

func TestStepsShowWhereRowsVanish(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("visits", visit("home", 1), visit("home", 2), visit("cart", 3), visit("gone", 4), visit("admin", 5))
	sh.createTable("pages", `home {"page":"home","owner":"ann"}`, `cart {"page":"cart","owner":"bob"}`)
	const pages = "CREATE TEMPORARY TABLE pages (PRIMARY KEY (page) NOT ENFORCED); "
	for _, c := range []struct {
		name, script string
		rows         []string
	}{
		{"busy", "CREATE TABLE busy AS SELECT page, COUNT(*) AS n FROM visits WHERE page <> 'admin' GROUP BY page HAVING page <> 'gone' AND COUNT(*) > 1",
			[]string{"rows of read visits: 5 in, 5 out\nrows of filter-1: 5 in, 4 out\nrows of group-1: 4 in, ", " in, 1 out\nstate on disk"}},
		{"owned", pages + "CREATE TABLE owned AS SELECT p.owner FROM visits v JOIN pages FOR SYSTEM_TIME AS OF PROCTIME() p ON p.page = v.page",
			[]string{"rows of read pages: 2 in, 2 out\nrows of lookup-1: 5 in, 3 out\n"}},
		{"alerts", "CREATE TABLE alerts AS SELECT page FROM visits EMIT FIRST PER page EVERY INTERVAL '1' DAY",
			[]string{"rows of first: 5 in, 4 out\n"}},
		{"twice", "CREATE TABLE twice AS SELECT * FROM (SELECT page FROM visits UNION ALL SELECT page FROM visits) WHERE page = 'cart'",
			[]string{"rows of read visits (2): 5 in, 5 out\nrows of filter-1: 10 in, 2 out\n"}},
		{"anns", "CREATE TABLE anns AS SELECT page, owner FROM pages WHERE owner = 'ann'", []string{"rows of filter-1: 2 in, 1 out\n"}},
		{"pairs", "CREATE TABLE pairs AS SELECT a.page, b.page AS other FROM pages a JOIN pages b ON a.owner = b.page",
			[]string{"rows of joined-1: 2 in, 0 out\n"}},
	} {
		sh.sql(c.script)
		sh.shows(c.name, c.rows...)
		if c.name != "busy" {
			sh.sql("DROP QUERY " + c.name)
		}
	}
	sh.says("connector status busy", "rows of filter-1: 5 in, 4 out")
	sh.says("connector status busy -o json", `"step": "filter-1"`, `"stateless": true`, `"out": 4`)
}

func TestCommandsFollowARebuild(t *testing.T) {
	sh := newQueryShell(t)
	sh.startTotals()
	sh.says("connector pause totals")
	sh.shows("totals", "state: paused")
	sh.sql("CREATE OR REPLACE TABLE totals AS SELECT page, COUNT(*) AS n FROM visits WHERE CAST(page AS INT) > 0 GROUP BY page")
	sh.shows("totals", "rebuild: building the new version")
	sh.says("connector list", "building the new version")
	sh.says("connector status totals -o json", `"phase": "build"`)

	sh.says("connector resume totals")
	sh.shows("totals", "state: running", "rebuild: the new version failed, and the old one serves: ")
	contains(t, sh.sql("SHOW QUERIES"), "the new version failed")
	sh.within(time.Minute, func(r result) bool { return strings.Contains(r.text(), `CANCEL REBUILD "totals"`) }, "status")
	sh.sql(`CANCEL REBUILD "totals"`)
	sh.within(time.Minute, func(r result) bool { return r.status == 0 && !strings.Contains(r.stdout, "rebuild:") }, "connector", "status", "totals")
	sh.send("visits", visit("home", 3))
	sh.reaches("SELECT page, n FROM totals", "home,3")
}
