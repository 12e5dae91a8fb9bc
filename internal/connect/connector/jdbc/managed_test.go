//go:build integration

package jdbc_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const (
	managedLimit    = 2 * time.Second // the servers' default timeouts, and the connectors' limit for silence
	managedPatience = 90 * time.Second
)

// managedCase opens connectors for a managed database, and notes what they tell their host.
type managedCase struct {
	*testing.T
	*connecttest.Managed
	admin      system
	connection map[string]string
	ctx        context.Context

	mu    sync.Mutex
	notes []string
}

func newManagedCase(t *testing.T, m *connecttest.Managed, admin system) *managedCase {
	database, _, _ := strings.Cut(admin.url[strings.LastIndexByte(admin.url, '/')+1:], "?")
	c := &managedCase{T: t, Managed: m, admin: admin, connection: m.JDBC(database)}
	ctx, cancel := context.WithTimeout(t.Context(), managedPatience)
	t.Cleanup(cancel)
	begin := func(what string) func() {
		c.note(what)
		return func() { c.note("finished " + what) }
	}
	c.ctx = host.With(ctx, host.Host{Files: kit.Files{Dir: "/"}, SilenceLimit: managedLimit, OnWarning: c.note, OnWait: begin, OnBegin: begin})
	return c
}

func (c *managedCase) note(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.notes = append(c.notes, text)
}

func (c *managedCase) noted(part string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.notes, func(note string) bool { return strings.Contains(note, part) })
}

func (c *managedCase) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// pick returns the text for PostgreSQL, or the one for MariaDB and MySQL.
func (c *managedCase) pick(postgres, mysql string) string {
	if c.admin.is("postgresql") {
		return postgres
	}
	return mysql
}

// create runs statements whose tables the connectors can use.
func (c *managedCase) create(statements string) {
	c.Helper()
	c.admin.run(c.T, c.pick("SET ROLE "+connecttest.ManagedUser+"; ", "")+statements)
}

func (c *managedCase) source(pairs ...string) connect.Source {
	c.Helper()
	options := map[string]string{"mode": "bulk", "poll.interval.ms": "1", "incrementing.column.name": "id"}
	maps.Copy(options, c.connection)
	for pair := range slices.Chunk(pairs, 2) {
		options[pair[0]] = pair[1]
	}
	p, config := complete(c, c.admin, "JdbcSourceConnector", options)
	source, err := p.Source(c.ctx, config, func(map[string]any) map[string]any { return nil })
	c.must(err)
	c.Cleanup(func() { source.Close() })
	return source
}

func (c *managedCase) sink() connect.Sink {
	c.Helper()
	p, config := complete(c, c.admin, "JdbcSinkConnector", c.connection)
	sink, err := p.Sink(c.ctx, config)
	c.must(err)
	c.Cleanup(func() { sink.Close() })
	return sink
}

// expectRows reads the ids from first to last, which all have the same value. No poll may fail.
func (c *managedCase) expectRows(source connect.Source, first, last int, value string) {
	c.Helper()
	for id := first; id <= last; {
		records, err := source.Poll(c.ctx)
		if err != nil || c.ctx.Err() != nil {
			c.Errorf("before row %d: %v, %v", id, err, c.ctx.Err())
			return
		}
		for _, r := range records {
			if row := r.Value.(*connect.Struct).Values; fmt.Sprint(row[0]) != fmt.Sprint(id) || row[1] != value {
				c.Errorf("got %v %.30q, want %d %.30q", row[0], row[1], id, value)
				return
			}
			id++
		}
	}
}

// await waits until a query of the superuser returns 1.
func (c *managedCase) await(query string) {
	c.Helper()
	connecttest.Eventually(c.T, func() bool { return c.admin.run(c.T, query) == "1" }, "the query has not returned 1")
}

