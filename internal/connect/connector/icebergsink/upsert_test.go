package icebergsink

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

const unsent = string(debezium.DefaultPlaceholder)

func newUpserts(t testing.TB, options ...string) *lake {
	return newLake(t, append(options, upsertOption+"=true")...)
}

func (l *lake) upsert(key int, text, large string) *connect.Record {
	return l.produce(int64(key), object{"text": text, "large": large})
}

// wantLatestRows compares the table with a replay of the topic.
func (l *lake) wantLatestRows() {
	l.Helper()
	latest := map[any][2]any{}
	for _, r := range l.log {
		value, _ := r.Value.(object)
		switch earlier, exists := latest[r.Key]; {
		case value == nil:
			delete(latest, r.Key)
		case value["large"] != unsent:
			latest[r.Key] = [2]any{value["text"], value["large"]}
		case exists:
			latest[r.Key] = [2]any{value["text"], earlier[1]}
		}
	}
	var want []string
	for key, row := range latest {
		want = append(want, fmt.Sprintf("%v|%v|%v", key, row[0], row[1]))
	}
	l.wantRows(l.scan(rows.KeyColumn, "text", "large"), want...)
}

// rewriteAsOther writes the live rows of an unpartitioned table to a new file, in reverse order.
func (l *lake) rewriteAsOther() []iceberg.File {
	table := l.load()
	var all []rows.Row
	l.eachRow(table, table.Schema, func(row rows.Row) { all = append(all, row.Clone()) })
	out := fileSet{ctx: l.Context(), charge: l.pool.Add, layout: layout{table: table, schema: table.Schema, fileSize: defaultFileSize}}
	for _, row := range slices.Backward(all) {
		ok(out.write(iceberg.Partition{}, row))
	}
	ok(out.closeAll())
	return out.closed
}

// compactAsOther leaves the delete files behind, as Spark does.
func (l *lake) compactAsOther() {
	data := slices.DeleteFunc(must(l.load().Files(l.Context())), func(f iceberg.File) bool { return f.Content != iceberg.Data })
	l.commitAsOther(iceberg.Change{Operation: "replace", Added: l.rewriteAsOther(), Removed: data})
}

// beforeNextCommit runs f when the task's next commit is about to reach the catalog.
func (k *task) beforeNextCommit(f func()) { k.beforeCommit.Store(&f) }

func (l *lake) changeRandomly(random *rand.Rand) {
	key, text := random.IntN(40), fmt.Sprint("text ", len(l.log))
	switch n := random.IntN(100); {
	case n < 15:
		l.produce(int64(key), nil)
	case n < 50:
		l.upsert(key, text, unsent)
	case n < 52:
		l.upsert(key, text, "wider").Value.(object)[fmt.Sprint("c", len(l.log))] = true
	default:
		l.upsert(key, text, fmt.Sprint("large ", len(l.log)))
	}
}

// The tasks have two disks, so an index can be lost, current or old. Merges overlap commits, and span several files.
func TestUpsertsEqualTheirModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l, random := newUpserts(t), rand.New(rand.NewPCG(seed, 0))
			isPartitioned := seed%3 == 1
			l.set([]string{"name=lake", partitionByOption + "=bucket(text,2)", writePrefix + fileSizeProperty + "=8000"}[seed%3])
			k, other := l.start(), l.newTask()
			l.upsert(0, "first", "first")
			ok(k.catchUp())
			for range 40 {
				l.pass(time.Minute)
				switch n := random.IntN(12); {
				case n == 0:
					k.stop()
					k, other = other.restart(), k
				case n == 1:
					k.stop()
					ok(os.RemoveAll(k.stateDir))
					k = k.restart()
				case n == 2 && !isPartitioned:
					k.beforeNextCommit(l.compactAsOther)
				}
				if random.IntN(3) > 0 {
					must(k.tend())
				}
				for range 1 + random.IntN(20) {
					l.changeRandomly(random)
				}
				ok(k.catchUp())
				l.wantLatestRows()
				k.wantWarningOnlyOfMissingRows()
			}
			if s := k.status(); int(s.Rows) != len(l.scan("text")) {
				t.Errorf("wrong status %+v", s)
			}
			for _, version := range l.versions() {
				if keys := l.scanVersion(version, rows.KeyColumn); len(slices.Compact(keys)) != len(keys) {
					t.Fatalf("snapshot %d has a key twice", version.Current.Sequence)
				}
			}
		})
	}
}

