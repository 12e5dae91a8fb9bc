package iceberg

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// neededFiles reads all snapshots.
func neededFiles(t *testing.T, table *Table) []string {
	needed := map[string]bool{}
	for _, s := range table.Snapshots {
		needed[s.ManifestList] = true
		list := must(table.manifests(t.Context(), s))
		for i, files := range must(table.filesOf(t.Context(), list)) {
			for _, path := range append(pathsOf(files), list[i].path()) {
				needed[path] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(needed))
}

func storedFiles(table *Table) []string {
	return slices.Concat(must(filepath.Glob(table.Location+"/data/*")), must(filepath.Glob(table.Location+"/metadata/*.avro")))
}

func wantNeededFiles(t *testing.T, table *Table) {
	t.Helper()
	stored := storedFiles(table)
	for _, path := range neededFiles(t, table) {
		if !slices.Contains(stored, path) {
			t.Fatalf("%s was deleted", path)
		}
	}
}

// TestRandomHistory adds files, removes them, and adds some of those again.
func TestRandomHistory(t *testing.T) {
	ctx, random, c := t.Context(), rand.New(rand.NewPCG(1, 2)), inDirectory(t, t.TempDir())
	table, sequences := c.create(), map[string]int64{}
	var live, removed []File
	for step := range 150 {
		change := Change{Operation: "overwrite", Added: c.file(table), Now: start}
		change.Added[0].Content = Content(random.IntN(2))
		if random.IntN(2) == 0 {
			change.Added = append(change.Added, removed...)
		}
		removed = nil
		for len(live) > 0 && random.IntN(3) == 0 {
			i := len(live) - 1 - random.IntN(min(len(live), 1<<random.IntN(8)))
			removed = append(removed, live[i])
			live = slices.Delete(live, i, i+1)
		}
		change.Removed = removed
		table = must(must(table.Commit(ctx, change)).Expire(ctx, Retention{Least: 5}, table.Updated.Add(time.Hour)))
		live = append(live, change.Added...)
		for _, f := range change.Added {
			sequences[f.Path] = int64(step + 1)
		}
		if step%17 == 0 {
			table = inDirectory(t, c.Directory()).load()
		}
		files := must(table.Files(ctx))
		isRenumbered := func(f File) bool { return f.Sequence != sequences[f.Path] }
		if !slices.Equal(pathsOf(files), pathsOf(live)) || slices.ContainsFunc(files, isRenumbered) {
			t.Fatalf("step %d: got %v, want %v", step, files, live)
		}
		if summary := table.Current.Summary; summary["total-files-size"] != fmt.Sprint(len(live)) {
			t.Fatalf("step %d: %v", step, summary)
		}
		wantNeededFiles(t, table)
	}
	table = must(c.appendFiles(table, 1).Expire(ctx, Retention{}, later))
	if stored, needed := storedFiles(table), neededFiles(t, table); len(table.Snapshots) != 1 || !slices.Equal(stored, needed) {
		t.Errorf("%d files are stored, but %d are needed by %d snapshots", len(stored), len(needed), len(table.Snapshots))
	}
	wantError(t, errorOf(table.Commit(ctx, Change{Removed: c.file(table)})), "which is not in table")
}

func TestExpiryKeepsWhatItMust(t *testing.T) {
	const ref, property = `"refs":{`, `"properties":{`
	for _, test := range []struct {
		retention     Retention
		after, insert string
		want          string // sequence numbers; 6 is a minute old
	}{
		{retention: Retention{Least: 2}, want: "56"},
		{retention: Retention{MaxAge: 3 * time.Minute, Most: 9}, want: "456"},
		{retention: Retention{MaxAge: time.Hour, Most: 2}, want: "56"},
		{retention: Retention{MaxAge: time.Hour, MinAge: 4 * time.Minute, Most: 2}, want: "3456"},
		{after: ref, insert: `"a":{"type":"tag","snapshot-id":2},`, want: "26"},
		{after: ref, insert: `"a":{"type":"branch","snapshot-id":2},`, want: "126"},
		{after: property, insert: `"gc.enabled":"false",`, want: "123456"},
		{after: property, insert: `"history.expire.max-snapshot-age-ms":"120000",`, want: "56"},
		{after: property, insert: `"history.expire.min-snapshots-to-keep":"3",`, want: "456"},
	} {
		c := inDirectory(t, t.TempDir())
		table, imported := c.create(), c.Directory()+"/imported"
		check(os.WriteFile(imported, nil, 0o600))
		change := Change{Snapshot: 1, Added: []File{{Path: imported}}, Now: start}
		for range 6 {
			table = must(table.Commit(t.Context(), change))
			change = Change{Snapshot: change.Snapshot + 1, Added: c.file(table), Removed: change.Added, Now: change.Now.Add(time.Minute)}
		}
		edit(table, test.after, test.after+test.insert)
		table = must(c.load().Expire(t.Context(), test.retention, change.Now))
		got := ""
		for _, s := range c.load().Snapshots {
			got += fmt.Sprint(s.Sequence)
		}
		if got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
		for _, path := range append(neededFiles(t, table), imported) {
			must(os.Stat(path))
		}
	}
}

func TestUnconfirmedExpiryDeletesNothing(t *testing.T) {
	c := inDirectory(t, t.TempDir())
	stale := c.appendFiles(c.create(), 3)
	table := c.appendFiles(stale, 1)
	wantError(t, errorOf(stale.Expire(t.Context(), Retention{}, later)), ErrConflict.Error())
	wantNeededFiles(t, table)
}

func TestGrowthOfACommit(t *testing.T) {
	c := inDirectory(t, t.TempDir())
	var bytes, calls atomic.Int64
	c.hook = func(call Call, do func() error) error {
		bytes.Add(call.Bytes)
		calls.Add(1)
		return do()
	}
	table := c.create()
	run := func(commits int) (int64, int64) {
		for range commits {
			table = c.appendFiles(table, 1)
			table = must(table.Expire(t.Context(), Retention{Least: 60}, table.Updated))
		}
		return bytes.Swap(0), calls.Swap(0)
	}
	run(64)
	youngBytes, youngCalls := run(64)
	run(448)
	if oldBytes, oldCalls := run(64); oldBytes > youngBytes*11/10 || oldCalls > youngCalls*11/10 {
		t.Errorf("commits grew from %d to %d bytes, and from %d to %d calls", youngBytes, oldBytes, youngCalls, oldCalls)
	}
}

func BenchmarkCommitWith500Snapshots(b *testing.B) {
	c := inDirectory(b, b.TempDir())
	table := c.appendFiles(c.create(), 500)
	for b.Loop() {
		table = c.appendFiles(table, 1)
		table = must(table.Expire(b.Context(), Retention{Least: 500}, table.Updated))
	}
}
