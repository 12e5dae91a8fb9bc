package cli

// These tests create, replace, reset and drop continuous queries.

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

const perPage = "CREATE TABLE totals AS SELECT page, COUNT(*) AS n FROM visits GROUP BY page"

// startTotals runs perPage until it has counted two visits.
func (sh queryShell) startTotals() {
	sh.t.Helper()
	sh.send("visits", visit("home", 1), visit("home", 2))
	contains(sh.t, sh.sql(perPage), "started the query totals", "(up to 2); with --from latest, a query skips them", "keeps each group for ever")
	sh.reaches("SELECT page, n FROM totals", "home,2")
}

func TestReplacedQueryKeepsItsStateOrIsRebuilt(t *testing.T) {
	sh := newQueryShell(t)
	sh.startTotals()
	const renamed = "CREATE TABLE totals AS SELECT COUNT(*) AS n, page FROM visits AS v2 GROUP BY page"
	sh.rejection("add --replace", renamed)
	contains(t, sh.sql(renamed, "--replace"), "keeps its offsets and state")
	sh.shows("totals", "state: running", "read: 0")
	sh.send("visits", visit("home", 3))
	sh.reaches("SELECT page, n FROM totals", "home,3")

	const filtered = "CREATE TABLE totals AS SELECT page, COUNT(*) AS n FROM visits WHERE at > '2026-01-01 00:02' GROUP BY page"
	old := sh.state()
	contains(t, sh.sql(filtered, "--replace"), "rebuilt the query totals")
	sh.selects("SELECT page, n FROM totals", "home,1")
	sh.awaitGone(old)

	contains(t, sh.sql(strings.Replace(perPage, "COUNT(*)", "MAX(_offset)", 1), "--replace"), "rebuilt the query totals")
	sh.selects("SELECT page, n FROM totals", "home,2")
	message := sh.rejection("would lack records that the query has counted", perPage, "--replace", "--from", "latest")
	contains(t, sh.sql(sh.printed(aSetting, message)+perPage, "--replace", "--from", "latest"), "rebuilt the query totals")
	sh.send("visits", visit("cart", 4))
	sh.reaches("SELECT page, n FROM totals", "cart,1")
}

func TestQueryThatGrowsLetsItsStateExpire(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("visits", visit("home", 1), visit("home", 2))
	const first = "CREATE TEMPORARY TABLE visits (WATERMARK FOR at AS at - INTERVAL '0' SECOND); " +
		"CREATE TABLE firsts AS SELECT page FROM visits QUALIFY ROW_NUMBER() OVER (PARTITION BY page ORDER BY at) = 1"
	notice := sh.sql(first)
	contains(t, notice, "each result waits until event time has passed it")
	sh.reaches("SELECT COUNT(*) FROM firsts", "1")

	expiring := sh.printed(`SET [^;]*;`, notice) + first
	sh.sql(expiring, "--replace")
	sh.send("visits", visit("cart", 8*24*60))
	sh.shows("firsts", "expired keys: 1")
	sh.says("connector status firsts", "expired keys: 1")
	sh.says("connector status firsts -o json", `"expired": 1`)
}

func TestConnectorCommandsManageAQuery(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("visits", visit("home", 1))
	sh.must("", "connector", "create", "name=totals", "connector.class=SQL", "sql="+perPage)
	sh.untilOutput("records: 1 read, 1 written, 0 late, 0 skipped", "connector", "status", "totals")
	sh.says("connector status totals", "totals is a query and is running.", "state on disk:")
	sh.says("connector status totals -o json", `"type": "query"`, `"read": 1`, `"step": "group-1"`)
	measured := regexp.MustCompile(`state of group-1: [1-9].*\s+written to internal topics: [1-9]`)
	sh.within(time.Minute, func(r result) bool { return measured.MatchString(r.text()) }, "connector", "status", "totals")
	sh.shows("totals", "state of group-1: ", "internal writes: ")
	sh.says("connector list", "totals query running 1/1 running")
	sh.untilOutput("kafka_topic=visits kafka_offset=1 0", "connector", "offsets", "totals")
	for i, change := range []struct{ verb, state string }{{"pause", "paused"}, {"stop", "stopped"}} {
		sh.says("connector " + change.verb + " totals")
		sh.shows("totals", "state: "+change.state)
		sh.send("visits", visit("home", 2))
		sh.says("connector resume totals")
		sh.reaches("SELECT n FROM totals", fmt.Sprint(i+2))
	}
	sh.says("connector restart totals")
	sh.send("visits", visit("home", 3))
	sh.reaches("SELECT n FROM totals", "4")

	sh.exits(1, "connector offsets totals --reset --yes", "STOPPED")
	sh.says("connector stop totals")
	sh.shows("totals", "state: stopped")
	sh.says("connector offsets totals --reset --yes", "totals is rebuilt when you resume it")
	sh.selects("SET 'upstream.wait' = 'false'; SELECT n FROM totals", "4")
	sh.send("visits", visit("home", 4))
	sh.says("connector resume totals")
	sh.reaches("SELECT n FROM totals", "5")
	sh.exits(1, "connector create --replace name=totals connector.class=DatagenConnector kafka.topic=t", "cannot replace each other")
	sh.says("connector delete totals")
	sh.awaitNoState()
}

