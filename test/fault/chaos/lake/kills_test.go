//go:build integration

package lake

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
	"github.com/gregorhq/gregor/test/harness"
)

// warehouse is a lake whose tables Spark can change.
type warehouse struct {
	*lake
	servers *icebergtest.Servers
	spark   *icebergtest.Spark
}

func TestWithSpark(t *testing.T) {
	servers, judge := icebergtest.StartServers(t), icebergtest.StartPyIceberg(t)
	spark := icebergtest.StartSpark(t, servers)
	modules, _ := filepath.Abs("testdata")
	judge.Run(t, icebergtest.Table{}, fmt.Sprintf("import sys; sys.dont_write_bytecode = True; sys.path.append(%q)", modules))
	t.Run("purge", func(t *testing.T) { (&warehouse{startLake(t, judge), servers, spark}).testPurge() })
	t.Run("kills", func(t *testing.T) { (&warehouse{startLake(t, judge), servers, spark}).testKills(t) })
}

// testKills goes on after its duration until each fault has happened, and each table has had each kind of maintenance.
func (w *warehouse) testKills(t *testing.T) {
	if *seed == 0 {
		*seed = rand.Uint64N(1_000_000_000)
	}
	t.Logf("seed %d, %v", *seed, *duration)
	originals := w.startCopying(t)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	background := func(name string, work func(*testing.T)) {
		running.Go(func() {
			defer stop()
			t.Run(name, work)
		})
	}
	for _, o := range originals {
		background("writer", func(t *testing.T) {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				o.change(t)
			}
		})
	}
	var isMaintained atomic.Bool
	background("maintenance", func(t *testing.T) { w.maintain(ctx, t, originals, &isMaintained) })
	w.injectFaults(ctx, isMaintained.Load)
	stop()
	running.Wait()
	for _, o := range originals {
		rows := w.awaitEqual(t, o)
		counts, _ := w.checkSnapshots(t, o)
		t.Logf("%s: %d rows of %d columns are equal after %d changes: %v", o.dialect, rows, len(o.columns), o.changes, counts)
	}
	w.expectCalm()
}

func (w *warehouse) startCopying(t *testing.T) []*original {
	postgres, mariadb := connecttest.StartPostgres(t), connecttest.StartMariaDB(t)
	postgres.Run("CREATE DATABASE shop ENCODING 'UTF8' LOCALE 'C' TEMPLATE template0")
	mariadb.Run("CREATE DATABASE wide")
	originals := []*original{
		createOriginal(t, openDatabase(t, tables.PostgreSQL, postgres.Port, "shop"), "default.p_public_t"),
		createOriginal(t, openDatabase(t, tables.MariaDB, mariadb.Port, "wide"), "default.m_wide_t"),
	}
	w.Run("gregor topic create p.public.t -p 3 && gregor topic create m.wide.t -p 3")
	w.set("p", postgresOptions(postgres, "shop")+"topic.prefix=p")
	w.set("m", fmt.Sprint("connector.class=MariaDbConnector topic.prefix=m database.include.list=wide database.user=root ",
		"database.hostname=127.0.0.1 database.port=", mariadb.Port, avro))
	w.set("lake", upserts+"topics=p.public.t,m.wide.t value.converter=Avro"+catalogOptions(w.servers))
	for _, o := range originals {
		w.awaitEqual(t, o)
	}
	return originals
}

func (w *warehouse) injectFaults(ctx context.Context, mayEnd func() bool) {
	random, until := rand.New(rand.NewPCG(*seed, 0)), time.Now().Add(*duration)
	faults, count := []func(){w.killConnectors, w.loseIndex, w.killNode}, 0
	for ; ctx.Err() == nil && (time.Now().Before(until) || count < len(faults) || !mayEnd()); count++ {
		time.Sleep(time.Duration(random.Int64N(int64(25 * time.Second))))
		faults[count%len(faults)]()
		w.awaitCommit(ctx)
	}
	w.Logf("%d faults in turn: connector processes killed, node killed and index deleted, node killed", count)
}

func (w *warehouse) killConnectors() {
	children := (&connecttest.Process{Process: w.node.Process}).Children()
	if len(children) == 0 {
		w.Fatal("the node has no connector process")
	}
	for _, pid := range children {
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended
	}
}

func (w *warehouse) killNode() {
	w.node.Kill()
	w.node.Start()
}

func (w *warehouse) loseIndex() {
	w.node.Kill()
	dir := filepath.Join(w.node.Dir, "connector-state")
	w.Check(os.Rename(dir, filepath.Join(w.TempDir(), "lost")))
	w.node.Start()
}

var lastCommit = regexp.MustCompile(`"last_commit":"([^"]+)"`)

