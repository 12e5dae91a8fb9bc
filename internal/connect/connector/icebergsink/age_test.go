//go:build integration

package icebergsink

import (
	"encoding/hex"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
)

// period has the means of many commits.
type period struct{ Bytes, LiveFiles, StoredFiles, Snapshots int64 }

func (k *task) measure(produce func()) (p period) {
	const samples, commits = 30, 10
	for range samples {
		p.Bytes += k.age(commits, produce)
		p.LiveFiles += k.status().Files + k.status().DeleteFiles
		p.Snapshots += k.status().Snapshots
		ok(filepath.WalkDir(k.lake.dir, func(_ string, _ fs.DirEntry, err error) error {
			p.StoredFiles++
			return err
		}))
	}
	return period{p.Bytes / samples, p.LiveFiles / samples, p.StoredFiles / samples, p.Snapshots / samples}
}

func (l *lake) wantLevellingOff(produce func()) {
	l.merges = true
	k := l.start()
	k.age(700, produce)
	young := k.measure(produce)
	k.age(3700, produce)
	old := k.measure(produce)
	l.Logf("after 1,000 commits: %+v; after 5,000: %+v", young, old)
	const newDays = 3 // each has a file
	isFlat := func(before, after int64) bool { return after <= before*5/4 }
	if !isFlat(young.Bytes, old.Bytes) || !isFlat(young.LiveFiles+newDays, old.LiveFiles) ||
		!isFlat(young.StoredFiles, old.StoredFiles) || !isFlat(young.Snapshots, old.Snapshots) {
		l.Error("that is not flat")
	}
	l.wantAllSnapshotsWhole()
}

func TestGrowthOfAppendsWithAge(t *testing.T) {
	t.Parallel()
	l := newLake(t)
	l.wantLevellingOff(func() { l.produceSome(3) })
	l.wantEachRecordOnce()
	l.logScanTimes()
}

func TestGrowthOfUpsertsWithAge(t *testing.T) {
	t.Parallel()
	const keys = 200_000
	l, random := newUpserts(t), rand.New(rand.NewPCG(1, 2))
	for key := range keys {
		l.upsert(key, fmt.Sprint(random.Uint64()), "")
	}
	l.wantLevellingOff(func() {
		for range 5 {
			l.upsert(random.IntN(keys/100)*100, fmt.Sprint(random.Uint64()), "")
		}
	})
	l.wantLatestRows()
	l.logScanTimes()
}

// logScanTimes compares PyIceberg's scan of the table with that of a table which has got the same records in one commit.
func (l *lake) logScanTimes() {
	l.set(tablesOption + "=default.fresh")
	ok(l.start().catchUp())
	judge := icebergtest.StartPyIceberg(l)
	const script = "import timeit; result = min(timeit.repeat(table.scan().to_arrow, number=1, repeat=15))"
	for _, name := range []string{"default.fresh", "default.orders"} {
		l.Logf("a scan of %s takes %.4f s", name, judge.Run(l, icebergtest.InDirectory(l.dir, name), script))
	}
}

// bytesPerUpdate returns what a random update reads from the table's files and writes to them, including its share of the merges.
func bytesPerUpdate(t *testing.T, keys int, lacksValues bool) (read, written int64) {
	const updatesPerCommit = 20
	l, source := newUpserts(t, writePrefix+fileSizeProperty+"=524288"), rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	large := func() string {
		value := make([]byte, 6<<10)
		must(source.Read(value))
		return hex.EncodeToString(value)
	}
	for key := range keys {
		l.upsert(key, "", large())
	}
	l.merges = true
	k := l.start()
	ok(k.catchUp())
	var reads, writes atomic.Int64
	k.hook = func(call iceberg.Call, do func() error) error {
		if counter := map[string]*atomic.Int64{"read": &reads, "write": &writes}[call.Kind]; counter != nil {
			counter.Add(call.Bytes)
		}
		return do()
	}
	const updates = 2000 // so that the files of the larger table are rewritten too
	for i := range updates {
		if lacksValues && i%2 == 0 {
			l.upsert(random.IntN(keys), fmt.Sprint(i), unsent)
		} else {
			l.upsert(random.IntN(keys), fmt.Sprint(i), large())
		}
	}
	ok(k.drain(updatesPerCommit))
	l.wantLatestRows()
	return reads.Load() / updates, writes.Load() / updates
}

func TestGrowthOfUpdatesWithKeys(t *testing.T) {
	t.Parallel()
	for _, lacksValues := range []bool{false, true} {
		fewRead, fewWritten := bytesPerUpdate(t, 200, lacksValues)
		read, written := bytesPerUpdate(t, 2000, lacksValues)
		t.Logf("lacking values %t: an update reads %d bytes and writes %d; at ten times the keys, %d and %d",
			lacksValues, fewRead, fewWritten, read, written)
		if read > fewRead*3/2 || written > fewWritten*3/2 {
			t.Error("that is not flat")
		}
	}
}
