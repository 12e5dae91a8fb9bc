package streams_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/streamstest"
)

// These tests compare the engine with simple reference models. Each model keeps the whole input and computes the
// results directly from the definition of the operator. The engine must produce the same results, even though it
// computes them incrementally from out-of-order input and discards expired rows.

// modelRecord is a record from either input. Each value is a different power of two, so that a sum shows which values
// it contains.
type modelRecord struct {
	right bool
	key   string
	value int64
	null  bool
	time  int64
}

func (e modelRecord) String() string {
	return fmt.Sprintf("{%v %s=%d/%v@%d}", e.right, e.key, e.value, e.null, e.time)
}

// recordsOf decodes a list of input records from fuzzed bytes, using two bytes per record.
func recordsOf(data []byte) (all []modelRecord) {
	now := int64(0)
	for i := 0; i+1 < len(data) && len(all) < 60; i += 2 {
		a, b := data[i], data[i+1]
		now += int64(b % 8)
		if b%32 == 31 {
			now += 90
		}
		e := modelRecord{right: a&1 == 1, key: "abc"[a>>1%3 : a>>1%3+1], value: 1 << len(all), null: a>>5 == 7, time: now}
		if a>>3&3 == 3 {
			e.time = max(0, now-int64(b>>2))
		}
		all = append(all, e)
	}
	return all
}

// fuzz calls check with the records of each fuzzed input. It adds random inputs to the corpus, so that go test checks
// them without -fuzz, too.
func fuzz(f *testing.F, check func(t *testing.T, all []modelRecord)) {
	for seed := range uint64(50 * rounds) {
		random := rand.New(rand.NewPCG(seed, 1))
		data := make([]byte, 20+random.IntN(100))
		for i := range data {
			data[i] = byte(random.Uint32())
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) { check(t, recordsOf(data)) })
}

var (
	leftInts  = streams.NewTopic("left", serde.String, serde.Int64)
	rightInts = streams.NewTopic("right", serde.String, serde.Int64)
	intsOut   = streams.NewTopic("ints", serde.String, serde.Int64)
	textOut   = streams.NewTopic("text", serde.String, serde.String)
)

func startModelTest(t *testing.T, build func(b *streams.Builder)) *streamstest.Driver {
	t.Helper()
	b := streams.NewBuilder()
	build(b)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return streamstest.NewDriver(t, topology)
}

func send(t *testing.T, d *streamstest.Driver, e modelRecord) {
	t.Helper()
	topic := leftInts
	if e.right {
		topic = rightInts
	}
	in := streamstest.NewInput(d, topic)
	in.SendRecord(streams.Record[string, int64]{Key: e.key, Value: e.value, Timestamp: time.UnixMilli(e.time), NullValue: e.null})
}

func sum(_ string, v, agg int64) int64   { return agg + v }
func minus(_ string, v, agg int64) int64 { return agg - v }
func zero() int64                        { return 0 }

// windowOut writes windows with keys "key@start/end".
func windowOut(t *streams.Table[streams.Windowed[string], int64]) {
	streams.ToStreamWithKey(t, func(w streams.Windowed[string]) string {
		return fmt.Sprintf("%s@%d/%d", w.Key, w.Start.UnixMilli(), w.End.UnixMilli())
	}).To(intsOut)
}

// applyUpdates replays a table's update stream into a map.
func applyUpdates(table map[string]int64, updates []streams.Record[string, int64]) {
	for _, r := range updates {
		if r.NullValue {
			delete(table, r.Key)
		} else {
			table[r.Key] = r.Value
		}
	}
}

func sameRows(t *testing.T, all []modelRecord, got, want map[string]int64) {
	t.Helper()
	if !maps.Equal(got, want) {
		t.Fatalf("after %v\n got %v\nwant %v", all, got, want)
	}
}

// leftOnly drops the records with null values and assigns the rest to the left input.
func leftOnly(all []modelRecord) (lefts []modelRecord) {
	for _, e := range all {
		if !e.null {
			e.right = false
			lefts = append(lefts, e)
		}
	}
	return lefts
}

