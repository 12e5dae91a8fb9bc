package icebergsink

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

func TestDottedNameIsInANestedNamespaceUnlessItsTableExists(t *testing.T) {
	for _, path := range []string{"lake/raw/orders", "lake/raw.orders"} {
		l := newLake(t, tablesOption+"=lake.raw.orders")
		isOld := strings.Contains(path, ".")
		if isOld {
			definition := iceberg.Definition{Schema: rows.NewMapper(rows.Options{}).Evolve(nil)}
			must(l.start().catalog.Create(t.Context(), iceberg.Name{Namespace: "lake", Table: "raw.orders"}, definition))
		}
		for range 2 {
			l.produceSome(2)
			ok(l.start().drain(1))
		}
		s := l.start().status()
		isNoted := strings.Contains(fmt.Sprint(s.Notes), `"raw.orders" in the namespace lake`)
		if s.Location != filepath.Join(l.dir, path) || s.Rows != 4 || isNoted != isOld {
			t.Errorf("got %+v, want four rows in %s", s, path)
		}
	}
}

// nessie serves one table as Nessie does: with only its newest snapshot, which has no parent.
type nessie struct {
	mu       sync.Mutex
	metadata object
	version  int
}

// moveToNessie serves the lake's table from a catalog.
func (l *lake) moveToNessie() *nessie {
	n := new(nessie)
	decoder := json.NewDecoder(strings.NewReader(string(must(os.ReadFile(l.load().MetadataLocation)))))
	decoder.UseNumber()
	ok(decoder.Decode(&n.metadata))
	n.metadata["properties"].(object)["gc.enabled"] = "false"
	server := httptest.NewServer(n)
	l.Cleanup(server.Close)
	l.set(iceberg.URIOption + "=" + server.URL)
	return n
}

func (n *nessie) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if r.URL.Path == "/v1/config" {
		fmt.Fprint(w, `{"overrides": {"nessie.is-nessie-catalog": "true"}}`)
		return
	}
	var commit struct {
		Updates []struct{ Snapshot, Updates object }
	}
	if r.Method == http.MethodPost {
		decoder := json.NewDecoder(r.Body)
		decoder.UseNumber()
		ok(decoder.Decode(&commit))
		n.version++
	}
	for _, u := range commit.Updates {
		maps.Copy(n.metadata["properties"].(object), u.Updates)
		if s := u.Snapshot; s != nil {
			delete(s, "parent-snapshot-id")
			maps.Copy(n.metadata, object{"snapshots": []any{s}, "current-snapshot-id": s["snapshot-id"],
				"last-sequence-number": s["sequence-number"], "refs": object{"main": object{"type": "branch", "snapshot-id": s["snapshot-id"]}}})
		}
	}
	ok(json.NewEncoder(w).Encode(object{"metadata-location": fmt.Sprint(n.version), "metadata": n.metadata}))
}

func TestNessiesSingleSnapshotIsNoRollback(t *testing.T) {
	l := newLake(t)
	l.produceSome(1)
	ok(l.start().catchUp())
	catalog := l.moveToNessie()
	k := l.start()
	l.produceSome(2)
	ok(k.drain(1))
	for range 2 {
		l.commitAsOther(iceberg.Change{Operation: "delete", Removed: l.filesOf(l.load(), iceberg.Data)[:1]})
	}
	l.produceSome(1)
	if err := k.catchUp(); err != nil || !strings.Contains(fmt.Sprint(k.status().Notes), "Nessie GC") {
		t.Fatalf("got the error %v, and the notes %q", err, k.status().Notes)
	}

	files := l.filesOf(l.load(), iceberg.Data)
	catalog.mu.Lock()
	maps.Copy(catalog.metadata, object{"current-snapshot-id": -1, "refs": object{}, "snapshots": []any{}})
	catalog.mu.Unlock()
	l.commitAsOther(iceberg.Change{Added: files[:1]})
	wantError(t, l.newTask().open(), "replaced")
}

func TestGrowthOfReadsWithCommitsToNessie(t *testing.T) {
	reads := map[bool]*atomic.Int64{false: {}, true: {}}
	for isNessie, count := range reads {
		l := newUpserts(t, maintenanceOption+"=false")
		l.filled()
		if isNessie {
			l.moveToNessie()
		}
		k := l.start()
		k.hook = func(call iceberg.Call, do func() error) error {
			if call.Kind == "read" && strings.HasSuffix(call.Path, ".parquet") {
				count.Add(1)
			}
			return do()
		}
		k.age(25, func() { l.upsertRange(1, 2) })
		l.wantLatestRows()
	}
	if reads[true].Load() > reads[false].Load() {
		t.Errorf("the sink made %d reads with Nessie, and %d without", reads[true].Load(), reads[false].Load())
	}
}
