package groups_test

import (
	"bytes"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/groups"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// memory is a store that counts what is written to it.
type memory struct {
	entries          map[string][]byte
	sorted           []string // nil after a new key
	written, largest int
}

func (m *memory) Get(key []byte) ([]byte, bool) {
	v, exists := m.entries[string(key)]
	return v, exists
}

func (m *memory) Put(key, v []byte) {
	m.entries[string(key)], m.sorted = bytes.Clone(v), nil
	m.written, m.largest = m.written+len(key)+len(v), max(m.largest, len(key)+len(v))
}

func (m *memory) Delete(key []byte) {
	delete(m.entries, string(key))
	m.written += len(key)
}

func (m *memory) Range(from, to []byte) iter.Seq2[[]byte, []byte] {
	if m.sorted == nil {
		m.sorted = slices.Sorted(maps.Keys(m.entries))
	}
	first, _ := slices.BinarySearch(m.sorted, string(from))
	keys := m.sorted[first:]
	return func(yield func([]byte, []byte) bool) {
		for _, key := range keys {
			if v, exists := m.entries[key]; key > string(to) || exists && !yield([]byte(key), v) {
				return
			}
		}
	}
}

type unlimited struct{}

func (unlimited) Hold(int64, int) bool { return false }
func (unlimited) Release()             {}

// job is one sender and one table, for a query on the columns k, v and t.
type job struct {
	*testing.T
	plan   *continuous.Plan
	limits blocks.Limits
	store  *memory
	sender *groups.Sender
	table  *groups.Table
	time   int64
	sent   int
	// These are for windows without a WATERMARK.
	now, keptFor, expired int64

	results map[string]string // by window and group
}

func newJob(t *testing.T, zone, from, emit string, limits blocks.Limits) *job {
	return newJobWith(t, fmt.Sprintf("SET 'table.local-time-zone' = '%s'; CREATE TEMPORARY TABLE t (WATERMARK FOR t AS t - INTERVAL '3' HOUR);",
		zone), from, emit, limits)
}

func newJobWith(t *testing.T, declarations, from, emit string, limits blocks.Limits) *job {
	bounds := ", window_start, window_end"
	if from == "t" {
		bounds = ""
	}
	p, err := continuous.Load(t.Context(), map[string]string{continuous.VersionOption: planversion.Newest.Stored(),
		wire.QueryTablesOption: "CREATE TEMPORARY TABLE t (k BIGINT, v BIGINT, t TIMESTAMP_LTZ) WITH ('read' = 'stream');",
		wire.QueryOption: fmt.Sprintf("%s CREATE TABLE o AS SELECT COUNT(*) AS n, SUM(v) AS s, COUNT(DISTINCT v) AS d FROM %s GROUP BY k%s %s",
			declarations, from, bounds, emit)})
	if err != nil {
		t.Fatal(err)
	}
	j := &job{T: t, plan: p, limits: limits, store: &memory{entries: map[string][]byte{}}, time: -1, results: map[string]string{}}
	j.restart()
	return j
}

func (j *job) must(err error) {
	j.Helper()
	if err != nil {
		j.Fatal(err)
	}
}

// restart keeps only the store.
func (j *job) restart() {
	g := j.plan.Groups[0]
	var err error
	j.table, err = groups.NewTable(g, groups.TableConfig{Limits: j.limits, Store: j.store, Output: j,
		Retention: func() (int64, int64) { return j.now, j.keptFor }})
	j.must(err)
	j.table.Buffer, j.table.Observe = unlimited{}, func(ms int64) { j.must(j.table.Advance(ms - g.Lateness.Milliseconds())) }
	j.sender = groups.NewSender(g, blocks.Route{Limits: j.limits, Partitions: 1,
		Progress: func() blocks.Progress { return blocks.Progress{Time: j.time} },
		Send: func(_ int, block []byte, _ int64) error {
			j.sent += len(block)
			return j.table.Receive(bytes.Clone(block))
		}}, false)
	j.sender.Buffer = unlimited{}
}

func (j *job) add(k, v, ms int64) {
	env := &expr.Env{Row: make([]value.Value, j.plan.Slots)}
	for _, u := range j.plan.Sources[0].Uses {
		columns := map[string]value.Value{"k": value.NewBigint(k), "v": value.NewBigint(v), "t": value.NewTime(value.TimestampLTZ, time.UnixMilli(ms))}
		env.Row[u.Slot] = columns[u.Path[0]]
	}
	j.time = max(j.time, ms)
	j.must(j.sender.Add(env, ms, &blocks.Place{}))
}

func (j *job) commit() {
	j.must(j.sender.Flush())
	j.must(j.table.Flush())
}

// finish lets all windows close.
func (j *job) finish() {
	j.time += (100 * time.Hour).Milliseconds()
	j.commit()
	j.must(j.table.Work(func() bool { return false }))
}

func (j *job) Emit(r *groups.Result) bool {
	g, row := j.plan.Groups[0], make([]value.Value, j.plan.Slots)
	j.must(g.SetRow(row, r.Key, r.Bounds, r.States))
	outputs, err := expr.EvalAll(nil, j.plan.Outputs, &expr.Env{Row: row})
	j.must(err)
	name := fmt.Sprint(r.Bounds, row[g.BySlots[0]].Int())
	if _, isRepeated := j.results[name]; isRepeated && g.Closes && !g.Corrects {
		j.Errorf("%s has two final results", name)
	}
	j.results[name] = fmt.Sprint(outputs[0].Int(), outputs[1].Int(), outputs[2].Int())
	return true
}

func (j *job) Late(l *blocks.Late) {
	if j.expired += l.Rows; !l.HasExpired {
		j.Errorf("late rows: %+v", l)
	}
}

func (j *job) Fail(err error) { j.Error(err) }

var windows = []string{
	"TUMBLE(TABLE t, DESCRIPTOR(t), INTERVAL '1' HOUR)",
	"TUMBLE(TABLE t, DESCRIPTOR(t), INTERVAL '1' DAY)",
	"HOP(TABLE t, DESCRIPTOR(t), INTERVAL '20' MINUTE, INTERVAL '2' HOUR)",
	"HOP(TABLE t, DESCRIPTOR(t), INTERVAL '6' HOUR, INTERVAL '1' DAY)",
	"CUMULATE(TABLE t, DESCRIPTOR(t), INTERVAL '1' HOUR, INTERVAL '1' DAY)",
	"CUMULATE(TABLE t, DESCRIPTOR(t), INTERVAL '6' HOUR, INTERVAL '1' DAY)",
}

// The model puts each row into each of its windows. The table is restarted at random commits, also in the middle of a window's results.
func TestResultsAreThoseOfEachWindowAlone(t *testing.T) {
	for seed := range uint64(120) {
		random := rand.New(rand.NewPCG(seed, 0))
		zone := []string{"UTC", "Europe/Berlin", "Australia/Lord_Howe", "Asia/Kolkata"}[random.IntN(4)]
		from, emit := windows[random.IntN(len(windows))], []string{"", "", "EMIT CHANGES"}[random.IntN(3)]
		j := newJob(t, zone, from, emit, []blocks.Limits{{Entries: 2, BlockBytes: 1}, blocks.UsualLimits}[random.IntN(2)])
		now := []time.Time{time.Date(2025, 10, 25, 0, 0, 0, 0, time.UTC), time.Date(2025, 10, 3, 20, 0, 0, 0, time.UTC)}[random.IntN(2)]
		model := map[string][]int64{}
		for range 300 {
			now = now.Add(time.Duration(random.IntN(1200)) * time.Second)
			k, v, ms := random.Int64N(5), random.Int64N(9), now.Add(-time.Duration(random.IntN(180))*time.Minute).UnixMilli()
			for _, bounds := range j.plan.Window.Append(nil, ms) {
				model[fmt.Sprint(bounds, k)] = append(model[fmt.Sprint(bounds, k)], v)
			}
			if j.add(k, v, ms); random.IntN(10) == 0 {
				if j.commit(); random.IntN(2) == 0 {
					j.restart()
				}
			}
		}
		j.finish()
		for name, values := range model {
			if want := resultOf(values); j.results[name] != want {
				t.Fatalf("seed %d, %s in %s %s: %s is %q, want %s", seed, from, zone, emit, name, j.results[name], want)
			}
		}
		if len(j.results) != len(model) || len(j.store.entries) > 1 {
			t.Fatalf("seed %d: %d results for %d groups, and %d entries are left", seed, len(j.results), len(model), len(j.store.entries))
		}
	}
}

func resultOf(values []int64) string {
	var sum int64
	for _, v := range values {
		sum += v
	}
	return fmt.Sprint(len(values), sum, len(slices.Compact(slices.Sorted(slices.Values(values)))))
}

func TestGrowthOfDistinctCounts(t *testing.T) {
	day := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	for _, c := range []struct{ from, emit string }{{"t", ""}, {windows[1], ""}, {windows[1], "EMIT CHANGES"}, {windows[3], ""}} {
		cost := func(rows int) (bytesPerRow float64, largest int) {
			j := newJob(t, "UTC", c.from, c.emit, blocks.UsualLimits)
			for i := range rows {
				if j.add(1, 1<<40+int64(i), day); i%20 == 0 {
					j.commit()
				}
			}
			j.finish()
			bounds := plan.Bounds{}
			if w := j.plan.Window; w != nil {
				bounds = w.Append(nil, day)[0]
			}
			if got, want := j.results[fmt.Sprint(bounds, 1)], fmt.Sprint(" ", rows); !bytes.HasSuffix([]byte(got), []byte(want)) {
				t.Errorf("%v: got %q for %d values", c, got, rows)
			}
			return float64(j.store.written+j.sent) / float64(rows), j.store.largest
		}
		few, _ := cost(2000)
		many, largest := cost(20_000)
		if t.Logf("%v: %.0f and %.0f bytes for each row", c, few, many); many > 1.1*few || largest > 100 {
			t.Errorf("%v: a row costs %.0f bytes among 2,000 and %.0f among 20,000, and the largest entry has %d", c, few, many, largest)
		}
	}
}

func TestRowsOfOneGroupCostOneWriteForEachCommit(t *testing.T) {
	j := newJob(t, "UTC", "t", "", blocks.UsualLimits)
	for range 10_000 {
		j.add(1, 7, 0)
	}
	if j.commit(); j.sent+j.store.written > 200 || j.results["{0 0} 1"] != "10000 70000 1" {
		t.Errorf("%d bytes were sent and %d written, for %v", j.sent, j.store.written, j.results)
	}
}