// Each window contains the records that arrived before the end of its grace period. With EmitOnWindowClose or Suppress,
// each closed window has exactly one result.
func FuzzModelTimeWindows(f *testing.F) {
	fuzz(f, func(t *testing.T, all []modelRecord) {
		all = leftOnly(all)
		for _, w := range []streams.TimeWindows{streams.Tumbling(ms(10)).WithGrace(0), streams.Tumbling(ms(16)).WithGrace(ms(7)),
			streams.Hopping(ms(20), ms(5)).WithGrace(ms(9))} {
			want, closed, now := map[string]int64{}, map[string]int64{}, int64(0)
			for _, e := range all {
				now = max(now, e.time)
				for s, end := range w.WindowsFor(time.UnixMilli(e.time)) {
					if end.UnixMilli() > now-w.GracePeriod().Milliseconds() {
						want[fmt.Sprintf("%s@%d/%d", e.key, s.UnixMilli(), end.UnixMilli())] += e.value
					}
				}
			}
			for k, v := range want {
				var end int64
				fmt.Sscanf(k[strings.Index(k, "/"):], "/%d", &end)
				if end <= now-w.GracePeriod().Milliseconds() {
					closed[k] = v
				}
			}
			d := startModelTest(t, func(b *streams.Builder) {
				windowOut(streams.AggregateByWindow(streams.StreamFrom(b, leftInts).GroupByKey().WindowedBy(w), zero, sum, streams.NewWindowStore("", serde.String, serde.Int64)))
			})
			final := startModelTest(t, func(b *streams.Builder) {
				g := streams.StreamFrom(b, leftInts).GroupByKey().WindowedBy(w).EmitOnWindowClose()
				windowOut(streams.AggregateByWindow(g, zero, sum, streams.NewWindowStore("", serde.String, serde.Int64)))
			})
			suppressed := startModelTest(t, func(b *streams.Builder) {
				table := streams.AggregateByWindow(streams.StreamFrom(b, leftInts).GroupByKey().WindowedBy(w), zero, sum, streams.NewWindowStore("", serde.String, serde.Int64))
				windowOut(table.Suppress(streams.UntilWindowCloses(streams.BufferConfig{})))
			})
			for _, e := range all {
				send(t, d, e)
				send(t, final, e)
				send(t, suppressed, e)
			}
			got := map[string]int64{}
			applyUpdates(got, streamstest.NewOutput(d, intsOut).Read())
			sameRows(t, all, got, want)
			for _, d := range []*streamstest.Driver{final, suppressed} {
				got, results := map[string]int64{}, streamstest.NewOutput(d, intsOut).Read()
				applyUpdates(got, results)
				sameRows(t, all, got, closed)
				if len(results) != len(closed) {
					t.Fatalf("after %v: %d results for %d windows", all, len(results), len(closed))
				}
			}
		}
	})
}

// Records with the same key belong to the same session if the time between consecutive records never exceeds the
// inactivity gap.
func FuzzModelSessions(f *testing.F) {
	fuzz(f, func(t *testing.T, all []modelRecord) {
		all = leftOnly(all)
		const gap = 6
		d := startModelTest(t, func(b *streams.Builder) {
			g := streams.StreamFrom(b, leftInts).GroupByKey().WindowedBySession(streams.Sessions(ms(gap)).WithGrace(time.Hour))
			windowOut(streams.AggregateBySession(g, zero, sum, func(_ string, a, b int64) int64 { return a + b }, streams.NewSessionStore("", serde.String, serde.Int64)))
		})
		got := map[string]int64{}
		for i, e := range all {
			send(t, d, e)
			applyUpdates(got, streamstest.NewOutput(d, intsOut).Read())
			sameRows(t, all[:i+1], got, sessionsOf(all[:i+1], gap))
		}
	})
}

