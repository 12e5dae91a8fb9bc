//go:build integration && linux

package sql

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"

	"github.com/jackc/pgx/v5"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/bench/targets"
)

// server is a connection, and the processes that work for it.
type server struct {
	*pgx.Conn
	cpuSeconds func() float64
}

// viewsOverPostgresPort compares the CPU time of statements on the node's PostgreSQL port with that of a PostgreSQL with the same rows.
func viewsOverPostgresPort(b *bench) {
	ours := server{b.connect(fmt.Sprintf("postgres://gregor@%s/gregor", b.postgres)), b.nodeSeconds}
	theirs := server{Conn: b.connect(fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres", connecttest.StartPostgres(b.T).Port))}
	backend := int(theirs.PgConn().PID())
	theirs.cpuSeconds = func() float64 { return cputime.Seconds(backend) }
	b.execute(theirs, "SET max_parallel_workers_per_gather = 0") // they would only add CPU time
	for _, keys := range []int{scaled(10_000), scaled(1_000_000)} {
		table := fmt.Sprint("balances_", keys)
		b.createBalances(table, keys)
		b.execute(theirs, fmt.Sprintf(`CREATE TABLE %s AS SELECT 'a-' || id AS account, 'r-' || id %% 10 AS region,
			(id::int8 * 7919 %% 1000003)::numeric AS cents FROM generate_series(0, %d) id`, table, keys-1))
		b.execute(theirs, "ALTER TABLE "+table+" ADD PRIMARY KEY (account)")
		b.execute(theirs, "VACUUM ANALYZE "+table)
		for _, q := range []struct{ name, text string }{
			{"top 10", "SELECT account, cents FROM " + table + " ORDER BY cents DESC LIMIT 10"},
			{"totals", "SELECT region, count(*), sum(cents) FROM " + table + " GROUP BY region ORDER BY region"},
		} {
			want := b.rows(theirs, q.text)
			on := func(s server) contender { return contender{s.cpuSeconds, func() { b.expectRows(s, want, q.text) }} }
			b.compareCosts(fmt.Sprintf("%s of %d rows, over PostgreSQL's CPU time", q.name, keys), 3, max(1_000_000/keys, 2), on(ours), on(theirs))
		}
		b.compareLookups(table, keys, ours, theirs)
	}
}

func (b *bench) compareLookups(table string, keys int, ours, theirs server) {
	const lookups = 2000
	on := func(s server) contender {
		return contender{s.cpuSeconds, func() {
			id := rand.IntN(keys)
			b.expectRows(s, fmt.Sprintf("[[%d]]", centsOf(id)), "SELECT cents FROM "+table+" WHERE account = $1", fmt.Sprint("a-", id))
		}}
	}
	overHTTP := contender{b.nodeSeconds, func() {
		id := rand.IntN(keys)
		b.expectOverHTTP(fmt.Sprintf("SELECT cents FROM %s WHERE account = 'a-%d'", table, id), fmt.Sprintf(`{"cents":%d}`, centsOf(id)))
	}}
	b.compareCosts(fmt.Sprintf("lookup among %d keys, over the CPU time of HTTP", keys), 0.1, lookups, on(ours), overHTTP)
	b.report.Note(fmt.Sprintf("PostgreSQL looks up one of %d keys in %.3f ms of CPU time.", keys, on(theirs).millis(lookups)))
}

// centsOf differs for each of a million accounts.
func centsOf(id int) int { return id * 7919 % 1_000_003 }

func (b *bench) createBalances(topic string, keys int) {
	b.fillTable(topic, keys, func(id int) []byte {
		return fmt.Appendf(nil, `{"account":"a-%d","region":"r-%d","cents":%d}`, id, id%10, centsOf(id))
	})
}

// contender is one way to run a statement.
type contender struct {
	cpuSeconds func() float64
	run        func()
}

// millis returns the CPU time of one of some runs.
func (c contender) millis(runs int) float64 {
	before := c.cpuSeconds()
	for range runs {
		c.run()
	}
	return (c.cpuSeconds() - before) * 1000 / float64(runs)
}

func (b *bench) compareCosts(what string, target float64, runs int, ours, theirs contender) {
	contenders, first := []contender{ours, theirs}, ours.millis(1)
	theirs.run()
	var millis [2][]float64
	for round := range *rounds {
		for _, i := range steady.Order([]int{0, 1}, round) {
			millis[i] = append(millis[i], contenders[i].millis(runs))
		}
	}
	own, other := steady.Summarize(millis[0]), steady.Summarize(millis[1])
	b.report.AtMost(what, target, own.Median/other.Median, "×",
		fmt.Sprintf("ms: %s, beside %s; the first took %.1f", targets.Rounds(own), targets.Rounds(other), first))
}

// nodeSeconds includes the node's child processes.
func (b *bench) nodeSeconds() (seconds float64) {
	node := b.node.Process.PID()
	for _, pid := range append(cputime.Children(node), node) {
		seconds += cputime.Seconds(pid)
	}
	return seconds
}

func (b *bench) connect(url string) *pgx.Conn {
	conn, err := pgx.Connect(b.Context(), url+"?sslmode=disable")
	b.check(err)
	b.Cleanup(func() { _ = conn.PgConn().Conn().Close() })
	return conn
}

func (b *bench) execute(s server, statement string) {
	_, err := s.Exec(b.Context(), statement)
	b.check(err)
}

func (b *bench) expectRows(s server, want, query string, arguments ...any) {
	if got := b.rows(s, query, arguments...); got != want {
		b.Fatalf("%s with %v gives %s, want %s", query, arguments, got, want)
	}
}

// rows returns a result as JSON. pgx prepares each statement once.
func (b *bench) rows(s server, query string, arguments ...any) string {
	rows, err := s.Query(b.Context(), query, arguments...)
	b.check(err)
	all, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) ([]any, error) { return row.Values() })
	b.check(err)
	text, err := json.Marshal(all)
	b.check(err)
	return string(text)
}