// wantWarningOnlyOfMissingRows counts the keys whose last update lacks a value, and had no row to take it from.
func (k *task) wantWarningOnlyOfMissingRows() {
	k.lake.Helper()
	exists, missing := map[any]bool{}, map[any]bool{}
	for _, r := range k.lake.log {
		if value, _ := r.Value.(object); value["large"] != unsent {
			exists[r.Key] = value != nil
			delete(missing, r.Key)
		} else if !exists[r.Key] {
			missing[r.Key] = true
		}
	}
	if len(missing) == 0 {
		k.wantNoWarning()
	} else if got := k.status().Warnings; len(got) != 1 || !strings.HasPrefix(got[0], fmt.Sprintf("at least %d rows", len(missing))) {
		k.lake.Fatalf("%d rows are missing, and the warnings are %q", len(missing), got)
	}
}

// versions returns the table as of each snapshot.
func (l *lake) versions() (all []*iceberg.Table) {
	table := l.load()
	for _, s := range table.Snapshots {
		version := *table
		version.Current = s
		all = append(all, &version)
	}
	return all
}

// filled returns a task whose table has ten keys.
func (l *lake) filled() *task {
	for key := range 10 {
		l.upsert(key, "old", fmt.Sprint("large ", key))
	}
	k := l.start()
	ok(k.catchUp())
	return k
}

func (l *lake) produceUpdates() *lake {
	l.filled().stop()
	l.merges = true
	l.upsert(1, "new", unsent)
	l.produce(int64(2), nil)
	l.upsert(3, "new", "larger")
	l.upsert(3, "newer", unsent)
	return l
}

func TestFaultAtEachCallOfUpsertsAndMerges(t *testing.T) {
	t.Parallel()
	atEachCall(t, func(t *testing.T) *lake { return newUpserts(t).produceUpdates() }, (*lake).wantLatestRows)
}

func TestRestartReadsOnlyNewFilesAndARebuildShowsProgress(t *testing.T) {
	l := newUpserts(t)
	k := l.filled()
	first := must(l.load().Files(t.Context()))[0].Path
	for _, isLost := range []bool{false, true} {
		if k = k.restart(); isLost {
			k = l.start()
		}
		var shown atomic.Value
		k.hook = func(call iceberg.Call, do func() error) error {
			if call.Path == first {
				shown.Store(k.status().Progress)
			}
			return do()
		}
		l.upsert(1, "new", "new")
		ok(k.catchUp())
		want := map[bool]any{true: "building the index of keys: 0 of 10 rows"}[isLost]
		if shown.Load() != want || k.status().Progress != "" {
			t.Errorf("the progress was %v, want %v", shown.Load(), want)
		}
	}
}

func TestRowsThatComeBackAreIndexedAgain(t *testing.T) {
	for _, isRollback := range []bool{true, false} {
		l := newUpserts(t)
		k := l.filled()
		l.produce(int64(1), nil)
		ok(k.catchUp())
		if isRollback {
			l.rollBack()
			l.set(printed(k.open(), host.AcceptOption.Name))
			k = k.restart()
		} else {
			isData := func(f iceberg.File) bool { return f.Content == iceberg.Data }
			l.commitAsOther(iceberg.Change{Operation: "overwrite", Removed: slices.DeleteFunc(must(l.load().Files(t.Context())), isData)})
		}
		l.upsert(1, "new", "new")
		ok(k.catchUp())
		l.wantLatestRows()
	}
}

func TestTwoRowsForAKeyStopTheTable(t *testing.T) {
	l := newUpserts(t)
	k := l.filled()
	copies := l.rewriteAsOther()
	l.commitAsOther(iceberg.Change{Added: copies})
	l.upsert(1, "new", "new")
	wantError(t, k.catchUp(), "several rows with the same _key")
	wantError(t, l.start().catchUp(), "several rows with the same _key")
	l.commitAsOther(iceberg.Change{Operation: "delete", Removed: copies})
	ok(k.restart().catchUp())
	l.wantLatestRows()
}

func TestKeyInTwoPartitionsStopsTheTable(t *testing.T) {
	for _, key := range []int{1, 100} { // committed, and not
		l := newUpserts(t)
		k := l.filled()
		l.upsert(100, "old", "old")
		*l.upsert(key, "moved", "moved").Partition = 1
		err := k.catchUp()
		wantError(t, err, "a key is in the partitions 0 and 1")
		l.set(printed(err, host.AcceptOption.Name))
		ok(k.restart().catchUp())
		l.wantLatestRows()
	}
}

func TestKeysMayWidenButNotChangeTheirColumns(t *testing.T) {
	l := newUpserts(t)
	send := func(key *connect.Struct, text string) error {
		l.produce(key, object{"text": text}).KeySchema = key.Schema
		return l.start().catchUp()
	}
	ok(send(structOf("a.Key", "id", int32(1), "shop", "x"), "first"))
	ok(send(structOf("b.Key", "shop", "x", "id", int64(1)), "second"))
	err := send(structOf("b.Key", "id", int64(1)), "third")
	wantError(t, err, `from ("id" number, "shop" text) to ("id" number)`)
	l.wantRows(l.scan("text"), "second")
	l.set(printed(err, host.AcceptOption.Name))
	ok(l.start().catchUp())
	l.wantRows(l.scan("text"), "second", "third")
}

