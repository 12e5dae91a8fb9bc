package icebergsink

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// edit changes the table's current metadata.
func (l *lake) edit(change func(metadata object)) {
	path := l.load().MetadataLocation
	decoder := json.NewDecoder(bytes.NewReader(must(os.ReadFile(path))))
	decoder.UseNumber()
	var metadata object
	ok(decoder.Decode(&metadata))
	change(metadata)
	ok(os.WriteFile(path, must(json.Marshal(metadata)), 0o600))
}

func (l *lake) rollBack() {
	parent := l.load().Current.Parent
	l.edit(func(m object) {
		m["current-snapshot-id"] = parent
		m["refs"].(object)["main"].(object)["snapshot-id"] = parent
	})
}

func (l *lake) commitAsOther(change iceberg.Change) {
	change.Now = l.host.Now()
	must(l.load().Commit(l.Context(), change))
}

func (l *lake) editLedger(before, after string) {
	text := strings.Replace(l.load().Properties[ledgerProperty], before, after, 1)
	l.commitAsOther(iceberg.Change{Properties: map[string]string{ledgerProperty: text}})
}

func (l *lake) editColumns(change func(columns []rows.Column, text int) []rows.Column) {
	table := l.load()
	must(table.Evolve(l.Context(), &rows.Schema{Columns: change(slices.Clone(table.Schema.Columns), table.Schema.Index("text"))}, epoch))
}

// printed returns the setting that an error gives for an option.
func printed(err error, option string) string {
	_, rest, _ := strings.Cut(err.Error(), "set "+option+"=")
	value, _, _ := strings.Cut(rest, ";")
	return option + "=" + value
}

var tableEvents = map[string]struct {
	happen func(l *lake)
	reason string
	rows   int // after accepting, or 0 if that is not offered
}{
	"rolled back": {(*lake).rollBack, "rolled back", 4},
	"rolled back and compacted": {func(l *lake) {
		l.rollBack()
		l.commitAsOther(iceberg.Change{Operation: "replace"})
	}, "rolled back", 4},
	"rolled back, compacted and expired": {func(l *lake) {
		l.rollBack()
		l.commitAsOther(iceberg.Change{Operation: "replace"})
		must(l.load().Expire(l.Context(), iceberg.Retention{}, epoch.AddDate(1, 0, 0)))
	}, "has lost rows", 4},
	"replaced under its UUID": {func(l *lake) {
		l.edit(func(m object) { m["current-snapshot-id"], m["refs"] = -1, object{} })
		l.commitAsOther(iceberg.Change{})
	}, "replaced", 2},
	"position removed": {func(l *lake) { l.edit(func(m object) { m["properties"] = object{} }) }, "no position", 10},
	"column renamed": {func(l *lake) {
		l.editColumns(func(c []rows.Column, text int) []rows.Column { c[text].Name = "words"; return c })
	}, `"text" was renamed to "words"`, 6},
	"column dropped": {func(l *lake) {
		l.editColumns(func(c []rows.Column, text int) []rows.Column { return slices.Delete(c, text, text+1) })
	}, `"text" was dropped`, 6},
	"equality deletes": {func(l *lake) {
		f := must(l.load().Files(l.Context()))[0]
		f.Path, f.Content = f.Path+".deletes", iceberg.EqualityDeletes
		l.commitAsOther(iceberg.Change{Operation: "delete", Added: []iceberg.File{f}})
	}, "equality deletes", 0},
	"version 3":        {func(l *lake) { l.edit(func(m object) { m["format-version"] = 3 }) }, "format version 3", 0},
	"another mode":     {func(l *lake) { l.editLedger(`"append"`, `"upsert"`) }, "written in upsert mode", 0},
	"newer position":   {func(l *lake) { l.editLedger(`"version":1`, `"version":2`) }, "newer version of Gregor", 0},
	"damaged position": {func(l *lake) { l.editLedger(`{`, ``) }, "is corrupt", 0},
}