// onManagedServers runs a test for each kind of server. The tests mostly wait, so all run at once.
func onManagedServers(t *testing.T, limits connecttest.Limits, test func(*testing.T, *connecttest.Managed, system)) {
	t.Parallel()
	var servers sync.WaitGroup
	defer servers.Wait()
	for name, start := range map[string]func(testing.TB) *connecttest.MariaDB{
		"MariaDB": connecttest.StartMariaDB,
		"MySQL":   connecttest.StartMySQL,
	} {
		servers.Go(func() {
			t.Run(name, func(t *testing.T) {
				server := start(t)
				m := server.Manage(limits)
				server.Run("SET GLOBAL net_write_timeout = 2")
				test(t, m, mariadbOf(server))
			})
		})
	}
	t.Run("PostgreSQL", func(t *testing.T) {
		server := connecttest.StartPostgres(t)
		test(t, server.Manage(limits), postgresOf(server))
	})
}

func TestSourcesOutlastTimeouts(t *testing.T) {
	onManagedServers(t, connecttest.Limits{PoolSize: 8}, func(t *testing.T, m *connecttest.Managed, admin system) {
		newManagedCase(t, m, admin).create("CREATE TABLE digits (n int); INSERT INTO digits VALUES (0),(1),(2),(3),(4),(5),(6),(7),(8),(9)")
		var cases sync.WaitGroup
		for name, test := range map[string]func(*managedCase){
			"silent query":           testSilentQuery,
			"pause in a long result": func(c *managedCase) { testPausedCopy(c, 40_000) }, // the sockets cannot hold it
			"pause in a short one":   func(c *managedCase) { testPausedCopy(c, 1) },
			"pause between sessions": testIdleConnectors,
		} {
			cases.Go(func() { t.Run(name, func(t *testing.T) { test(newManagedCase(t, m, admin)) }) })
		}
		cases.Wait()
	})
}

func testSilentQuery(c *managedCase) {
	query := "SELECT n + 1, 'x' FROM digits WHERE " + c.pick("pg_sleep(0.6 + 0 * n) IS NOT NULL", "SLEEP(0.6) = 0")
	c.expectRows(c.source("query", query), 1, 10, "x")
	if !c.noted("finished the copy of the query result from") || !c.noted(c.Pooled.Address+" to ") {
		c.Error("the source has not reported both its copy and its wait")
	}
}

func testPausedCopy(c *managedCase, width int) {
	const query = "SELECT id, repeat('x', %d) AS v FROM (SELECT DISTINCT 1 + a.n + 10 * b.n + 100 * c.n AS id " +
		"FROM digits a, digits b, digits c) ids ORDER BY id"
	source := c.source("query", fmt.Sprintf(query, width), "batch.max.rows", "10")
	c.expectRows(source, 1, 10, strings.Repeat("x", width))
	time.Sleep(3 * managedLimit)
	if c.noted("finished the copy") {
		c.Error("the copy counts as finished")
	}
	c.expectRows(source, 11, 1000, strings.Repeat("x", width))
}

func testIdleConnectors(c *managedCase) {
	c.connection["connection.url"] = strings.Replace(c.connection["connection.url"], c.Pooled.Address, c.Direct.Address, 1)
	c.create("CREATE TABLE idle (id int PRIMARY KEY, v text)")
	sink, source := c.sink(), c.source("mode", "incrementing", "table.whitelist", "idle")
	time.Sleep(2 * managedLimit)
	c.must(sink.Put(c.ctx, []*connect.Record{object("idle", "id", int64(1), "v", "x")}))
	c.expectRows(source, 1, 1, "x")
}

func TestSilentSessions(t *testing.T) {
	limits := connecttest.Limits{Statement: time.Hour, Idle: time.Hour}
	onManagedServers(t, limits, func(t *testing.T, m *connecttest.Managed, admin system) {
		t.Run("lock wait", func(t *testing.T) { testLockWait(newManagedCase(t, m, admin)) })
		t.Run("old session", func(t *testing.T) { testOldSession(newManagedCase(t, m, admin)) })
		t.Run("socketTimeout", func(t *testing.T) { testSocketTimeout(newManagedCase(t, m, admin)) })
	})
}