func sessionsOf(all []modelRecord, gap int64) map[string]int64 {
	sorted := slices.Clone(all)
	sort.SliceStable(sorted, func(i, j int) bool {
		return sorted[i].key < sorted[j].key || sorted[i].key == sorted[j].key && sorted[i].time < sorted[j].time
	})
	want := map[string]int64{}
	for i := 0; i < len(sorted); {
		first, sum, j := sorted[i], int64(0), i
		for ; j < len(sorted) && sorted[j].key == first.key && (j == i || sorted[j].time-sorted[j-1].time <= gap); j++ {
			sum += sorted[j].value
		}
		want[fmt.Sprintf("%s@%d/%d", first.key, first.time, sorted[j-1].time)] = sum
		i = j
	}
	return want
}

// For each record, one sliding window ends at the record, and another one starts right after it. The second window
// exists only if it contains records. No window starts before time 0, so the earliest records share the window that
// starts at 0. Each window contains all records within its bounds.
func FuzzModelSlidingWindows(f *testing.F) {
	fuzz(f, func(t *testing.T, all []modelRecord) {
		all = leftOnly(all)
		const size = 12
		d := startModelTest(t, func(b *streams.Builder) {
			g := streams.StreamFrom(b, leftInts).GroupByKey().WindowedBySliding(streams.Sliding(ms(size)).WithGrace(time.Hour))
			windowOut(streams.AggregateByWindow(g, zero, sum, streams.NewWindowStore("", serde.String, serde.Int64)))
		})
		got := map[string]int64{}
		for i, e := range all {
			send(t, d, e)
			applyUpdates(got, streamstest.NewOutput(d, intsOut).Read())
			sameRows(t, all[:i+1], got, slidingOf(all[:i+1], size))
		}
	})
}

func slidingOf(all []modelRecord, size int64) map[string]int64 {
	want := map[string]int64{}
	for _, e := range all {
		for _, start := range []int64{max(0, e.time-size), e.time + 1} {
			sum := int64(0)
			for _, o := range all {
				if o.key == e.key && start <= o.time && o.time <= start+size {
					sum += o.value
				}
			}
			if sum > 0 {
				want[fmt.Sprintf("%s@%d/%d", e.key, start, start+size)] = sum
			}
		}
	}
	return want
}

// Each pair of records within the window is joined once, and the result has the later of the two timestamps. A record
// that never finds a match is emitted unmatched by a left or outer join.
func FuzzModelStreamJoins(f *testing.F) {
	fuzz(f, func(t *testing.T, all []modelRecord) {
		const before, after = 9, 14
		w := streams.JoinWindow{Before: ms(before), After: ms(after), Grace: time.Hour}
		pair := func(l, r int64) string { return fmt.Sprintf("%d+%d", l, r) }
		for kind := range 3 {
			d := startModelTest(t, func(b *streams.Builder) {
				l, r := streams.StreamFrom(b, leftInts), streams.StreamFrom(b, rightInts)
				switch kind {
				case 0:
					streams.JoinStreams(l, r, w, func(_ string, a, b int64) string { return pair(a, b) }).To(textOut)
				case 1:
					streams.LeftJoinStreams(l, r, w, func(_ string, a int64, b *int64) string { return pair(a, orZero(b)) }).To(textOut)
				case 2:
					streams.OuterJoinStreams(l, r, w, func(_ string, a, b *int64) string { return pair(orZero(a), orZero(b)) }).To(textOut)
				}
			})
			for _, e := range all {
				send(t, d, e)
			}
			for i := range int64(3) { // advance stream time until all windows have closed
				send(t, d, modelRecord{key: "z", value: 0, time: 10_000_000 * (i + 1)})
			}
			var got []string
			for _, r := range streamstest.NewOutput(d, textOut).Read() {
				if r.Key != "z" {
					got = append(got, fmt.Sprintf("%s=%s@%d", r.Key, r.Value, r.Timestamp.UnixMilli()))
				}
			}
			want := pairsOf(all, before, after, kind)
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				t.Fatalf("kind %d after %v\n got %v\nwant %v", kind, all, got, want)
			}
		}
	})
}

