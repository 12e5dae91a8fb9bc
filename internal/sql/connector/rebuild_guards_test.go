package connector_test

// Each test here runs twice. It must see a wrong result without its guard, and none with it.

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

// guarded is a site whose rebuilds can be interrupted.
type guarded struct {
	*site
	plugin *connect.Plugin
	hooks  sync.Map // by phase: a function that is called at its first end
}

func testGuard(t *testing.T, name string, isRight func(*guarded) bool) {
	t.Parallel()
	for _, has := range []bool{true, false} {
		t.Run(fmt.Sprint("guard=", has), func(t *testing.T) {
			t.Parallel()
			g := &guarded{plugin: pluginWaiting(2 * time.Second)}
			if !has {
				queries.OmitGuard(g.plugin, queries.Guards[name])
			}
			queries.AtPhaseEnd(g.plugin, func(_ context.Context, phase string) {
				if hook, exists := g.hooks.LoadAndDelete(phase); exists {
					hook.(func())()
				}
			})
			g.site = newSiteWith(t, g.plugin, nil)
			g.createTopic("t", 1, "delete")
			if got := isRight(g); got != has {
				t.Errorf("the result is right: %t; the output has %s", got, g.values("q", false))
			}
		})
	}
}

func (g *guarded) write(second int, value string) {
	g.produce(kgo.Record{Topic: "t", Timestamp: time.Unix(1_700_000_000+int64(second), 0), Value: []byte(value)})
}

func (g *guarded) broker() string { return g.cluster.Client.OptValue(kgo.SeedBrokers).([]string)[0] }

func (g *guarded) awaitValue(part string) {
	harness.Retry(g, func() error {
		if all := g.values("q", false); !strings.Contains(strings.Join(all, ""), part) {
			return fmt.Errorf("%s lacks %s", all, part)
		}
		return nil
	})
}

// stalledProducer has its epoch, like that of a task whose worker has stalled.
func (g *guarded) stalledProducer(suffix string) *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(g.broker()), kgo.TransactionalID(g.configOf("q")[wire.QueryApplicationOption]+suffix))
	g.must(err)
	g.Cleanup(client.Close)
	g.must(client.BeginTransaction())
	return client
}

func (g *guarded) send(client *kgo.Client, topic string) error {
	return client.ProduceSync(g.Context(), &kgo.Record{Topic: topic, Key: []byte("stale"), Value: []byte("{}")}).FirstErr()
}

func (g *guarded) isFenced(client *kgo.Client, topic string) bool {
	return g.send(client, topic) != nil || client.EndTransaction(g.Context(), kgo.TryCommit) != nil
}

func (g *guarded) startTable() {
	g.write(0, `{"k":"a","v":1}`)
	g.run("CREATE TABLE q AS SELECT k, SUM(v) AS n FROM t GROUP BY k")
	g.awaitEnd("q")
}

func (g *guarded) rebuildTable() {
	g.run("CREATE TABLE q AS SELECT k, SUM(2 * v) AS n FROM t GROUP BY k")
	g.write(1, `{"k":"a","v":1}`)
	g.awaitValue(`"n":4`)
}

func TestRebuildFencesThePreviousGeneration(t *testing.T) {
	testGuard(t, "fence previous", func(g *guarded) bool {
		g.startTable()
		stalled := g.stalledProducer("-stalled")
		g.rebuildTable()
		return g.isFenced(stalled, "q")
	})
}

// Without the fence, the transaction could commit after the comparison.
func TestRebuildEndsOpenTransactions(t *testing.T) {
	testGuard(t, "fence previous", func(g *guarded) bool {
		g.startTable()
		stalled, isOpen := g.stalledProducer("-stalled"), false
		g.hooks.Store(host.PhaseBuild, func() { g.must(g.send(stalled, "q")) })
		g.hooks.Store(host.PhaseSwitch, func() { isOpen = stalled.EndTransaction(g.Context(), kgo.TryCommit) == nil })
		g.rebuildTable()
		return !isOpen
	})
}

// A builder that could still commit would take input whose results nobody publishes.
func TestRebuildFencesTheBuilder(t *testing.T) {
	testGuard(t, "fence builder", func(g *guarded) bool {
		g.startTable()
		var stalled *kgo.Client
		g.hooks.Store(host.PhaseSwitch, func() { stalled = g.stalledProducer("-stalled") })
		g.rebuildTable()
		return g.isFenced(stalled, "q")
	})
}

