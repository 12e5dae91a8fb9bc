package usage

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func begin(t *testing.T, l *Ledger, sort wire.Measure, by ...wire.Dimension) *Measurement {
	t.Helper()
	m, err := l.Begin(wire.UsageQuery{ForMs: 1000, By: by, Sort: sort})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// visit is a connection with a single request.
func visit(l *Ledger, clientID string, bytes int64) {
	m := l.Open("alice", clientID, "127.0.0.1")
	m.Add(wire.Usage{Requests: 1, BytesIn: bytes})
	m.Close()
}

// The heavy clients come when all tables are full, and each of their connections is lighter than any other.
func TestHeavyClientsAreFoundAmongAMillion(t *testing.T) {
	l, random := NewLedger(), rand.New(rand.NewPCG(1, 2))
	m := begin(t, l, wire.MeasureBytes, wire.ByClientID)
	sent := map[string]int64{}
	for i := range 1_000_000 {
		visit(l, strconv.Itoa(i), 100+random.Int64N(100))
		if i == 500_000 {
			l.Totals(100)
		}
		if i > 500_000 && i%5 == 0 {
			name := []string{"a", "a", "a", "b", "b", "c"}[random.IntN(6)]
			visit(l, name, 90)
			sent[name] += 90
		}
	}
	if len(m.table.byKey) > MaxRows || len(l.clients.recent.byKey) > recentRows || l.meters.Len() > 0 {
		t.Errorf("holding %d rows, %d recent rows and %d meters", len(m.table.byKey), len(l.clients.recent.byKey), l.meters.Len())
	}
	report := l.End(m)
	_, totals := l.Totals(100)
	if len(totals.Rows) != 100 {
		t.Errorf("%d client ids have metrics", len(totals.Rows))
	}
	for i, name := range []string{"a", "b", "c"} {
		if row := report.Rows[i]; row.Key.ClientID != name || row.Usage.BytesIn != sent[name] {
			t.Errorf("row %d is %+v, but %s has sent %d", i, row, name, sent[name])
		}
		if !slices.Contains(totals.Rows, report.Rows[i]) {
			t.Errorf("the metrics lack %s", name)
		}
	}
}

func TestTableAgreesWithAMap(t *testing.T) {
	const capacity = 20
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		table, missing, total := newTable(capacity), map[wire.UsageKey]int64{}, int64(0)
		for range 2000 {
			key, n := wire.UsageKey{User: strconv.Itoa(random.IntN(1 + random.IntN(200)))}, random.Int64N(50)
			table.add(key, wire.Usage{BytesIn: n}, n)
			missing[key] += n
			total += n
		}
		sum := table.rest.BytesIn
		for _, row := range table.rows(load) {
			missing[row.Key] -= row.Usage.BytesIn
			sum += row.Usage.BytesIn
		}
		if sum != total || table.slack > total/capacity {
			t.Fatalf("seed %d: counted %d of %d, with a slack of %d", seed, sum, total, table.slack)
		}
		for key, n := range missing { // any order
			if n < 0 || n > table.slack {
				t.Fatalf("seed %d: %v lacks %d, with a slack of %d", seed, key, n, table.slack)
			}
		}
	}
}

func TestShortLivedClientIDsLeaveNoNewSeries(t *testing.T) {
	l, seen := NewLedger(), map[wire.UsageKey]bool{}
	for scrape := range 20 {
		for i := range 200 {
			visit(l, strconv.Itoa(200*scrape+i), 100)
		}
		_, totals := l.Totals(10)
		sum := totals.Rest
		for _, row := range totals.Rows {
			seen[row.Key] = true
			sum.Add(row.Usage)
		}
		if len(seen) != 10 || sum.Requests != int64(200*(scrape+1)) {
			t.Fatalf("scrape %d: %d series with %d requests", scrape, len(seen), sum.Requests)
		}
	}
}

func TestCountingNeedsNeitherMemoryNorTheLedger(t *testing.T) {
	l := NewLedger()
	m := l.Open("alice", "a", "")
	begin(t, l, wire.MeasureBytes, wire.ByTopic)
	l.mu.Lock()
	defer l.mu.Unlock()
	allocations := testing.AllocsPerRun(100, func() {
		m.Add(wire.Usage{Requests: 1})
		m.AddTopic("t", wire.Usage{Requests: 1})
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

func TestMeasurementHasExactlyTheTrafficOfItsTime(t *testing.T) {
	l := NewLedger()
	l.Open("alice", "earlier", "").Add(wire.Usage{Errors: 1})
	m := begin(t, l, wire.MeasureErrors, wire.ByUser)
	var all sync.WaitGroup
	for range 100 {
		meter := l.Open("alice", "a", "")
		all.Go(meter.Close)
		all.Go(func() { meter.Add(wire.Usage{Errors: 1}) })
		l.End(begin(t, l, wire.MeasureBytes, wire.ByTopic))
	}
	all.Wait()
	if rows := l.End(m).Rows; len(rows) != 1 || rows[0].Usage.Errors != 100 {
		t.Errorf("got %+v", rows)
	}
	for range MaxMeasurements {
		begin(t, l, wire.MeasureBytes, wire.ByUser)
	}
	if _, err := l.Begin(m.query); err == nil {
		t.Error("the measurements are not limited")
	}
}