// awaitSleeper waits until one session sleeps.
func (c *managedCase) awaitSleeper() {
	c.await(c.pick("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'",
		"SELECT count(*) FROM information_schema.processlist WHERE state = 'User sleep'"))
}

func testLockWait(c *managedCase) {
	c.create("CREATE TABLE locked (id int NOT NULL, v text); INSERT INTO locked VALUES (1, 'x')")
	sink, source := c.sink(), c.source("mode", "incrementing", "table.whitelist", "locked")
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(func() {
		if _, err := c.admin.query(c.pick("BEGIN; LOCK locked; SELECT pg_sleep(7); COMMIT", "LOCK TABLES locked WRITE; DO SLEEP(7)")); err != nil {
			c.Error(err)
		}
	})
	c.awaitSleeper()
	others.Go(func() { c.expectRows(source, 1, 2, "x") })
	c.must(sink.Put(c.ctx, []*connect.Record{object("locked", "id", int64(2), "v", "x")}))
	c.admin.expect(c.T, "SELECT id FROM locked ORDER BY id", "1 2")
}

// putUntilDone retries as a worker does.
func (c *managedCase) putUntilDone(sink connect.Sink, r *connect.Record) {
	for {
		err := sink.Put(c.ctx, []*connect.Record{r})
		if _, mayPass := errors.AsType[*connect.RetryError](err); mayPass && c.ctx.Err() == nil {
			continue
		}
		if err != nil {
			c.Error(err)
		}
		return
	}
}

// testOldSession loses the connection during an insert. Its session lives on, with a lock on the key that the retry needs.
func testOldSession(c *managedCase) {
	c.create("CREATE TABLE held (id int PRIMARY KEY); " + c.pick(
		`CREATE FUNCTION nap() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(3); RETURN NULL; END';
		CREATE TRIGGER nap AFTER INSERT ON held FOR EACH ROW EXECUTE FUNCTION nap()`,
		"CREATE TRIGGER nap AFTER INSERT ON held FOR EACH ROW SET @nap = SLEEP(3)"))
	sink := c.sink()
	var putting sync.WaitGroup
	putting.Go(func() { c.putUntilDone(sink, object("held", "id", int64(1))) })
	c.awaitSleeper()
	c.Pooled.Silence()
	putting.Wait()
	c.admin.expect(c.T, "SELECT id FROM held", "1")
}

func testSocketTimeout(c *managedCase) {
	patient := host.Of(c.ctx)
	patient.SilenceLimit = time.Hour
	c.ctx = host.With(c.ctx, patient)
	c.connection["connection.url"] += "&socketTimeout=" + c.pick("2", "2000")
	c.create("CREATE TABLE moved (id int PRIMARY KEY)")
	sink := c.sink()
	c.FailOver()
	c.putUntilDone(sink, object("moved", "id", int64(1)))
	c.admin.expect(c.T, "SELECT id FROM moved", "1")
}

func TestPoolOfStatementsHasRemedy(t *testing.T) {
	t.Parallel()
	m := connecttest.StartPostgres(t).Manage(connecttest.Limits{PoolMode: "statement"})
	ctx := host.With(t.Context(), host.Host{Files: kit.Files{Dir: "/"}})
	_, err := jdbc.Plugins("")[1].Source(ctx, m.JDBC("postgres"), nil)
	if !strings.Contains(fmt.Sprint(err), "set pool_mode=transaction") { // as in the other tests
		t.Errorf("got %v", err)
	}
}

func TestSharedPool(t *testing.T) {
	t.Parallel()
	p := connecttest.StartPostgres(t)
	m := p.Manage(connecttest.Limits{PoolSize: 2, Statement: time.Minute, Idle: time.Minute})
	p.Run("ALTER DATABASE postgres SET IntervalStyle = iso_8601")
	for name, test := range map[string]func(*managedCase){
		"four sources": testFourSources, "currentSchema": testCurrentSchema, "policies": testPolicyWarnings,
	} {
		t.Run(name, func(t *testing.T) {
			c := newManagedCase(t, m, postgresOf(p))
			defer c.startApplication()()
			test(c)
		})
	}
}

