package cli

// These tests give a continuous query records that it cannot use, and follow the remedy that it prints.

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const (
	doubled = "CREATE TABLE doubled AS SELECT id, n * 2 AS n FROM numbers"
	perHour = `CREATE TABLE hours AS SELECT page, EXTRACT(HOUR FROM window_start) AS h, COUNT(*) AS n
		FROM TUMBLE(TABLE visits, DESCRIPTOR(at), INTERVAL '1' HOUR) GROUP BY page, window_start, window_end`
	halfAMinute = "CREATE TEMPORARY TABLE visits (WATERMARK FOR at AS at - INTERVAL '30' SECOND);"
	neverIdle   = "SET 'table.exec.source.idle-timeout' = '0';"
	deadLetters = "SET 'errors.deadletterqueue.topic.name' = 'dead';"
)

func TestQueryStopsAtAMisfitUntilItMaySkip(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("numbers", `a {"id":1,"n":1}`)
	sh.sql(doubled)
	sh.send("numbers", `b {"id":2,"n":"secret"}`, `c {"id":3,"n":3}`)
	failure := sh.shows("doubled", "state: failed", "offset 1 of numbers/0")
	if strings.Contains(failure, "secret") {
		t.Errorf("the status quotes a value:\n%s", failure)
	}
	sh.untilOutput("The query doubled has failed", "status")
	sh.exits(1, "status", "offset 1 of numbers/0", "gregor sql --replace")
	contains(t, sh.sql("SHOW QUERIES"), "failed", "offset 1 of numbers/0")

	contains(t, sh.sql(deadLetters+sh.printed(aSetting, failure)+doubled, "--replace"), "keeps its offsets and state")
	sh.reaches("SELECT id, n FROM doubled", "1,2", "3,6")
	sh.shows("doubled", "state: running", "skipped: 1", "dead letters: 1", "warning: the query has skipped 1")
	sh.untilOutput(`b {"id":2,"n":"secret"}`, "consume", "dead", "-e", "--isolation", "committed", "--format", `%k %v\n`)
	sh.says("status", "The results of the query doubled may be incomplete")
}

func TestQueryStopsAtARetypedColumnUntilItIsDeclared(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("numbers", `a {"id":1,"n":1}`)
	sh.sql(doubled)
	sh.send("numbers", `b {"id":2,"n":"2"}`)
	sh.shows("doubled", "state: failed", "offset 1 of numbers/0")
	sh.sql("CREATE TEMPORARY TABLE numbers (n DECIMAL);"+doubled, "--replace")
	sh.reaches("SELECT id, n FROM doubled", "1,2", "2,4")
}

func TestStarPassesOnANewField(t *testing.T) {
	sh := newQueryShell(t)
	const copyAll = "CREATE TABLE copied AS SELECT * EXCEPT (pin) FROM numbers"
	sh.send("numbers", `a {"id":1,"pin":7}`)
	sh.sql(copyAll)
	sh.send("numbers", `b {"id":2,"extra":5}`)
	sh.reaches("SELECT id, extra FROM copied WHERE id <> 1", "2,5")
	sh.sql(copyAll, "--replace")
	sh.shows("copied", "state: running", "read: 0")
	sh.send("numbers", `c {"id":3,"extra":6}`)
	sh.reaches("SELECT _value FROM copied WHERE id <> 1", `"{""id"":2,""extra"":5}"`, `"{""id"":3,""extra"":6}"`)
}

func TestQueryNotesADroppedColumn(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("numbers", slices.Repeat([]string{`a {"id":1,"n":1}`}, 200)...)
	sh.sql(doubled)
	sh.send("numbers", slices.Repeat([]string{`b {"id":2,"renamed":1}`}, 3000)...)
	sh.shows("doubled", "the latest records of numbers lack the field n, so it is NULL")
	sh.reaches("SELECT COUNT(*), COUNT(n) FROM doubled", "3200,200")
}