func orZero(v *int64) int64 {
	if v == nil {
		return 0
	}
	return *v
}

func pairsOf(all []modelRecord, before, after int64, kind int) (want []string) {
	for _, e := range all {
		if e.null {
			continue
		}
		early, late := before, after
		if e.right {
			early, late = after, before
		}
		partners := 0
		for _, o := range all {
			if o.null || o.right == e.right || o.key != e.key || o.time < e.time-early || o.time > e.time+late {
				continue
			}
			partners++
			if !e.right {
				want = append(want, fmt.Sprintf("%s=%d+%d@%d", e.key, e.value, o.value, max(e.time, o.time)))
			}
		}
		wanted := kind == 2 || kind == 1 && !e.right
		if wanted && partners == 0 {
			unmatched := fmt.Sprintf("%s=%d+0@%d", e.key, e.value, e.time)
			if e.right {
				unmatched = fmt.Sprintf("%s=0+%d@%d", e.key, e.value, e.time)
			}
			want = append(want, unmatched)
		}
	}
	return want
}

// tablesOf returns the rows of both tables after the given records.
func tablesOf(all []modelRecord) (l, r map[string]int64) {
	l, r = map[string]int64{}, map[string]int64{}
	for _, e := range all {
		side := l
		if e.right {
			side = r
		}
		if e.null {
			delete(side, e.key)
		} else {
			side[e.key] = e.value
		}
	}
	return l, r
}

// After each record, the joined table is the join of the current tables.
func FuzzModelTableJoins(f *testing.F) {
	add := func(_ string, a, b int64) int64 { return a + b }
	fuzz(f, func(t *testing.T, all []modelRecord) {
		for kind := range 6 {
			kept := []streams.Option{}
			if kind >= 3 {
				kept = append(kept, streams.NewKVStore("kept", serde.String, serde.Int64))
			}
			d := startModelTest(t, func(b *streams.Builder) {
				l, r := streams.TableFrom(b, leftInts), streams.TableFrom(b, rightInts)
				var joined *streams.Table[string, int64]
				switch kind % 3 {
				case 0:
					joined = streams.JoinTables(l, r, add, kept...)
				case 1:
					joined = streams.LeftJoinTables(l, r, func(_ string, a int64, b *int64) int64 { return a + orZero(b) }, kept...)
				case 2:
					joined = streams.OuterJoinTables(l, r, func(_ string, a, b *int64) int64 { return orZero(a) + orZero(b) }, kept...)
				}
				joined.ToStream().To(intsOut)
			})
			got := map[string]int64{}
			for i, e := range all {
				send(t, d, e)
				applyUpdates(got, streamstest.NewOutput(d, intsOut).Read())
				want := map[string]int64{}
				l, r := tablesOf(all[:i+1])
				for _, k := range []string{"a", "b", "c"} {
					_, inL := l[k]
					_, inR := r[k]
					if inL && inR || inL && kind%3 > 0 || inR && kind%3 == 2 {
						want[k] = l[k] + r[k]
					}
				}
				sameRows(t, all[:i+1], got, want)
			}
		}
	})
}

// After each record, each left row is joined with the current right row that it refers to.
func FuzzModelForeignKeyJoins(f *testing.F) {
	// named returns the key of the right row that a left row with the value v refers to. Some left rows refer to none.
	named := func(v int64) (string, bool) {
		n := 0
		for ; v > 1; v >>= 1 {
			n++
		}
		return "abc"[n%3 : n%3+1], n%5 != 4
	}
	fuzz(f, func(t *testing.T, all []modelRecord) {
		for _, optional := range []bool{false, true} {
			d := startModelTest(t, func(b *streams.Builder) {
				l, r := streams.TableFrom(b, leftInts), streams.TableFrom(b, rightInts)
				foreign := func(_ string, v int64) (string, bool) { return named(v) }
				if optional {
					streams.LeftJoinTablesOnForeignKey(l, r, foreign, func(_ string, a int64, b *int64) int64 { return a + orZero(b) }).ToStream().To(intsOut)
				} else {
					streams.JoinTablesOnForeignKey(l, r, foreign, func(_ string, a, b int64) int64 { return a + b }).ToStream().To(intsOut)
				}
			})
			got := map[string]int64{}
			for i, e := range all {
				send(t, d, e)
				applyUpdates(got, streamstest.NewOutput(d, intsOut).Read())
				want := map[string]int64{}
				l, r := tablesOf(all[:i+1])
				for k, v := range l {
					fk, ok := named(v)
					_, found := r[fk]
					switch {
					case ok && found:
						want[k] = v + r[fk]
					case optional:
						want[k] = v
					}
				}
				sameRows(t, all[:i+1], got, want)
			}
		}
	})
}

