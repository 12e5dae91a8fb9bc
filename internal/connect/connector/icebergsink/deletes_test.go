package icebergsink

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

func (l *lake) filesOf(table *iceberg.Table, content iceberg.Content) []iceberg.File {
	return slices.DeleteFunc(must(table.Files(l.Context())), func(f iceberg.File) bool { return f.Content != content })
}

// namedBy returns the data files that a delete file names.
func (l *lake) namedBy(table *iceberg.Table, deletes iceberg.File) []string {
	paths := map[string]bool{}
	l.readRows(table, deletes, deleteSchema, func(row rows.Row) { paths[rowText(row[:1])] = true })
	return slices.Collect(maps.Keys(paths))
}

// wantPlainDeletes checks what ClickHouse assumes: each delete file names one data file, and the summary gives the number of rows.
func (l *lake) wantPlainDeletes(table *iceberg.Table) {
	l.Helper()
	for _, f := range l.filesOf(table, iceberg.PositionDeletes) {
		if named := l.namedBy(table, f); len(named) != 1 {
			l.Errorf("snapshot %d has a delete file for %d data files", table.Current.Sequence, len(named))
		}
	}
	counted := total(table, "records") - total(table, "position-deletes")
	if scanned := len(l.scanVersion(table, rows.KeyColumn)); int(counted) != scanned {
		l.Errorf("snapshot %d counts %d rows, but has %d", table.Current.Sequence, counted, scanned)
	}
}

func (l *lake) upsertRange(from, to int) {
	for key := from; key < to; key++ {
		l.upsert(key, fmt.Sprint("text ", len(l.log)), "")
	}
}

// updateTwoFiles commits two data files, and then replaces a fifth of the first, and some rows of the second.
func (k *task) updateTwoFiles(ofSecond int) {
	k.lake.upsertRange(0, 1100)
	ok(k.drain(1000))
	k.lake.upsertRange(800, 1000+ofSecond)
	ok(k.catchUp())
}

func TestDeleteFilesNameOneDataFileAndGoWithIt(t *testing.T) {
	l := newUpserts(t)
	l.merges = true
	l.start().updateTwoFiles(50)
	if operation := l.load().Current.Summary["operation"]; operation != "replace" {
		t.Fatalf("the last commit is no merge, but %s", operation)
	}
	for _, version := range l.versions() {
		l.wantPlainDeletes(version)
	}
	l.wantLatestRows()
}

// shareDeletes replaces the delete files by a single one, as version 0.7 wrote them.
func (l *lake) shareDeletes() {
	table := l.load()
	separate := l.filesOf(table, iceberg.PositionDeletes)
	out := fileSet{ctx: l.Context(), charge: l.pool.Add}
	out.layout = layout{table: table, content: iceberg.PositionDeletes, schema: deleteSchema, fileSize: defaultFileSize}
	for _, f := range separate {
		l.readRows(table, f, deleteSchema, func(row rows.Row) { ok(out.write(f.Partition, row)) })
	}
	ok(out.closeAll())
	l.commitAsOther(iceberg.Change{Operation: "replace", Added: out.closed, Removed: separate})
}

// warning returns the table's warnings as one error, for wantError and printed.
func (k *task) warning() error { return fmt.Errorf("%s", strings.Join(k.status().Warnings, "; ")) }

func (k *task) wantNoWarning() {
	k.lake.Helper()
	if warnings := k.status().Warnings; len(warnings) > 0 {
		k.lake.Fatalf("got the warnings %q", warnings)
	}
}

func TestMaintenanceConvertsSharedDeleteFiles(t *testing.T) {
	for _, ofSecond := range []int{5, 50} { // the second data file stays, or is rewritten
		l := newUpserts(t, maintenanceOption+"=false")
		l.start().updateTwoFiles(ofSecond)
		l.shareDeletes()
		k := l.start()
		ok(k.mergeAll())
		wantError(t, k.warning(), "not converted")

		l.set(printed(k.warning(), maintenanceOption))
		k = k.restart()
		must(k.tend())
		l.upsertRange(0, 3)
		ok(k.catchUp())
		must(k.tend())
		l.wantPlainDeletes(l.load())
		ok(k.mergeAll())
		l.wantPlainDeletes(l.load())
		l.wantLatestRows()
		k.wantNoWarning()
	}
}