func TestDroppedQueryLeavesOnlyItsOutput(t *testing.T) {
	sh := newQueryShell(t)
	sh.startTotals()
	first := sh.state()
	sh.rejection("did you mean totals?", "DROP QUERY total")
	contains(t, sh.sql("DROP QUERY totals; DROP QUERY IF EXISTS totals"), "the topic totals stays", "there is no query totals")
	sh.awaitNoState()
	sh.selects("SELECT page, n FROM totals", "home,2")

	message := sh.rejection("the topic totals has records", perPage)
	sh.says(sh.printed(`topic delete \w+`, message) + " --yes")
	sh.sql(perPage)
	sh.send("visits", visit("home", 3))
	sh.reaches("SELECT page, n FROM totals", "home,3")
	if second := sh.state(); len(first) < 3 || slices.ContainsFunc(second, func(name string) bool { return slices.Contains(first, name) }) {
		t.Errorf("the first query had %q, and the second has %q", first, second)
	}
}

func TestStatusReportsWhatADroppedQueryHasLeft(t *testing.T) {
	sh := newQueryShell(t)
	sh.startTotals()
	own := sh.state()
	const dropped, standalone = "sql--old-n0123456789ab", "sql-other-w0123456789ab"
	sh.says("topic create " + dropped + "-group-changelog " + standalone + "-group-changelog")
	sh.says("group reset --create --to earliest --topic visits " + dropped)
	sh.untilOutput("A dropped query has left its state behind", "status")
	status := sh.says("status", "the group "+dropped).stdout
	if strings.Count(status, "DROP QUERY") != 1 {
		t.Errorf("want one such problem, got\n%s", status)
	}
	sh.says(sh.printed(`sql 'DROP QUERY .*'`, status), "deleted the group and the topics")
	if status := sh.says("status").stdout; strings.Contains(status, "warning") || len(sh.state()) != len(own)+1 {
		t.Errorf("%q remain, and the status is\n%s", sh.state(), status)
	}
	sh.rejection("has the state of the query totals", "DROP QUERY "+own[len(own)-1])
}

func TestQueryFromLatestSkipsStreamsButNotTables(t *testing.T) {
	sh := newQueryShell(t)
	sh.createTable("pages", `home {"title":"Home"}`)
	sh.send("visits", visit("home", 1), visit("cart", 2))
	sh.sql(perPage+`; CREATE TABLE copied AS SELECT page FROM visits; CREATE TABLE titles AS SELECT title FROM pages;
		CREATE TABLE titled AS SELECT p.title FROM visits v JOIN pages p ON p._key = v.page`, "--from", "latest")
	sh.send("visits", visit("home", 3))
	sh.reaches("SELECT page, n FROM totals", "home,1")
	sh.reaches("SELECT page FROM copied", "home")
	sh.reaches("SELECT title FROM titled", "Home")
	sh.reaches("SELECT title FROM titles", "Home")

	const reset = "RESET QUERY copied; RESUME QUERY copied"
	sh.sql(sh.printed(aSetting, sh.rejection("its consumers get them twice", reset)) + reset)
	sh.reaches("SELECT page FROM copied", "home", "home")
}

func TestQueriesChainThroughEmptyTopicsButNotInACycle(t *testing.T) {
	sh := newQueryShell(t)
	sh.says("topic create visits -p 1")
	sh.sql(`CREATE TEMPORARY TABLE visits (page STRING);
		CREATE TABLE loud AS SELECT UPPER(page) AS page FROM visits;
		CREATE TABLE totals AS SELECT page, COUNT(*) AS n FROM loud GROUP BY page`)
	sh.sql("CREATE TABLE popular AS SELECT * FROM totals WHERE n > 1")
	sh.send("visits", visit("home", 1), visit("cart", 2), visit("home", 3))
	sh.reaches("SELECT page, n FROM popular", "HOME,2")
	sh.rejection("would read its own results", "INSERT INTO visits SELECT page FROM loud", "--name", "back")
	sh.rejection("would read its own output", "INSERT INTO visits SELECT page FROM visits")
	sh.rejection("would read its own results", "SET 'errors.deadletterqueue.topic.name' = 'visits'; CREATE TABLE more AS SELECT page FROM loud")
}