// startApplication queries through the pool until it is stopped, and expects its settings to stay as they are.
func (c *managedCase) startApplication() (stop func()) {
	const query = `SELECT concat_ws(' ', interval '1 day 2 hours', current_schema(), current_setting('statement_timeout'),
		current_setting('row_security'), current_setting('TimeZone') = 'Asia/Tokyo', current_setting('application_name') LIKE 'gregor%')`
	conn, err := pgconn.Connect(c.ctx,
		fmt.Sprintf("postgres://%s:%s@%s/postgres?sslmode=require", connecttest.ManagedUser, connecttest.ManagedPassword, c.Pooled.Address))
	c.must(err)
	running, cancel := context.WithCancel(c.ctx)
	var application sync.WaitGroup
	application.Go(func() {
		defer conn.Close(c.ctx)
		for running.Err() == nil {
			result := conn.ExecParams(c.ctx, query, nil, nil, nil, nil).Read()
			if result.Err != nil || string(result.Rows[0][0]) != "P1DT2H public 1min on f f" {
				c.Errorf("the application got %q, %v", result.Rows, result.Err)
				return
			}
		}
	})
	return func() {
		cancel()
		application.Wait()
	}
}

func testFourSources(c *managedCase) {
	const count = 1000
	var sources sync.WaitGroup
	defer sources.Wait()
	for days := 2; days < 6; days++ {
		name, value := fmt.Sprint("orders", days), fmt.Sprint(days, " days")
		c.create(fmt.Sprintf("CREATE TABLE %s AS SELECT id, interval '%s' AS v FROM generate_series(1, %d) id", name, value, count))
		source := c.source("mode", "incrementing", "query", "SELECT id, v FROM "+name, "batch.max.rows", "25", "db.timezone", "Asia/Tokyo")
		sources.Go(func() { c.expectRows(source, 1, count, value) })
	}
}

func testCurrentSchema(c *managedCase) {
	c.create("CREATE SCHEMA stage; CREATE TABLE stage.cust (id int, v text); CREATE TABLE cust AS SELECT 1 AS id, 'public' AS v")
	c.connection["connection.url"] += "&currentSchema=stage"
	c.must(c.sink().Put(c.ctx, []*connect.Record{object("cust", "id", int64(1), "v", "stage")}))
	c.expectRows(c.source("table.whitelist", "cust"), 1, 1, "stage")
	c.expectRows(c.source("query", "SELECT * FROM cust"), 1, 1, "stage")
}

func testPolicyWarnings(c *managedCase) {
	c.admin.run(c.T, `CREATE TABLE hidden (id int); ALTER TABLE hidden ENABLE ROW LEVEL SECURITY;
		CREATE TABLE shown (id int); ALTER TABLE shown ENABLE ROW LEVEL SECURITY; CREATE POLICY every ON shown USING (true);
		CREATE VIEW of_owner AS TABLE hidden; GRANT SELECT ON hidden, shown, of_owner TO PUBLIC`)
	c.create("CREATE VIEW of_user AS TABLE hidden")
	for name, want := range map[string]bool{"hidden": true, "of_user": true, "shown": false, "of_owner": false} {
		for option, value := range map[string]string{"table.whitelist": name, "query": "SELECT id FROM " + name} {
			c := newManagedCase(c.T, c.Managed, c.admin)
			_, err := c.source(option, value, "table.types", "TABLE,VIEW").Poll(c.ctx)
			c.must(err)
			if got := c.noted("row-level security may hide rows of"); got != want {
				c.Errorf("%s=%s: the warning is %t", option, value, got)
			}
		}
	}
}