func TestLateRecordsAreCountedAndKept(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("visits", visit("home", 10), visit("home", 61))
	sh.sql(neverIdle + deadLetters + halfAMinute + perHour)
	sh.reaches("SELECT page, h, n FROM hours", "home,0,1")
	sh.send("visits", visit("home", 59))
	status := sh.shows("hours", "late: 1", "dead letters: 1", "too late; the latest is offset 2 of visits/0")
	sh.untilOutput(visit("home", 59), "consume", "dead", "-e", "--isolation", "committed", "--format", `%k %v\n`)
	sh.untilOutput("The results of the query hours may be incomplete", "status")

	longer := "CREATE TEMPORARY TABLE visits (" + sh.printed(`WATERMARK FOR [^;]* MINUTE`, status) + ");"
	sh.sql(neverIdle+deadLetters+longer+perHour, "--replace")
	sh.shows("hours", "state: running", "late: 0")
	sh.send("visits", visit("home", 121), visit("home", 119), visit("home", 130))
	sh.reaches("SELECT page, h, n FROM hours", "home,0,1", "home,1,2")
}

func TestLateRecordsCorrectWindows(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("visits", visit("home", 70), visit("home", 50), visit("home", 200))
	sh.sql(neverIdle + perHour)
	sh.reaches("SELECT page, h, n FROM hours", "home,0,1", "home,1,1")
	sh.send("visits", visit("home", 10))
	sh.reaches("SELECT page, h, n FROM hours", "home,0,2", "home,1,1")
}

func TestWatermarkRemedyKeepsADeclaration(t *testing.T) {
	sh := newQueryShell(t)
	const declaration = "CREATE TEMPORARY TABLE visits (at AS TO_TIMESTAMP_LTZ(1767225600 + 60 * minute_of_day, 0)%s);"
	const sessions = `CREATE TABLE stays AS SELECT page, COUNT(*) AS n
		FROM SESSION(TABLE visits PARTITION BY page, DESCRIPTOR(at), INTERVAL '1' HOUR) GROUP BY page, window_start, window_end`
	sh.send("visits", `a {"page":"home","minute_of_day":50}`, `a {"page":"home","minute_of_day":70}`, `a {"page":"home","minute_of_day":200}`)
	message := sh.rejection("into the declaration of visits", fmt.Sprintf(declaration, "")+sessions)
	sh.sql(neverIdle + fmt.Sprintf(declaration, ", "+sh.printed(`WATERMARK FOR .* SECOND`, message)) + sessions)
	sh.reaches("SELECT page, n FROM stays", "home,2")
}

func TestWaitingWindowClosesAfterTheIdleTimeout(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("visits", `home {"page":"home","at":"2026-01-01T00:59:59.900Z"}`)
	const punctual = "CREATE TEMPORARY TABLE visits (WATERMARK FOR at AS at);"
	sh.sql(neverIdle + punctual + perHour)
	sh.shows("hours", "note: the window that ends at 2026-01-01T01:00:00Z waits until at reaches 2026-01-01T01:00:00Z", "written: 0")
	sh.sql("SET 'table.exec.source.idle-timeout' = '200 ms';"+punctual+perHour, "--replace")
	sh.reaches("SELECT page, h, n FROM hours", "home,0,1")
}

func TestQueryCountsItsLookups(t *testing.T) {
	sh := newQueryShell(t)
	sh.createTable("pages", `home {"title":"Home"}`)
	sh.send("visits", slices.Repeat([]string{visit("home", 1)}, 30)...)
	const titled = "CREATE TABLE %s AS SELECT p.title FROM visits v JOIN pages %s p ON p._key = v.page"
	sh.sql(fmt.Sprintf(titled, "past", "FOR SYSTEM_TIME AS OF v.at"))
	sh.shows("past", "lookup misses: 30")
	sh.says("connector status past", "lookups: 30, of which 30 found no row")
	sh.sql(fmt.Sprintf(titled, "present", ""))
	sh.reaches("SELECT COUNT(*) FROM present", "30")
	sh.send("visits", visit("cart", 2))
	sh.shows("present", "lookups waiting: 1", "1 of the records wait for their rows of pages, for up to 30s")
}