func TestTableEventsStopAndTheirRemediesWork(t *testing.T) {
	for name, event := range tableEvents {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLake(t, upsertOption+"=false")
			k := l.start()
			l.produceSome(4)
			ok(k.drain(2))
			event.happen(l)
			l.produceSome(2)
			wantError(t, k.catchUp(), event.reason)
			err := l.newTask().open()
			wantError(t, err, event.reason)

			if isOffered := strings.Contains(err.Error(), host.AcceptOption.Name); isOffered != (event.rows > 0) {
				t.Fatalf("wrong remedies: %v", err)
			} else if isOffered {
				l.set(printed(err, host.AcceptOption.Name))
				ok(l.start().catchUp())
				if got := l.scan(rows.OffsetColumn); len(got) != event.rows || l.start().state.Doubt != nil {
					t.Fatalf("after accepting, the table has the offsets %v", got)
				}
				l.rollBack()
				wantError(t, l.newTask().open(), "rolled back")
			}
			l.set(printed(err, host.TableOption(topic)))
			ok(l.start().catchUp())
			l.wantEachRecordOnce()
		})
	}
}

func TestRunningSinkDoesNotCreateADroppedTable(t *testing.T) {
	for _, value := range []object{{"text": "old columns"}, {"note": "a new column"}} {
		l := newLake(t)
		k := l.start()
		l.produceSome(1)
		ok(k.catchUp())
		ok(os.RemoveAll(filepath.Join(l.dir, "default")))
		l.produce(nil, value)
		if err := errors.Join(k.put(1), k.commit()); !errors.Is(err, host.ErrTableChanged) || len(must(os.ReadDir(l.dir))) > 0 {
			t.Errorf("%v: got %v and the files %v", value, err, must(os.ReadDir(l.dir)))
		}
	}
}

func TestIdleTableIsChecked(t *testing.T) {
	l := newLake(t)
	k := l.start()
	l.produceSome(2)
	ok(k.drain(1))
	l.rollBack()
	k.table(topic).checked = time.Time{}
	wantError(t, k.Tend(k.ctx), "rolled back")
}

func TestOtherEnginesMayAddColumnsAndExpireTheSinksSnapshots(t *testing.T) {
	l := newLake(t)
	k := l.start()
	l.produceSome(4)
	ok(k.step(2))
	ok(k.put(1))
	l.editColumns(func(c []rows.Column, _ int) []rows.Column {
		return slices.Insert(c, 0, rows.Column{Name: "theirs", Type: rows.Type{Kind: rows.Long}})
	})
	for range 3 {
		l.commitAsOther(iceberg.Change{Operation: "replace"})
	}
	if left := must(l.load().Expire(t.Context(), iceberg.Retention{}, epoch.AddDate(1, 0, 0))).Snapshots; len(left) != 1 {
		t.Fatalf("%d snapshots are left", len(left))
	}
	ok(k.commit())
	ok(k.catchUp())
	l.wantEachRecordOnce()
}

func TestWrongClockKeepsSnapshotsAndTheirOrder(t *testing.T) {
	t.Parallel()
	l := newLake(t)
	k := l.start()
	for _, days := range []time.Duration{0, -10, 30} {
		l.pass(days * 24 * time.Hour)
		l.produceSome(55)
		ok(k.drain(1))
		if !slices.IsSortedFunc(l.load().Snapshots, func(a, b *iceberg.Snapshot) int { return a.Time.Compare(b.Time) }) {
			t.Error("the history goes back in time")
		}
	}
	if n := k.status().Snapshots; n < 100 || n > 110 {
		t.Errorf("%d snapshots are left", n)
	}
	l.wantEachRecordOnce()
}

func structOf(name string, fields ...any) *connect.Struct {
	s := &connect.Struct{Schema: &connect.Schema{Type: connect.TypeStruct, Name: name, Optional: true}}
	for pair := range slices.Chunk(fields, 2) {
		schema := &connect.Schema{Type: connect.TypeString, Optional: true}
		switch v := pair[1].(type) {
		case int32:
			schema.Type = connect.TypeInt32
		case int64:
			schema.Type = connect.TypeInt64
		case *connect.Struct:
			schema = v.Schema
		}
		s.Schema.Fields = append(s.Schema.Fields, connect.Field{Name: pair[0].(string), Schema: schema})
		s.Values = append(s.Values, pair[1])
	}
	return s
}

