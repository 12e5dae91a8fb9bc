package connector_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

// newShop returns a site with the topics orders and customers, of which the latter has Ann.
func newShop(t *testing.T, plugin *connect.Plugin) *site {
	s := newSiteWith(t, plugin, nil)
	s.createTopic("orders", 2, "delete")
	s.createTopic("customers", 1, "compact")
	s.produce(customerOf(1, "ann"), orderOf(0, "1", 0))
	return s
}

func customerOf(id int, name string) kgo.Record {
	return kgo.Record{Topic: "customers", Key: fmt.Append(nil, id), Value: fmt.Appendf(nil, `{"id":%d,"name":%q}`, id, name),
		Timestamp: worldStart}
}

func orderOf(id int, customer string, after time.Duration) kgo.Record {
	return kgo.Record{Topic: "orders", Value: fmt.Appendf(nil, `{"id":%d,"customer":%s}`, id, customer), Timestamp: worldStart.Add(after)}
}

func (s *site) awaitWaiting(name string, records int64) (status host.QueryStatus) {
	s.Helper()
	s.statusThat(name, func(now host.QueryStatus) bool {
		status = now
		return now.Waiting == records
	})
	return status
}

const namedOrders = "CREATE TABLE named AS SELECT o.id, c.name FROM orders o LEFT JOIN %s c ON c.id = o.customer"

func TestMissesWaitForTheirRowsAndKeepTheirOrder(t *testing.T) {
	t.Parallel()
	const misses = 500
	plugin := pluginWaiting(time.Hour)
	queries.SetLimits(plugin, blocks.Limits{Entries: 2, BlockBytes: 64})
	s := newShop(t, plugin)
	s.run(fmt.Sprintf(namedOrders, "customers"))
	want := []string{`{"id":0,"name":"ann"}`}
	var orders []kgo.Record
	for id := 1; id <= 2*misses; id++ {
		orders, want = append(orders, orderOf(id, "2", 0)), append(want, fmt.Sprintf(`{"id":%d,"name":"bo"}`, id))
	}
	s.produce(orders[:misses]...)
	status := s.awaitWaiting("named", misses)
	if len(status.Warnings) > 0 || !strings.Contains(strings.Join(status.Notes, ";"), "500 of the records wait for their rows of customers") {
		t.Errorf("got the status %+v", status)
	}
	s.must(s.call(t.Context(), http.MethodPost, "/connectors/named/tasks/0/restart", nil, nil))
	s.produce(customerOf(2, "bo"))
	s.produce(orders[misses:]...)
	s.awaitRows("named", slices.Clone(want)...)
	var got []string
	for _, r := range s.records("named") {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the order is %s", got)
	}
	s.awaitEnd("named")
}

func TestOnlyAMissingRowMakesARecordWait(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ script, customer string }{
		"NULL":      {fmt.Sprintf(namedOrders, "customers"), "null"},
		"condition": {fmt.Sprintf(namedOrders, "customers") + " AND c.name = 'ann'", "2"},
		"subquery":  {fmt.Sprintf(namedOrders, "(SELECT * FROM customers WHERE name = 'ann')"), "2"},
		"PROCTIME":  {fmt.Sprintf(namedOrders, "customers FOR SYSTEM_TIME AS OF PROCTIME()"), "3"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t, pluginWaiting(time.Hour))
			s.produce(customerOf(2, "bo"), orderOf(1, c.customer, 0))
			s.run(c.script)
			s.awaitRows("named", `{"id":0,"name":"ann"}`, `{"id":1,"name":null}`)
		})
	}
}

func TestAReplacementCanStopTheWaitAndKeepsTheParkedRecords(t *testing.T) {
	t.Parallel()
	s := newShop(t, pluginWaiting(time.Hour))
	s.produce(orderOf(1, "2", 0))
	script := fmt.Sprintf(namedOrders, "customers")
	if plan := strings.Join(s.run("EXPLAIN "+script), ""); !strings.Contains(plan, "up to 30s for a missing row of customers") ||
		!strings.Contains(plan, "FOR SYSTEM_TIME AS OF PROCTIME()") {
		t.Errorf("got the plan %s", plan)
	}
	s.run(script)
	s.awaitWaiting("named", 1)
	s.run(fmt.Sprintf(namedOrders, "customers FOR SYSTEM_TIME AS OF PROCTIME()"))
	s.produce(customerOf(2, "bo"))
	s.awaitRows("named", `{"id":0,"name":"ann"}`, `{"id":1,"name":"bo"}`)
}