func TestRebuildFencesThePublisher(t *testing.T) {
	testGuard(t, "fence publisher", func(g *guarded) bool {
		g.startTable()
		var stalled *kgo.Client
		g.hooks.Store(host.PhasePublish, func() { stalled = g.stalledProducer("-publisher") })
		g.rebuildTable()
		return g.isFenced(stalled, "q")
	})
}

// The task stalls between its start and its producer's, while its query is changed.
func TestOutdatedTaskDoesNotWrite(t *testing.T) {
	testGuard(t, "reread phase", func(g *guarded) bool {
		g.write(0, `{"v":1}`)
		g.run("CREATE TABLE q AS SELECT v FROM t")
		g.awaitEnd("q")
		g.run("PAUSE QUERY q")
		g.awaitState("q", "PAUSED")
		g.write(1, `{"v":2}`)
		ctx, cancel := context.WithCancel(g.Context())
		defer cancel()
		var looks atomic.Int64
		h := host.Host{Client: kit.Clients(g.broker(), nil), Access: kit.AccessThrough(g.broker(), nil), Logger: slog.New(slog.DiscardHandler),
			Now: time.Now, Queries: func() ([]host.StoredQuery, error) { return nil, nil }}
		h.IsOutdated = func() (bool, error) {
			if looks.Add(1) == 1 {
				return false, nil
			}
			time.AfterFunc(time.Second, cancel) // it would write by then
			return true, nil
		}
		g.must(g.plugin.Private.(host.Query).Run(host.With(ctx, h), g.configOf("q"), func(s host.QueryStatus) {
			if s.Written > 0 {
				cancel()
			}
		}))
		return len(g.values("q", false)) == 1
	})
}

func (g *guarded) createNames() {
	g.createTopic("names", 1, "compact")
	g.produce(kgo.Record{Topic: "names", Key: []byte("1"), Value: []byte(`{"id":1,"name":"Ann"}`)})
}

func TestPreviousStreamFinishesItsRecords(t *testing.T) {
	testGuard(t, "drain", func(g *guarded) bool {
		g.createNames()
		g.write(0, `{"id":1}`)
		g.run("CREATE TABLE q AS SELECT t.id, n.name FROM t LEFT JOIN names n ON n.id = t.id")
		g.awaitEnd("q")
		g.hooks.Store(host.PhaseBuild, func() {
			g.run("PAUSE QUERY writer")
			g.awaitState("writer", "PAUSED")
			g.produce(kgo.Record{Topic: "origin", Key: []byte("2"), Value: []byte(`{"id":2,"name":"Bob"}`)})
			g.write(1, `{"id":2}`)
			harness.Retry(g, func() error {
				if p := g.progressOf("q"); p.Waiting == 0 {
					return fmt.Errorf("no record waits: %+v", p)
				}
				return nil
			})
			time.AfterFunc(3*time.Second, func() { _ = g.call(g.Context(), "PUT", "/connectors/writer/resume", nil, nil) })
		})
		g.createTopic("origin", 1, "compact")
		g.produce(kgo.Record{Topic: "origin", Key: []byte("1"), Value: []byte(`{"id":1,"name":"Ann"}`)})
		g.run("SET 'pipeline.name' = 'writer'; INSERT INTO names SELECT * FROM origin")
		g.awaitEnd("writer")
		g.run("CREATE TABLE q AS SELECT id, 'new' AS name FROM t")
		g.write(2, `{"id":3}`)
		g.awaitValue(`"id":3`)
		return slices.Contains(g.values("q", false), `{"id":2,"name":"Bob"}`)
	})
}

func TestNewStreamDoesNotPassAFailedOne(t *testing.T) {
	testGuard(t, "hold offsets", func(g *guarded) bool {
		g.createNames()
		g.write(0, `{"id":1,"v":1}`)
		g.run("CREATE TABLE q AS SELECT v, 1 / v AS inverse FROM t")
		g.awaitEnd("q")
		g.write(1, `{"id":1,"v":0}`)
		g.awaitState("q", "FAILED")
		g.hooks.Store(host.PhaseBuild, func() { time.Sleep(time.Second) }) // it may read what it can
		g.run("CREATE TABLE q AS SELECT t.v, n.name FROM t JOIN names n ON n.id = t.id")
		g.write(2, `{"id":1,"v":2}`)
		g.awaitValue(`"v":2`)
		return slices.Contains(g.values("q", false), `{"v":0,"name":"Ann"}`)
	})
}

