//go:build integration

package queries

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

// The new version lacks each tenth row, and changes each hundredth.
const (
	oldView = "CREATE MATERIALIZED VIEW totals AS SELECT id, total FROM `shop.public.orders`"
	newView = "CREATE OR REPLACE MATERIALIZED VIEW totals AS SELECT id, CASE WHEN MOD(id, 100) = 1 THEN -total ELSE total END AS total " +
		"FROM `shop.public.orders` WHERE MOD(id, 10) <> 0"
)

func TestLargeViewChangesWhileItServes(t *testing.T) {
	rows := 10 * *backlog
	s := &shop{startLimitedNodes(t, 3), connecttest.StartPostgres(t)}
	s.Env = []string{"GREGOR_CONNECT=http://" + s.Nodes[0].HTTP + "/connect"}
	s.postgres.Run(fmt.Sprintf("CREATE TABLE orders (id bigint PRIMARY KEY, total bigint); INSERT INTO orders SELECT i, 1 FROM generate_series(0, %d) i", rows-1))
	s.Run("gregor connector create name=shop connector.class=PostgresConnector database.hostname=127.0.0.1 database.port=%d "+
		"database.user=postgres database.dbname=postgres topic.prefix=shop topic.creation.default.partitions=4 "+
		"topic.creation.default.replication.factor=-1", s.postgres.Port)
	s.Eventually("the view", s.Succeeds(sqlOn(s.Nodes[0], oldView)))
	reader := s.followView(rows)
	s.awaitLong(func() error { return reader.hasRows(rows) })
	before := s.applicationOf("totals")

	stopWrites := s.updateOrders(rows)
	began, phases := time.Now(), map[string]time.Duration{}
	var command sync.WaitGroup
	command.Go(func() { _, _ = s.Try(sqlOn(s.Nodes[0], newView)) }) // its wait may end with the kill
	s.awaitLong(func() error {
		phase := s.configOf("totals")["gregor.sql.phase"]
		if _, isKnown := phases[phase]; !isKnown && (phase != "" || len(phases) > 0) {
			if phases[phase] = time.Since(began).Round(100 * time.Millisecond); phase == "build" {
				time.Sleep(3 * time.Second)
				s.Nodes[1].Kill()
				s.Nodes[1].Start()
			}
		}
		if phase == "failed" {
			return harness.Permanent(fmt.Errorf("the rebuild has failed: %v", s.configOf("totals")))
		} else if _, hasEnded := phases[""]; !hasEnded {
			return fmt.Errorf("the phase is %q", phase)
		}
		return nil
	})
	command.Wait()
	stopWrites()
	want := s.ask("SELECT SUM(CASE WHEN id % 100 = 1 THEN -total ELSE total END) FROM orders WHERE id % 10 <> 0")
	s.awaitLong(func() error {
		if got := strconv.FormatInt(reader.sum.Load(), 10); got != strings.TrimSpace(want) {
			return fmt.Errorf("the view has the sum %s, and the database %s", got, want)
		}
		return reader.hasRows(rows - rows/10)
	})
	s.awaitLong(func() error { return s.findLeftovers(before) })
	t.Logf("result: a view of %d rows changed with %d records; the phases began after %v", rows, reader.records.Load()-int64(rows), phases)
}

func startLimitedNodes(t *testing.T, count int) *harness.Cluster {
	binary, err := filepath.Abs(*gregor)
	if err != nil {
		t.Fatal(err)
	}
	var cgroups []string
	for range count {
		cgroup, err := harness.LimitMemory(1 << 30)
		if err != nil || cgroup == "" {
			t.Fatalf("cannot limit a node's memory (%v): run the test as root, with cgroups", err)
		}
		t.Cleanup(func() { harness.Retry(t, func() error { return os.Remove(cgroup) }) })
		cgroups = append(cgroups, cgroup)
	}
	c := harness.StartCluster(t, binary, count)
	for i, n := range c.Nodes {
		n.Kill()
		n.Wrapper = []string{"sh", "-c", fmt.Sprintf(`echo $$ >%s/cgroup.procs; exec "$@"`, cgroups[i]), "sh"}
		n.Start()
		c.Settle()
	}
	return c
}

func (s *shop) awaitLong(check func() error) {
	s.Helper()
	s.Check(harness.AwaitEvery(s.Context(), 100*time.Millisecond, 15*time.Minute, check))
}

func (s *shop) configOf(query string) (config map[string]string) {
	_, text := s.Nodes[0].Get("/connect/connectors/" + query + "/config")
	s.Check(json.Unmarshal([]byte(text), &config))
	return config
}

func (s *shop) applicationOf(query string) string { return s.configOf(query)["gregor.sql.application"] }

// updateOrders changes 20 rows a second, until its result is called.
func (s *shop) updateOrders(rows int) (stop func()) {
	conn := s.connect()
	ctx, cancel := context.WithCancel(s.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for id := 0; ctx.Err() == nil; id = (id + 7919) % rows {
			if _, err := conn.Exec(s.Context(), "UPDATE orders SET total = total + 1 WHERE id = $1", id); err != nil {
				s.Error(err)
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
	return func() {
		cancel()
		writing.Wait()
	}
}

// viewReader has applied all records of a view so far.
type viewReader struct{ rows, sum, records atomic.Int64 }

func (r *viewReader) hasRows(want int) error {
	if got := r.rows.Load(); got != int64(want) {
		return fmt.Errorf("the view has %d rows, want %d", got, want)
	}
	return nil
}

// followView fails the test if the view ever loses a row that both versions have.
func (s *shop) followView(rows int) *viewReader {
	client := s.Client(kgo.ConsumeTopics("totals"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	r, totals := &viewReader{}, make([]int64, rows) // no total is 0
	var reading sync.WaitGroup
	reading.Go(func() {
		for s.Context().Err() == nil {
			client.PollFetches(s.Context()).EachRecord(func(record *kgo.Record) {
				var row struct{ ID, Total int64 }
				err := json.Unmarshal(record.Key, &row)
				if record.Value != nil {
					err = json.Unmarshal(record.Value, &row)
				}
				if err != nil || record.Value == nil && row.ID%10 != 0 {
					s.Errorf("the view has %s for %s (%v)", record.Value, record.Key, err)
				}
				if totals[row.ID] == 0 && row.Total != 0 {
					r.rows.Add(1)
				} else if totals[row.ID] != 0 && row.Total == 0 {
					r.rows.Add(-1)
				}
				r.sum.Add(row.Total - totals[row.ID])
				r.records.Add(1)
				totals[row.ID] = row.Total
			})
		}
	})
	s.Cleanup(func() {
		reading.Wait()
		client.Close()
	})
	return r
}

// findLeftovers looks in the nodes' directories, which have those of topics and of stores.
func (s *shop) findLeftovers(application string) (left error) {
	for _, n := range s.Nodes {
		_ = filepath.WalkDir(n.Dir, func(path string, _ fs.DirEntry, _ error) error { // files may vanish meanwhile
			if name := filepath.Base(path); strings.HasPrefix(name, application) || strings.Contains(name, "-staging-") || name == "comparison" {
				left = fmt.Errorf("%s is left", path)
			}
			return nil
		})
	}
	return left
}