func TestParkedRecordsAreNotLate(t *testing.T) {
	t.Parallel()
	s := newShop(t, pluginWaiting(time.Hour))
	s.produce(orderOf(1, "2", 90*time.Second), orderOf(2, "1", 100*time.Second), orderOf(3, "1", time.Hour))
	s.run(`SET 'table.exec.source.idle-timeout' = '200 ms';
		CREATE TEMPORARY TABLE orders (WATERMARK FOR _timestamp AS _timestamp);
		CREATE TABLE counts AS SELECT COUNT(c.name) AS n, MAX(o.id) AS id
		FROM TABLE(TUMBLE(TABLE orders, DESCRIPTOR(_timestamp), INTERVAL '1' MINUTE)) o JOIN customers c ON c.id = o.customer
		GROUP BY window_start, window_end`)
	s.awaitWaiting("counts", 1)
	s.awaitRows("counts", `{"n":1,"id":0}`)
	s.produce(customerOf(2, "bo"))
	s.awaitRows("counts", `{"n":1,"id":0}`, `{"n":2,"id":2}`)
}

// logSource is a source of change events, whose database has the records in its channel.
type logSource struct {
	log      chan connect.SourceRecord
	isBehind atomic.Bool
}

func (l *logSource) plugin() *connect.Plugin {
	return &connect.Plugin{Class: "Log", Options: []connect.Option{{Name: "incremental.snapshot.chunk.size"}},
		Source: func(context.Context, connect.Config, func(map[string]any) map[string]any) (connect.Source, error) {
			return l, nil
		}}
}

func (l *logSource) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	h := host.Of(ctx)
	if now := h.Now(); !l.isBehind.Load() {
		select {
		case r := <-l.log:
			return []connect.SourceRecord{r}, nil
		default:
			h.Reach(now.UnixMilli())
		}
	}
	time.Sleep(50 * time.Millisecond)
	return nil, nil
}

func (l *logSource) Close() error { return nil }

func (l *logSource) commit(id int, name string, after time.Duration) {
	r := connect.SourceRecord{}
	r.Topic, r.Key = "customers", fmt.Sprint(id)
	r.Value = fmt.Sprintf(`{"op":"u","before":null,"after":{"id":%d,"name":%q},"source":{"ts_ms":%d}}`,
		id, name, worldStart.Add(after).UnixMilli())
	l.log <- r
}

func TestLookupsWaitForTheSourceOfTheirTable(t *testing.T) {
	t.Parallel()
	source := &logSource{log: make(chan connect.SourceRecord, 10)}
	s := newSiteOf(t, []*connect.Plugin{pluginWaiting(time.Millisecond), source.plugin()}, nil)
	s.createTopic("orders", 1, "delete")
	s.createTopic("customers", 1, "compact")
	source.commit(1, "ann", 0)
	s.must(s.call(t.Context(), http.MethodPut, "/connectors/shop/config",
		map[string]string{"connector.class": "Log", "key.converter": "StringConverter", "value.converter": "StringConverter"}, nil))
	s.awaitValues("customers", []string{"1"}, func() []string { return []string{fmt.Sprint(len(s.records("customers")))} })
	s.produce(orderOf(0, "1", time.Second))
	s.run("CREATE TABLE copied AS SELECT * FROM customers")
	s.awaitEnd("copied")
	tables := map[string]string{"current": "customers", "past": "copied FOR SYSTEM_TIME AS OF o._timestamp"}
	for name, table := range tables {
		s.run(strings.Replace(fmt.Sprintf(namedOrders, table), "named", name+"_names", 1))
		s.awaitRows(name+"_names", `{"id":0,"name":"ann"}`)
	}

	source.isBehind.Store(true)
	s.must(s.call(t.Context(), http.MethodPut, "/connectors/shop/pause", nil, nil))
	s.awaitState("shop", "PAUSED")
	source.commit(2, "bo", 2*time.Second)
	s.produce(orderOf(1, "2", 3*time.Second), orderOf(2, "3", 3*time.Second))
	awaitNotes := func(text string) {
		for name := range tables {
			s.statusThat(name+"_names", func(status host.QueryStatus) bool {
				return len(status.Warnings) == 0 && strings.Contains(strings.Join(status.Notes, ";"), text)
			})
		}
	}
	awaitNotes("is paused; gregor connector status shop")
	s.must(s.call(t.Context(), http.MethodPut, "/connectors/shop/resume", nil, nil))
	awaitNotes("is behind its database")
	source.isBehind.Store(false)
	for name := range tables {
		s.awaitRows(name+"_names", `{"id":0,"name":"ann"}`, `{"id":1,"name":"bo"}`, `{"id":2,"name":null}`)
	}
}