// awaitCommit keeps the faults from starving the sink on a slow machine.
func (w *warehouse) awaitCommit(ctx context.Context) {
	since := time.Now()
	w.await(w.T, func() error {
		for _, match := range lastCommit.FindAllStringSubmatch(w.status("lake"), -1) {
			if at, _ := time.Parse(time.RFC3339, match[1]); at.After(since) || ctx.Err() != nil {
				return nil
			}
		}
		return errors.New("the sink does not commit")
	})
}

// await gives up at once if a connector fails.
func (w *warehouse) await(t testing.TB, try func() error) {
	t.Helper()
	var statuses string
	err := harness.AwaitEvery(t.Context(), 2*time.Second, 2*harness.Patience, func() error {
		statuses = w.status("lake") + w.status("p") + w.status("m")
		if strings.Contains(statuses, "FAILED") || strings.Contains(statuses, `"critical"`) {
			return harness.Permanent(errors.New("a connector has failed"))
		}
		return try()
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, statuses)
	}
}

// awaitEqual returns the number of rows. The original must be quiet. A last row tells when a whole scan is worth its time.
func (w *warehouse) awaitEqual(t *testing.T, o *original) int {
	t.Helper()
	o.changes++
	table, last := w.servers.Table(o.copy), maxKeys+o.changes
	o.execute(t, fmt.Sprint("DELETE FROM t WHERE n >= ", maxKeys), fmt.Sprintf("INSERT INTO t (n) VALUES (%d)", last))
	var rows []icebergtest.Row
	w.await(t, func() error {
		if w.judge.Run(t, table, fmt.Sprintf("result = table and len(table.scan('n = %d', ('n',)).to_arrow())", last)) != int64(1) {
			return fmt.Errorf("%s lacks the last row", o.copy)
		}
		rows = w.judge.Scan(t, table, icebergtest.Scan{})
		return o.compare(rows)
	})
	return len(rows)
}

// checkSnapshots returns the numbers of snapshots by kind, and the time of the last one that it has checked.
func (w *warehouse) checkSnapshots(t *testing.T, o *original) (icebergtest.Row, time.Time) {
	counts := w.judge.Run(t, w.servers.Table(o.copy), "import snapshots; result = snapshots.check(table)").(icebergtest.Row)
	defer delete(counts, "time")
	return counts, time.UnixMilli(counts["time"].(int64))
}

// maintain lets Spark work on the tables in turn. A rewrite loses against any delete, so every other one gets a quiet table.
func (w *warehouse) maintain(ctx context.Context, t *testing.T, originals []*original, isMaintained *atomic.Bool) {
	const mostTurns = 40
	expired, isDone := make([]int64, len(originals)), make([]bool, len(originals))
	for turn := 0; ctx.Err() == nil; turn++ {
		i := turn % len(originals)
		o := originals[i]
		if isRace := turn/len(originals)%2 == 0; isRace {
			w.rewrite(t, o, "position_delete_files")
			w.rewrite(t, o, "data_files")
		} else {
			w.rewriteWhileQuiet(t, o)
		}
		counts, checked := w.checkSnapshots(t, o)
		expiry := fmt.Sprintf("CALL system.expire_snapshots('%s', TIMESTAMP '%s')", o.copy, checked.UTC().Format(time.DateTime))
		for _, result := range w.race(t, expiry) {
			expired[i] += result["deleted_data_files_count"].(int64)
		}
		t.Logf("%s: %v, and Spark has deleted %d expired data files", o.dialect, counts, expired[i])
		isRewritten := counts["Spark's rewrites of data"] != nil && counts["Spark's rewrites of deletes"] != nil
		isDone[i] = isRewritten && counts["merges"] != nil && expired[i] > 0
		isMaintained.Store(!slices.Contains(isDone, false))
		if turn > mostTurns && !isDone[i] {
			t.Fatal("one kind of maintenance has never succeeded")
		}
	}
}

// rewriteWhileQuiet also compares, because later changes would cover a wrong row.
func (w *warehouse) rewriteWhileQuiet(t *testing.T, o *original) {
	o.quiet.Lock()
	defer o.quiet.Unlock()
	w.awaitEqual(t, o)
	w.rewrite(t, o, "data_files")
	w.awaitEqual(t, o) // this deletes one row of Spark's file, which causes no merge
	w.rewrite(t, o, "position_delete_files")
}

func (w *warehouse) rewrite(t *testing.T, o *original, files string) {
	w.race(t, fmt.Sprintf("CALL system.rewrite_%s(table => '%s', options => map('rewrite-all', 'true'))", files, o.copy))
}

var conflict = regexp.MustCompile(`(ValidationException|CommitFailedException): .*`)

// race runs a statement that may lose against the sink.
func (w *warehouse) race(t *testing.T, statement string) []icebergtest.Row {
	rows, err := w.spark.TrySQL(t, statement)
	if err != nil && !conflict.MatchString(err.Error()) {
		t.Fatalf("%s: %.5000s", statement, err)
	}
	if err != nil {
		t.Logf("Spark has lost a race: %.100s", conflict.FindString(err.Error()))
	}
	return rows
}
