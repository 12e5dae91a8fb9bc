package main

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

const blockSize = 4096

func expectNoFiles(t *testing.T, fs vfs.FS, dir string) {
	t.Helper()
	if left, err := fs.List(dir); err != nil || len(left) > 0 {
		t.Errorf("%s contains %v: %v", dir, left, err)
	}
	descriptors, _ := filepath.Glob("/proc/self/fd/*")
	for _, descriptor := range descriptors {
		if target, _ := os.Readlink(descriptor); strings.HasPrefix(target, dir) {
			t.Errorf("%s is still open, so its space is not free", target)
		}
	}
}

func TestDiskSyncsEachWriteOfEachCopyAndCountsOneCopy(t *testing.T) {
	c := options(func(c *config) { c.cluster, c.scratch = 3, t.TempDir() })
	for _, test := range []struct {
		bytes  float64
		limit  time.Duration
		writes int64
	}{
		{bytes: blockSize + 1, limit: time.Hour, writes: 2},
		{bytes: 3 * blockSize, limit: 0, writes: 1},
	} {
		var syncs atomic.Int64
		fs := vfs.NewFaulty(vfs.OS(false))
		fs.Add(vfs.Rule{Op: "sync", Wait: func(_, _ string) { syncs.Add(1) }})
		stored, _, err := storeCopies(fs, c.replicaDirs(), make([]byte, blockSize), test.bytes, test.limit)
		if err != nil {
			t.Fatal(err)
		}
		if stored != float64(test.writes*blockSize) || syncs.Load() != 3*test.writes {
			t.Errorf("%+v: stored %.0f bytes with %d syncs", test, stored, syncs.Load())
		}
		expectNoFiles(t, fs, c.scratch)
	}
}

func TestFailingDiskLeavesNoFiles(t *testing.T) {
	broken := errors.New("broken")
	for _, op := range []string{"create", "write", "sync"} {
		dir, fs := t.TempDir(), vfs.NewFaulty(vfs.OS(false))
		fs.Add(vfs.Rule{Op: op, Skip: 1, Err: broken})
		if _, _, err := storeCopies(fs, []string{dir, dir}, make([]byte, blockSize), 1, time.Hour); !errors.Is(err, broken) {
			t.Errorf("a failed %s gives %v", op, err)
		}
		expectNoFiles(t, fs, dir)
	}
}

func TestDiskFollowsTheSystemThatStoredMostInTheLastRound(t *testing.T) {
	drained := figures{"mb_per_s": 100, "seconds": 2, "drain_s": 2, "records_per_s": 400_000}
	busiest := busiestTurn([]*result{
		{Turns: []figures{{"mb_per_s": 900, "seconds": 2}, {"mb_per_s": 150, "seconds": 2}}},
		{Turns: []figures{drained}},
		{Turns: []figures{{"mb_per_s": 900, "seconds": 2}}, Failure: "exited"},
		{},
	})
	if !maps.Equal(busiest, drained) {
		t.Fatalf("the busiest turn is %v", busiest)
	}
	got := diskFigures(400e6, time.Second/2, busiest, "records_per_s")
	if want := (figures{"mb_per_s": 800, "records_per_s": 3_200_000, "seconds": 0.5}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestEachProducersThroughputHasTheDiskBesideIt(t *testing.T) {
	others := []string{"small-records", "retention", "java-transactions"}
	for _, on := range []config{{disk: localDisk}, {disk: localDisk, cluster: 3}, {disk: volumeDisk}, {disk: volumeDisk, cluster: 3}} {
		for _, w := range workloads(options(func(c *config) { c.cluster, c.disk = on.cluster, on.disk })) {
			produces := strings.Contains(w.name, "-produce-") || on.onVolumes() || slices.Contains(others, w.name)
			if want := produces && isRate(w.columns[0]); w.stores != want {
				t.Errorf("%s: stores is %v", w.name, w.stores)
			}
		}
	}
}

func TestSavedReportShowsTheDisk(t *testing.T) {
	dir, r := t.TempDir(), sampleReport()
	r.Rows[0].Disk = &result{System: diskAlone, Turns: turnsOf("mb_per_s", 400, 420, 380)}
	r.Rows[2].Disk = &result{System: diskAlone, Failure: "no space"}
	if err := r.save(dir); err != nil {
		t.Fatal(err)
	}
	r, err := readReport(r.path(dir) + ".json")
	if err != nil {
		t.Fatal(err)
	}
	text := r.markdown() + defaultsTable(r.comparisons())
	for _, want := range []string{
		"| won <&> | mb_per_s | 200 (10%) | 100 (10%) | 2.00 (2.00 to 2.00) | – | – | 400 (10%) |  |",
		"| disk with fsync | 400 (4.00×) | 10% |",
		"disk with fsync failed: no space",
		"| won <&>: MB/s | 200 (10%) | 100 (10%) |  | 2.00 |  |  | 400 (10%) |",
		"| broken: MB/s | 5.00 | failed |  |  |  |  | failed |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the tables lack %q:\n%s", want, text)
		}
	}
}