func TestQueryStopsAtAGapUntilItMayContinue(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("numbers", `a {"id":1,"n":1}`)
	sh.sql(doubled)
	sh.reaches("SELECT id FROM doubled", "1")
	sh.says("connector stop doubled")
	sh.shows("doubled", "state: stopped")
	sh.send("numbers", `b {"id":2,"n":2}`, `c {"id":3,"n":3}`)
	sh.says("topic trim numbers --before 2 --yes")
	sh.sql("RESUME QUERY doubled")
	failure := sh.shows("doubled", "state: failed", "numbers")
	sh.sql(sh.printed(aSetting, failure)+doubled, "--replace")
	sh.reaches("SELECT id FROM doubled", "1", "3")
	sh.shows("doubled", "deleted unread: 1", "warning: the results lack input")

	sh.sql(doubled+" WHERE id > 0", "--replace")
	sh.says("export", "data.loss.policy: continue", "WHERE id > 0")
	sh.rejection("continue", "SET 'data.loss.policy' = 'ignore'")
}

func TestQueriesStopAtARecreatedInput(t *testing.T) {
	sh := newQueryShell(t)
	const copied, counted = "CREATE TABLE copied AS SELECT id FROM numbers", "CREATE TABLE counted AS SELECT COUNT(*) AS n FROM numbers"
	sh.send("numbers", `a {"id":0,"n":0}`)
	sh.sql(doubled+";"+copied+";"+counted, "--from", "latest")
	sh.send("numbers", `a {"id":1,"n":1}`)
	for _, name := range []string{"doubled", "copied", "counted"} {
		sh.reaches("SELECT COUNT(*) FROM "+name, "1")
		sh.sql("PAUSE QUERY " + name)
		sh.shows(name, "state: paused")
	}
	sh.says("topic delete numbers --yes")
	sh.send("numbers", `b {"id":2,"n":2}`, `c {"id":3,"n":3}`)
	sh.sql("RESUME QUERY doubled; RESUME QUERY copied; RESUME QUERY counted")

	reset := sh.printed(aReset, sh.shows("doubled", "state: failed", "numbers was deleted and created again"))
	notice := sh.sql(sh.printed(aSetting, sh.rejection("its consumers get them twice", reset)) + reset)
	sh.sql(sh.printed(`RESUME QUERY [^;]*;`, notice))
	for name, statement := range map[string]string{"copied": copied, "counted": counted} {
		sh.sql(sh.printed(aSetting, sh.shows(name, "state: failed", "numbers"))+statement, "--replace")
	}
	sh.reaches("SELECT id FROM doubled", "1", "2", "3")
	sh.reaches("SELECT id FROM copied", "1", "2", "3")
	sh.reaches("SELECT n FROM counted", "3")
	sh.shows("copied", "warning: the results lack input")
}

func TestLookupStopsAtARecreatedTableDespiteItsLossPolicy(t *testing.T) {
	sh := newQueryShell(t)
	sh.createTable("items", `1 {"id":1,"v":"old"}`)
	sh.send("orders", `a {"n":1,"item":1}`)
	sh.sql("SET 'data.loss.policy' = 'continue'; " +
		"CREATE TABLE named AS SELECT o.n, i.v FROM orders o LEFT JOIN items FOR SYSTEM_TIME AS OF PROCTIME() i ON i.id = o.item")
	sh.reaches("SELECT n, v FROM named", "1,old")
	sh.sql("PAUSE QUERY named")
	sh.shows("named", "state: paused")
	sh.says("topic delete items --yes")
	sh.createTable("items", `2 {"id":2,"v":"new"}`)
	sh.send("orders", `b {"n":2,"item":1}`)
	sh.sql("RESUME QUERY named")

	failure := sh.shows("named", "state: failed", "would join rows that no longer exist")
	notice := sh.sql(sh.printed(aSetting+`\s*`+aReset, failure))
	sh.sql(sh.printed(`RESUME QUERY [^;]*;`, notice))
	sh.reaches("SELECT n, COALESCE(v, 'none') AS v FROM named", "1,old", "1,none", "2,none")
}