// countWindows replaces a query whose watermark is on one side of a window's end by one whose watermark is on the other.
func (g *guarded) countWindows(oldLateness, newLateness int) (results int) {
	statement := func(lateness int, filter string) string {
		return fmt.Sprintf("SET 'table.exec.source.idle-timeout' = '0';"+
			"CREATE TEMPORARY TABLE t (WATERMARK FOR _timestamp AS _timestamp - INTERVAL '%d' SECOND);"+
			"CREATE TABLE q AS SELECT MAX(v) AS v FROM TUMBLE(TABLE t, DESCRIPTOR(_timestamp), INTERVAL '10' SECOND) %s GROUP BY window_end",
			lateness, filter)
	}
	g.write(0, `{"v":1}`)
	g.write(30, `{"v":2}`)
	g.run(statement(oldLateness, ""))
	g.awaitEnd("q")
	if oldLateness < newLateness {
		g.awaitValue(`"v":1`)
	}
	g.hooks.Store(host.PhaseBuild, func() { time.Sleep(time.Second) }) // it may close what it can
	g.run(statement(newLateness, "WHERE v > 0"))
	g.write(1000, `{"v":3}`)
	g.awaitValue(`"v":2`)
	return strings.Count(strings.Join(g.values("q", false), ""), `"v":1`)
}

// An open transaction holds one partition back, while the other one is far ahead.
func TestSwitchClosesNoWindowOverABacklog(t *testing.T) {
	t.Parallel()
	g := &guarded{site: newSite(t)}
	g.createTopic("t", 2, "delete")
	at := func(second int64) time.Time { return time.Unix(1_700_000_000+second, 0) }
	g.produce(kgo.Record{Topic: "t", Timestamp: at(0), Value: []byte(`{"v":1}`)}, kgo.Record{Topic: "t", Partition: 1, Timestamp: at(1), Value: []byte(`{"v":1}`)})
	statement := "SET 'table.exec.source.idle-timeout' = '0'; CREATE TEMPORARY TABLE t (WATERMARK FOR _timestamp AS _timestamp - INTERVAL '1' SECOND);" +
		"CREATE TABLE q AS SELECT COUNT(%s) AS n FROM TUMBLE(TABLE t, DESCRIPTOR(_timestamp), INTERVAL '10' SECOND) GROUP BY window_end"
	g.run(fmt.Sprintf(statement, "1 / v"))
	g.awaitEnd("q")
	open, err := kgo.NewClient(kgo.SeedBrokers(g.broker()), kgo.TransactionalID("open"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	g.must(err)
	defer open.Close()
	g.must(open.BeginTransaction())
	g.must(open.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: 1, Timestamp: at(2), Value: []byte(`{"v":1}`)}).FirstErr())
	g.write(100, `{"v":1}`)
	harness.Retry(g, func() error {
		if p := g.progressOf("q"); p.Read < 3 {
			return fmt.Errorf("the status is %+v", p)
		}
		return nil
	})
	g.run(fmt.Sprintf(statement, "*"))
	g.must(open.EndTransaction(t.Context(), kgo.TryCommit))
	g.awaitValues("the first window", []string{`{"n":3}`}, func() []string { return g.values("q", false) })
}

func TestNewStreamReachesTheWatermark(t *testing.T) {
	testGuard(t, "align watermarks", func(g *guarded) bool { return g.countWindows(1, 50) == 1 })
}

func TestPreviousStreamReachesTheWatermark(t *testing.T) {
	testGuard(t, "align watermarks", func(g *guarded) bool { return g.countWindows(50, 1) == 1 })
}

func TestReplacedViewHasItsColumnsInTheirOrder(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("t", 1, "delete")
	s.produceID(1)
	s.run("CREATE TABLE v AS SELECT id, COUNT(*) AS n FROM t GROUP BY id")
	s.awaitEnd("v")
	s.run("CREATE OR REPLACE TABLE v AS SELECT id, MAX(id) + 1 AS next, COUNT(*) AS n FROM t GROUP BY id")
	s.awaitNoRebuild("v")
	s.awaitValues("the view", []string{`{"id":1,"next":2,"n":1}`}, func() []string { return s.run("SELECT * FROM v") })
}