// The table is years ahead of the first records while they wait.
func TestAsOfKeepsTheVersionsOfABacklog(t *testing.T) {
	t.Parallel()
	const days, day = 300, 24 * time.Hour
	s := newSite(t)
	s.createTopic("orders", 2, "delete")
	s.createTopic("customers", 1, "compact")
	var records []kgo.Record
	var want []string
	for i := range days {
		at := time.Duration(i-days) * day
		version, order := customerOf(1, fmt.Sprint("v", i)), orderOf(i, "1", at+time.Hour)
		version.Timestamp, order.Partition = worldStart.Add(at), int32(i%2)
		records, want = append(records, version, order), append(want, fmt.Sprintf(`{"id":%d,"name":"v%[1]d"}`, i))
	}
	s.produce(records...)
	s.run(fmt.Sprintf(namedOrders, "customers FOR SYSTEM_TIME AS OF o._timestamp"))
	s.awaitRows("named", want...)
}

// Compaction leaves a record for each key that a changelog has ever had, if only a tombstone.
func TestStateOfAJoinThatAlwaysMissesLevelsOff(t *testing.T) {
	t.Parallel()
	const rounds, records = 8, 5000
	s := newShop(t, pluginWaiting(100*time.Millisecond))
	s.run(strings.Replace(fmt.Sprintf(namedOrders, "customers"), " AS ", " WITH ('retention.ms' = '-1') AS ", 1))
	changelog := s.configOf("named")[wire.QueryApplicationOption] + "-lookup-1-parked-changelog"
	for round := range rounds {
		var orders []kgo.Record
		for id := round*records + 1; id <= (round+1)*records; id++ {
			orders = append(orders, orderOf(id, fmt.Sprint(id+1), 0))
		}
		s.produce(orders...)
		s.awaitEnd("named")
		latest, bytes := map[string]int{}, 0
		for _, r := range s.records(changelog) {
			latest[fmt.Sprint(r.Partition, r.Key)] = len(r.Value)
		}
		for _, size := range latest {
			bytes += size
		}
		if len(latest) > records/20 || bytes > 100 {
			t.Fatalf("after round %d, the changelog has %d keys, and the state %d bytes", round, len(latest), bytes)
		}
	}
	if got := len(s.records("named")); got != rounds*records+1 {
		t.Errorf("got %d results", got)
	}
}

func TestAsOfStopsAtARecordBeyondItsHistory(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	s := newShop(t, pluginWaiting(time.Hour))
	script := fmt.Sprintf(namedOrders, "customers FOR SYSTEM_TIME AS OF o._timestamp")
	s.run(script)
	want := []string{`{"id":0,"name":"ann"}`}
	for id := 1; ; id++ { // until the first version has expired
		version := customerOf(1, "bo")
		version.Timestamp = worldStart.Add(time.Duration(id) * day)
		s.produce(version)
		s.produce(orderOf(id, "1", time.Duration(id)*day), orderOf(-id, "1", 0))
		want = append(want, fmt.Sprintf(`{"id":%d,"name":"bo"}`, id), fmt.Sprintf(`{"id":%d,"name":"ann"}`, -id))
		var p progress
		harness.Retry(s, func() error {
			if p = s.progressOf("named"); p.failure == "" && !p.isAtEnd {
				return errors.New("the query has a lag")
			}
			return nil
		})
		if p.failure != "" {
			s.run(s.partOf(p.failure, `CREATE TEMPORARY TABLE .*?\);`) + script)
			s.run(force + s.partOf(p.failure, `RESET QUERY \w+;`) + "RESUME QUERY named")
			break
		} else if id == 100 {
			t.Fatal("no version has expired")
		}
	}
	s.awaitValues("named", want, func() []string { return slices.Compact(s.values("named", false)) })
}