func TestRemedyRebuildsTheViewsOfATableWithANewKey(t *testing.T) {
	sh := newQueryShell(t)
	sh.createTable("items", `{"id":1} {"id":1,"r":1}`, `{"id":2} {"id":2,"r":1}`)
	sh.sql("CREATE MATERIALIZED VIEW copied AS SELECT * FROM items; CREATE MATERIALIZED VIEW counted AS SELECT COUNT(*) AS n FROM items")
	sh.reaches("SELECT id, r FROM copied", "1,1", "2,1")
	sh.reaches("SELECT n FROM counted", "2")
	for _, name := range []string{"copied", "counted"} {
		sh.sql("PAUSE QUERY " + name)
		sh.shows(name, "state: paused")
	}
	sh.says("topic delete items --yes")
	sh.createTable("items", `{"id":1,"r":1} {"id":1,"r":1}`, `{"id":2,"r":1} {"id":2,"r":1}`, `{"id":1,"r":2} {"id":1,"r":2}`)
	for _, name := range []string{"copied", "counted"} {
		sh.sql("RESUME QUERY " + name)
		failure := sh.shows(name, "state: failed", "items")
		if strings.Contains(failure, "data.loss.policy") {
			t.Fatalf("continuing would keep the rows of the old topic:\n%s", failure)
		}
		contains(t, sh.sql(sh.printed(aReset, failure)), "rebuilt the query "+name)
	}
	sh.reaches("SELECT id, r FROM copied", "1,1", "2,1", "1,2")
	sh.reaches("SELECT n FROM counted", "3")
}

func TestQueryStopsUntilACompactedTopicIsDeclaredAsAStream(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("numbers", `a {"id":1,"n":1}`)
	sh.sql(doubled)
	sh.reaches("SELECT id FROM doubled", "1")
	sh.says("topic alter numbers -c cleanup.policy=compact --yes")
	sh.says("connector restart doubled")
	status := sh.shows("doubled", "state: failed", "numbers has become compacted")
	sh.send("numbers", `a {"id":2,"n":2}`)
	sh.sql("CREATE TEMPORARY TABLE numbers "+sh.printed(`WITH \([^)]*\)`, status)+";"+doubled, "--replace")
	sh.reaches("SELECT id FROM doubled", "1", "2")
	if status := sh.shows("doubled", "read: 1\n", "'read' = 'stream'"); strings.Contains(status, "warning") {
		t.Error(status)
	}
}

func TestErasedKeyLeavesTablesAndNamesTheQueries(t *testing.T) {
	sh := newQueryShell(t)
	sh.createTable("people", `ann {"name":"Ann"}`, `bob {"name":"Bob"}`)
	sh.send("numbers", `a {"id":1,"n":1}`)
	sh.sql("CREATE TABLE names AS SELECT UPPER(name) AS name FROM people;" + doubled)
	sh.reaches("SELECT name FROM names", "ANN", "BOB")
	r := sh.says("topic erase people --key ann --yes", "not reached: the state of the query names, and its results in names")
	if strings.Count(r.stdout, "query") != 1 {
		t.Errorf("want only that query, got\n%s", r.text())
	}
	sh.reaches("SELECT name FROM names", "BOB")
}

func TestResetLeavesNoStateInTheTrash(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("numbers", `a {"id":1,"n":1}`)
	sh.sql("CREATE TABLE sums AS SELECT id, SUM(n) AS n FROM numbers GROUP BY id")
	sh.reaches("SELECT n FROM sums", "1")
	old := sh.state()
	sh.sql("RESET QUERY sums")
	sh.awaitGone(old)
	sh.says("topic delete numbers --yes")
	if r := sh.says("trash list", "numbers"); strings.Contains(r.stdout, "changelog") {
		t.Errorf("want only that topic, got\n%s", r.text())
	}
}