func TestQueryNeedsASuitableOutput(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("visits", visit("home", 1), visit("home", 2))
	sh.send("log", `x {"page":"old"}`)
	sh.createTable("latest")
	for _, topic := range []string{"_schemas", "__consumer_offsets", "_connect-configs", "app-store-changelog", "sql-a-n0123456789ab"} {
		sh.rejection("the name of an internal topic", "INSERT INTO "+topic+" SELECT page FROM visits")
	}
	sh.rejection("the name of an internal topic", "SET 'errors.deadletterqueue.topic.name' = '_schemas'; INSERT INTO log SELECT page FROM visits")
	sh.rejection("log is not compacted", "INSERT INTO log SELECT page, COUNT(*) AS n FROM visits GROUP BY page")
	sh.rejection("use INSERT INTO", "CREATE TABLE log AS SELECT page FROM visits")
	sh.sql("INSERT INTO log SELECT page FROM visits")
	sh.reaches("SELECT page FROM log", "old", "home", "home")

	const intoLatest = "INSERT INTO latest %s SELECT page, EXTRACT(MINUTE FROM at) AS n FROM visits"
	message := sh.rejection("latest is compacted", fmt.Sprintf(intoLatest, ""))
	sh.sql(fmt.Sprintf(intoLatest, strings.Replace(sh.printed(`WITH \([^)]*\)`, message), "column", "page", 1)))
	sh.reaches("SELECT page, n FROM latest", "home,2")
	sh.rejection("the query latest writes to latest already", "CREATE TABLE latest AS SELECT page FROM visits", "--name", "second")
	sh.sql("INSERT INTO latest SELECT 'all' AS page, COUNT(*) AS n FROM visits", "--name", "second")
	sh.reaches("SELECT page, n FROM latest", "home,2", "all,2")
}

func TestQueriesThatExceedTheMemoryAreRejected(t *testing.T) {
	t.Parallel()
	sh := startQueryNode(t, host.Config{FS: vfs.NewMemory(), Dir: "/data"}, 5<<20)
	sh.startTotals()
	second := strings.Replace(perPage, "totals", "second", 1)
	sh.rejection("the query second does not fit into memory", second)
	sh.exits(1, "topic describe second")
	sh.sql("DROP QUERY totals;" + second)
	sh.reaches("SELECT n FROM second", "2")
}

func TestQueryNeedsAlterOnTheCluster(t *testing.T) {
	t.Parallel()
	c := apptest.Secure(t, "")
	c.Static["group.initial.rebalance.delay.ms"], c.Static["offsets.topic.num.partitions"] = "0", "1"
	d := apptest.StartWeb(t, c, web.Config{Connectors: testConnectors("4.4.0", 0, roomForQueries)})
	root := newSite(t, apptest.AdminLogin(t, d), d.Web.URL())
	root.do("user create ann --password-file %s/secret", root.dir)
	root.do("user allow ann --right read=visits --right describe-configs=visits --right describe=cluster")
	root.do(`produce visits --create {"page":"home"}`)
	ann := root.as("ann")
	create, drop := "sql -f "+ann.file("create.sql", perPage), "sql -f "+ann.file("drop.sql", "DROP QUERY totals")
	ann.want(create, 1, "lter")
	root.want("topic describe totals", 1)
	root.want(create, 0, "started the query totals")
	ann.want(drop, 1, "lter")
	root.do("user allow ann --right alter=cluster")
	ann.want(drop, 0, "dropped the query totals")
	ann.want(strings.Replace(create, "create.sql", filepath.Base(ann.file("other.sql", "CREATE TABLE other AS SELECT page FROM visits")), 1), 0)
}

func TestStandaloneWorkerRunsQueries(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("visits", visit("home", 1), visit("home", 2))
	startWorker := func(group, more string) {
		address, file := freeAddress(t), filepath.Join(t.TempDir(), "worker.properties")
		apptest.WriteFile(t, file, fmt.Sprintf("group.id=%s\nconfig.storage.topic=%[1]s-configs\noffset.storage.topic=%[1]s-offsets\n"+
			"status.storage.topic=%[1]s-status\noffset.storage.partitions=1\nstatus.storage.partitions=1\n%s", group, more))
		sh.process("connect", "--config", file, "--listen", address)
		sh.set(command.ConnectVariable, "http://"+address)
		sh.eventually("no connectors", "connector", "list")
	}
	startWorker("stateless", "")
	sh.rejection("set connector.state.dir", perPage)
	sh.sql("CREATE TABLE copied AS SELECT page FROM visits")
	sh.reaches("SELECT page FROM copied", "home", "home")
	sh.says("topic erase visits --key nobody --yes", "not reached: the state and the results of the query with the group sql-copied-w")
	sh.sql("DROP QUERY copied")

	startWorker("stateful", "connector.state.dir="+t.TempDir())
	sh.sql(perPage)
	sh.reaches("SELECT page, n FROM totals", "home,2")
	sh.sql("DROP QUERY totals")
	sh.awaitNoState()
}

func TestRestoredClusterContinuesItsQueries(t *testing.T) {
	t.Parallel()
	bucket, dir := "file://"+t.TempDir(), filepath.Join(t.TempDir(), "data")
	sh := startQueryNode(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"bucket.url": bucket}}, roomForQueries)
	sh.startTotals()
	sh.says("backup start --interval 1h")
	sh.says("backup now")
	cluster := sh.node.Node.ClusterID()
	_ = sh.node.Close()
	sh.says(fmt.Sprintf("restore --from %s --cluster %s --data-dir %s", bucket, cluster, dir))

	sh = startQueryNode(t, host.Config{FS: vfs.OS(false), Dir: dir, Static: config.Static{"bucket.url": bucket}}, roomForQueries)
	sh.says("backup resume")
	sh.send("visits", visit("home", 3))
	sh.reaches("SELECT page, n FROM totals", "home,3")
}
