package cli

import (
	"strings"
	"testing"
	"time"
)

func TestWarningOfALossOutlivesItsTask(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("visits", visit("home", 10), visit("home", 61))
	sh.sql(neverIdle + halfAMinute + perHour)
	sh.reaches("SELECT page, h, n FROM hours", "home,0,1")
	sh.send("visits", visit("home", 59))
	sh.shows("hours", "late: 1", "for 2026-01-01T00:59:00Z")

	sh.sql("PAUSE QUERY hours")
	sh.shows("hours", "state: paused")
	sh.sql("RESUME QUERY hours")
	sh.shows("hours", "late: 0", "before the task last started, the results lack 1 of the records")
	sh.untilOutput("The results of the query hours may be incomplete", "status")
}

func TestViewThatMayHaveMissedTombstonesIsRebuilt(t *testing.T) {
	sh := newQueryShell(t)
	sh.says("topic create -p 1 -c cleanup.policy=compact -c delete.retention.ms=1 pages")
	sh.send("pages", `home {"title":"Home"}`, `cart {"title":"Cart"}`)
	sh.sql("CREATE TABLE titles AS SELECT title FROM pages")
	sh.reaches("SELECT title FROM titles", "Home", "Cart")
	sh.sql("PAUSE QUERY titles")
	sh.shows("titles", "state: paused")
	sh.untilStopped("titles")
	sh.send("pages", "cart NULL")
	old := sh.state()
	sh.sql("RESUME QUERY titles")
	sh.awaitGone(old)
	sh.reaches("SELECT title FROM titles", "Home")
	if status := sh.shows("titles", "state: running"); strings.Contains(status, "warning") {
		t.Errorf("the rebuild has left a warning:\n%s", status)
	}
}

func TestRecreatedOutputOfUpdatesGetsItsRowsAgain(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("visits", visit("home", 1))
	sh.sql(perPage)
	sh.reaches("SELECT page, n FROM totals", "home,1")
	sh.sql("PAUSE QUERY totals")
	sh.untilStopped("totals")
	sh.says("topic delete totals --yes")
	sh.says("topic create totals -p 1")
	sh.sql("RESUME QUERY totals")
	sh.shows("totals", "state: failed", "totals is not compacted")
	sh.says("topic alter totals -c cleanup.policy=compact --yes")
	sh.sql("RESUME QUERY totals")
	sh.reaches("SELECT page, n FROM totals", "home,1")
	sh.send("visits", visit("home", 2))
	sh.reaches("SELECT page, n FROM totals", "home,2")
}

// untilStopped waits until no task of a paused query runs.
func (sh queryShell) untilStopped(query string) {
	sh.t.Helper()
	sh.within(time.Minute, func(r result) bool { return r.status == 0 && !strings.Contains(r.stdout, "RUNNING") },
		"connector", "status", query, "-o", "json")
}