// After each record, the aggregate of each group equals the one computed from the current rows, even if the table was
// filtered and mapped before it was grouped.
func FuzzModelGroupedTables(f *testing.F) {
	fuzz(f, func(t *testing.T, all []modelRecord) {
		d := startModelTest(t, func(b *streams.Builder) {
			selected := func(_ string, v int64) bool { return v%3 != 0 }
			rows := streams.MapTableValues(streams.TableFrom(b, leftInts).Filter(selected), func(_ string, v int64) int64 { return v * 2 })
			g := streams.GroupTableBy(rows, func(k string, v int64) (string, int64) { return fmt.Sprint(v % 5), v }).WithSerdes(serde.String, serde.Int64)
			streams.AggregateTable(g, zero, sum, minus, streams.NewKVStore("", serde.String, serde.Int64)).ToStream().To(intsOut)
		})
		got := map[string]int64{}
		for i, e := range all {
			e.right = false
			send(t, d, e)
			all[i] = e
			applyUpdates(got, streamstest.NewOutput(d, intsOut).Read())
			want := map[string]int64{}
			rows, _ := tablesOf(all[:i+1])
			for _, v := range rows {
				if v%3 != 0 {
					want[fmt.Sprint(v*2%5)] += v * 2
				}
			}
			maps.DeleteFunc(got, func(_ string, v int64) bool { return v == 0 }) // an empty group has a row with the value 0
			sameRows(t, all[:i+1], got, want)
		}
	})
}

// A stream record is joined with the current table row. If the table is versioned, the record is joined with the row
// that was valid at the record's timestamp.
func FuzzModelStreamTableJoins(f *testing.F) {
	fuzz(f, func(t *testing.T, all []modelRecord) {
		for _, versioned := range []bool{false, true} {
			d := startModelTest(t, func(b *streams.Builder) {
				rows := streams.NewKVStore("rows", serde.String, serde.Int64)
				if versioned {
					rows = rows.WithHistory(time.Hour)
				}
				table := streams.TableFrom(b, rightInts, rows)
				streams.LeftJoinStreamTable(streams.StreamFrom(b, leftInts), table, func(_ string, v int64, row *int64) int64 { return v + orZero(row) }).To(intsOut)
			})
			for i, e := range all {
				send(t, d, e)
				got := streamstest.NewOutput(d, intsOut).Read()
				if e.right || e.null {
					continue
				}
				row := int64(0)
				for _, o := range history(all[:i], e, versioned) {
					if row = o.value; o.null {
						row = 0
					}
				}
				if len(got) != 1 || got[0].Value != e.value+row {
					t.Fatalf("versioned %v after %v\n got %v\nwant %d", versioned, all[:i+1], got, e.value+row)
				}
			}
		}
	})
}

// history returns the updates to e's row in arrival order. For a versioned table, it returns only the updates up to e's
// timestamp, in timestamp order.
func history(all []modelRecord, e modelRecord, versioned bool) (rows []modelRecord) {
	for _, o := range all {
		if o.right && o.key == e.key && (!versioned || o.time <= e.time) {
			rows = append(rows, o)
		}
	}
	if versioned {
		sort.SliceStable(rows, func(i, j int) bool { return rows[i].time < rows[j].time })
	}
	return rows
}