func TestMaintenanceRemovesTheDeletesThatAnotherEngineLeaves(t *testing.T) {
	l := newUpserts(t)
	k := l.start()
	k.updateTwoFiles(5)
	l.shareDeletes()
	k = k.restart()
	must(k.tend())
	l.compactAsOther()
	ok(k.mergeAll())
	l.wantPlainDeletes(l.load())
	l.wantLatestRows()
}

func TestGrowthOfADataFilesDeletesWithCommits(t *testing.T) {
	t.Parallel()
	const keys, perCommit, commits = 100_000, 300, 96
	l := newUpserts(t)
	l.merges = true
	for key := range keys {
		l.produce(int64(key), object{"text": ""})
	}
	k, mostFiles := l.start(), int64(0)
	ok(k.catchUp())
	for some := range slices.Chunk(rand.New(rand.NewPCG(1, 1)).Perm(keys)[:perCommit*commits], perCommit) {
		for _, key := range some {
			l.produce(int64(key), nil)
		}
		ok(k.catchUp())
		mostFiles = max(mostFiles, k.status().DeleteFiles)
	}
	written := 0
	for _, s := range l.load().Snapshots {
		n, _ := strconv.Atoi(s.Summary["added-position-deletes"])
		written += n
	}
	// Merging all of them each time would write each position 48 times.
	if timesEach := written / (perCommit * commits); mostFiles > 2 || timesEach > 10 {
		t.Errorf("there were up to %d delete files, and each position was written %d times", mostFiles, timesEach)
	}
}

// mostDeleteFiles returns the highest number of delete files that name one data file.
func (l *lake) mostDeleteFiles() (most int) {
	table, counts := l.load(), map[string]int{}
	for _, f := range l.filesOf(table, iceberg.PositionDeletes) {
		for _, path := range l.namedBy(table, f) {
			counts[path]++
			most = max(most, counts[path])
		}
	}
	return most
}

func TestGrowthOfDeleteFilesWithoutMaintenance(t *testing.T) {
	t.Parallel()
	const keys, perCommit, commits = 400, 6, 240
	l, random := newUpserts(t, maintenanceOption+"=false"), rand.New(rand.NewPCG(1, 1))
	l.upsertRange(0, keys)
	k := l.start()
	for commit := range commits {
		for range perCommit {
			key := random.IntN(keys)
			l.upsertRange(key, key+1)
		}
		ok(k.catchUp())
		if commit%40 != 39 {
			continue
		}
		if most := l.mostDeleteFiles(); most > 2 {
			t.Fatalf("after %d commits, a data file has %d delete files", commit+1, most)
		}
		k = k.restart()
	}
	l.wantPlainDeletes(l.load())
	l.wantLatestRows()
}

// scatterDeletes gives each position a delete file of its own, as version 0.8 did if each came in another commit.
func (l *lake) scatterDeletes() {
	table := l.load()
	merged := l.filesOf(table, iceberg.PositionDeletes)
	out := fileSet{ctx: l.Context(), charge: l.pool.Add}
	out.layout = layout{table: table, content: iceberg.PositionDeletes, schema: deleteSchema, fileSize: defaultFileSize}
	for _, f := range merged {
		l.readRows(table, f, deleteSchema, func(row rows.Row) {
			ok(out.write(f.Partition, row))
			ok(out.closeAll())
		})
	}
	l.commitAsOther(iceberg.Change{Operation: "replace", Added: out.closed, Removed: merged})
}

func TestManyDeleteFilesGoWithTheNextChangeOrMerge(t *testing.T) {
	for _, maintains := range []bool{false, true} {
		l := newUpserts(t, fmt.Sprint(maintenanceOption, "=", maintains))
		l.upsertRange(0, 100)
		k := l.start()
		ok(k.catchUp())
		l.upsertRange(0, 10)
		ok(k.catchUp())
		if l.scatterDeletes(); l.mostDeleteFiles() != 10 {
			t.Fatalf("the test has made %d delete files", l.mostDeleteFiles())
		}
		if k = k.restart(); maintains {
			ok(k.mergeAll())
		} else {
			l.upsertRange(50, 51)
			ok(k.catchUp())
		}
		if most := l.mostDeleteFiles(); most > 2 {
			t.Errorf("with maintenance=%t, a data file has %d delete files", maintains, most)
		}
		l.wantPlainDeletes(l.load())
		l.wantLatestRows()
	}
}