func TestUnsentValuesOfOtherKinds(t *testing.T) {
	for _, perCommit := range []int{1, 10} {
		l, skipped := newUpserts(t, misfitOption+"="+keepMisfits), 0
		l.host.OnSkip = func(string, error) { skipped++ }
		list := func(items ...any) *connect.Struct {
			s := structOf("", "list", items)
			s.Schema.Fields[0].Schema = &connect.Schema{Type: connect.TypeArray, Items: &connect.Schema{Type: connect.TypeString}}
			return s
		}
		l.produce("list", list("a", "b"))
		l.produce("list", list(unsent))
		l.produce("misfit", object{"n": true})
		l.produce("misfit", object{"n": "long"})
		l.produce("misfit", object{"n": unsent, "renamed": unsent})
		l.produce("unknown", object{"n": unsent})
		ok(l.start().drain(perCommit))
		l.wantRows(l.scan(rows.OffsetColumn, "list", rows.RestColumn), "1|a|b|<null>", `4|<null>|{"n":"long"}`)
		if skipped != 1 || !strings.Contains(fmt.Sprint(l.start().status().Warnings), "at least 2 rows") {
			t.Errorf("%d records were skipped, or a warning is missing", skipped)
		}
	}
}

func TestUnsentValueKeepsItsRowsPartition(t *testing.T) {
	l := newUpserts(t, partitionByOption+"=truncate(b,1)")
	l.produce("key", object{"a": "old", "b": "Before", "c": "Zero"})
	l.produce("key", object{"a": "new", "b": unsent, "c": unsent})
	ok(l.start().drain(1))
	l.wantRows(l.scan("a", "b", "c"), "new|Before|Zero")
	files := must(l.load().Files(t.Context()))
	for _, f := range files {
		if f.Partition != files[0].Partition {
			t.Errorf("the row has moved from the partition %q to %q", files[0].Partition.Values, f.Partition.Values)
		}
	}
}

func TestRecordsThatAnUpsertCannotTake(t *testing.T) {
	l := newUpserts(t)
	k := l.filled()
	l.produce(nil, object{"text": "x"})
	l.produce(int64(1), object{"before": nil, "after": nil, "op": "d", "source": object{"connector": "mysql"}})
	l.produce(nil, structOf("orders.Envelope", "op", "t", "after", nil))
	l.produce(int64(1), structOf("Envelope", "op", "d", "before", nil, "after", nil, "source", structOf("", "connector", "mysql")))
	rejected, _ := k.put(4).(connect.Rejected)
	for i, want := range []string{"has no key", "without a schema", "set truncate.enabled=true",
		"connect.meta.data=true"} {
		wantError(t, rejected[i], want)
	}
}

func TestChangesAreCommittedEarlyIfMemoryIsShort(t *testing.T) {
	l := newUpserts(t)
	k := l.filled()
	l.pool.Add(l.pool.Limit())
	defer l.pool.Add(-l.pool.Limit())
	for key := range 5 {
		l.upsert(key, "", strings.Repeat("x", leastMemory/4))
	}
	if ok(k.put(5)); !k.Due(topic) {
		t.Error("the table is not due")
	}
}

func TestUpdateAfterACompactedHoleWarnsUntilItsRowIsWhole(t *testing.T) {
	l := newUpserts(t)
	l.filled()
	l.host.FollowsHole = func(_ string, _ int32, offset int64) bool { return offset == 10 }
	for _, large := range []string{unsent, unsent, "whole", unsent} {
		isDoubtful := *l.upsert(1, "new", large).Offset < 12
		ok(l.start().catchUp())
		if warnings := l.start().status().Warnings; isDoubtful != (len(warnings) > 0) {
			t.Errorf("after %d records, the warnings are %q", len(l.log), warnings)
		}
	}
}

func TestJSONKeysOfChangeEventsMayNotChangeTheirColumns(t *testing.T) {
	l := newUpserts(t)
	l.event(0, 1).Key = []byte(`{"id":"a"}`)
	l.event(0, 1).Key = []byte(`{"id":"\"b\":\\"}`)
	l.produce([]byte(`{"id":"a"}`), nil)
	ok(l.start().catchUp())
	l.event(0, 1).Key = []byte(`{"id":"a","n":1}`)
	wantError(t, l.start().catchUp(), `from {"id"} to {"id", "n"}`)
}