func TestFieldsAreAddedWidenedDroppedRenamedAndRetyped(t *testing.T) {
	l := newLake(t)
	k := l.start()
	l.produce(nil, structOf("", "n", int32(1), "old", "a"))
	l.produce(nil, structOf("", "n", int64(1<<40), "new", "b"))
	ok(k.drain(1))
	l.produce(nil, structOf("", "n", int32(3)))
	l.produce(nil, structOf("", "n", "four"))
	if rejected, _ := k.put(2).(connect.Rejected); len(rejected) != 1 || rejected[1] == nil {
		t.Fatalf("got %v, want the second record rejected", rejected)
	}
	ok(k.commit())
	l.wantRows(l.scan("n", "old", "new"), "1|a|<null>", "1099511627776|<null>|b", "3|<null>|<null>")
}

func TestTombstonesAndMisfitsAreCountedAcrossRestarts(t *testing.T) {
	l := newLake(t, misfitOption+"="+keepMisfits)
	for _, value := range []any{object{"n": int64(1)}, nil, object{"n": "many"}, nil} {
		l.produce(nil, value)
		ok(l.start().catchUp())
	}
	if s := l.start().status(); s.Rows != 2 || s.Tombstones != 2 || s.Misfits["n"] != 1 || !l.hasWarned(`["n"] do not fit`) {
		t.Errorf("got %+v", s)
	}
	l.wantRows(l.scan(rows.RestColumn), "<null>", `{"n":"many"}`)
}

func TestOneTablesErrorSparesTheOthers(t *testing.T) {
	l := newLake(t)
	k := l.start()
	must(k.Open(k.ctx, "routed"))
	l.produceSome(1)
	err := k.Put(k.ctx, []*connect.Record{{Origin: "routed", Topic: "elsewhere", Value: "x"}, l.log[0]})
	wantError(t, err, "routes the topic routed")
	if some, _ := errors.AsType[*host.TableError](err); !slices.Equal(some.Topics, []string{"routed"}) {
		t.Fatalf("the topics %v have failed", some.Topics)
	}
	ok(k.commit())
	l.wantEachRecordOnce()
	_, err = k.Open(k.ctx, "Orders")
	wantError(t, err, "cannot share the table default.orders")
}

func TestHungDiskIsAWaitThatEnds(t *testing.T) {
	l := newLake(t)
	var waits sync.Map
	l.host.OnWait = func(what string) func() {
		waits.Store(&what, what)
		return func() { waits.Delete(&what) }
	}
	k := l.start()
	k.hook = func(call iceberg.Call, do func() error) error { // any of these calls could hang
		for _, what := range waits.Range {
			if strings.HasPrefix(what.(string), "the disk to ") {
				return do()
			}
		}
		t.Errorf("the call %+v would hang in silence", call)
		return do()
	}
	l.produceSome(2)
	ok(k.drain(1))
	for _, what := range waits.Range {
		t.Errorf("the task still waits for %s", what)
	}
}

func TestUntrustedCertificateIsNamed(t *testing.T) {
	catalog := httptest.NewTLSServer(http.NotFoundHandler())
	defer catalog.Close()
	wantError(t, newLake(t, iceberg.URIOption+"="+catalog.URL).newTask().open(), "certificate")
}

func TestMissingFileStopsTheTable(t *testing.T) {
	l := newLake(t)
	k := l.start()
	l.produceSome(2)
	ok(k.step(1))
	ok(os.Remove(l.load().Current.ManifestList))
	err := k.catchUp()
	wantError(t, err, "a file is missing")
	l.set(printed(err, host.TableOption(topic)))
	ok(l.start().catchUp())
	l.wantEachRecordOnce()
}
