package keyindex

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/host"
)

type fixture struct {
	testing.TB
	host   host.Host
	memory *Memory
	disk   disk
	waits  sync.Map // by text: true while it lasts
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{TB: t, host: host.Host{StateDir: filepath.Join(t.TempDir(), "task")}, memory: NewMemory(24 << 20), disk: localDisk()}
	f.disk.files = hookedFS{f.disk.files, func() error { return nil }}
	f.host.OnWait = func(what string) func() {
		f.waits.Store(what, true)
		return func() { f.waits.Delete(what) }
	}
	t.Cleanup(func() {
		if m := f.memory; m.cache != nil || m.onDisk.Load() != 0 {
			t.Errorf("%d indexes with %d bytes were not released", m.users, m.onDisk.Load())
		}
	})
	return f
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) open() *Index {
	f.Helper()
	x, err := open(f.Context(), f.host, f.memory, f.disk)
	f.check(err)
	f.Cleanup(func() { x.Close() })
	return x
}

func (f *fixture) until(what string, done func() bool) {
	f.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.Fatal("waited in vain for", what)
		}
	}
}

func (f *fixture) waitsFor(prefix string) {
	f.Helper()
	f.until(prefix, func() (found bool) {
		for what := range f.waits.Range {
			found = found || strings.HasPrefix(what.(string), prefix)
		}
		return found
	})
}

func (f *fixture) files() []string {
	names, _ := filepath.Glob(f.host.StateDir + "/*/*")
	return names
}

func (f *fixture) size() (bytes int64) {
	for _, name := range f.files() {
		if info, err := os.Stat(name); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}

func entriesOf(file byte, count int) (entries []Entry) {
	for row := range count {
		entries = append(entries, Entry{Key: HashOf(fmt.Append(nil, file, row)), File: uint64(file), Row: int64(row), Partition: 3})
	}
	Sort(entries)
	return entries
}

// attempt acts as a task does. It checks the files that the note counts, and adds more up to the last. It returns the first number.
func (f *fixture) attempt(last byte) (found byte, _ error) {
	ctx := f.Context()
	x, err := open(ctx, f.host, f.memory, f.disk)
	if err != nil {
		return 0, err
	}
	defer x.Close()
	table := x.Table("t")
	note, err := table.Note(ctx)
	for file := byte(1); file <= last && err == nil; file++ {
		rows := fewEntries + int(file%2) // both ways to write
		entries := entriesOf(file, rows)
		if int(file) > len(note) {
			err = errors.Join(table.Put(ctx, entries), table.SetNote(ctx, make([]byte, file)))
		} else if err = table.Lookup(ctx, entries); err == nil && !slices.Equal(entries, entriesOf(file, rows)) {
			f.Fatalf("a wrong answer for file %d", file)
		}
	}
	return byte(len(note)), err
}

func (f *fixture) fill(last byte) (found byte) {
	f.Helper()
	found, err := f.attempt(last)
	f.check(err)
	return found
}

func (f *fixture) mayRestart(err error) {
	f.Helper()
	if _, restarts := errors.AsType[*connect.RetryError](err); err != nil && !restarts || errors.Is(err, fs.ErrNotExist) {
		f.Fatalf("the task would not restart after: %v", err)
	}
}

func TestIndexOutlastsARestart(t *testing.T) {
	f := newFixture(t)
	f.fill(2 * maxLayers)
	if found := f.fill(2 * maxLayers); found != 2*maxLayers || strings.Contains(fmt.Sprint(f.files()), ".log") {
		t.Errorf("%d files are known, in %v", found, f.files())
	}
}

func TestKillLosesOnlyTheLatestWrites(t *testing.T) {
	f, killed := newFixture(t), newFixture(t)
	f.disk.flushInterval = time.Millisecond
	table := f.open().Table("t")
	f.check(table.SetNote(t.Context(), []byte("note")))
	f.until("a size", func() bool { return table.Bytes() > 0 })
	f.check(os.CopyFS(killed.host.StateDir, os.DirFS(f.host.StateDir)))
	if note, err := killed.open().Table("t").Note(t.Context()); string(note) != "note" {
		t.Errorf("got %q, %v", note, err)
	}
}

func TestLargeBatchDoesNotOvertakeItsNote(t *testing.T) {
	f, killed := newFixture(t), newFixture(t)
	table := f.open().Table("t")
	f.check(table.SetNote(t.Context(), []byte("note")))
	f.check(table.Put(t.Context(), entriesOf(1, fewEntries+1)))
	f.check(os.CopyFS(killed.host.StateDir, os.DirFS(f.host.StateDir)))
	if note, err := killed.open().Table("t").Note(t.Context()); string(note) != "note" {
		t.Errorf("got %q, %v", note, err)
	}
}

func TestOtherTopicsFreeTheirSpace(t *testing.T) {
	f := newFixture(t)
	f.fill(1)
	x := f.open()
	for _, topic := range []string{"a", "b", "c"} {
		f.check(x.Table(topic).Put(t.Context(), entriesOf(1, 10_000)))
	}
	x.Close()
	before := f.size()
	x = f.open()
	f.check(x.KeepOnly(t.Context(), []string{"t", "new"}))
	f.until("smaller files", func() bool { return f.size() < before/10 })
	x.Close()
	if f.fill(1) != 1 {
		t.Error("the topic that stays is gone too")
	}
}

func TestGrowthOfMemoryWithTasks(t *testing.T) {
	const limit, tasks = 24 << 20, 50
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	f, entries := newFixture(t), entriesOf(1, 25_000)
	before := heap()
	var all []*Index
	for range tasks {
		f.host.StateDir = t.TempDir()
		x := f.open()
		all = append(all, x)
		f.check(x.Table("t").Put(t.Context(), entries))
		f.check(x.Table("t").Lookup(t.Context(), entries))
	}
	used := heap() - before
	for _, x := range all {
		x.Close()
	}
	left := heap() - before
	t.Logf("%d KiB while open, and %d afterwards", used>>10, left>>10)
	if used > limit || left > limit/10 {
		t.Fail()
	}
}

type sizedDisk struct {
	vfs.FS
	free atomic.Int64
}

func (d *sizedDisk) Usage(string) (total, free int64, _ error) {
	return 1000 << 20, d.free.Load() << 20, nil
}

func TestIndexGivesWayOnAFullDisk(t *testing.T) {
	f := newFixture(t)
	d := &sizedDisk{FS: f.disk.system}
	f.disk.system = d
	d.free.Store(101)
	f.fill(1)
	x := f.open()
	d.free.Store(99)
	err := x.Table("t").Put(t.Context(), entriesOf(2, 1))
	x.Close()
	_, restarts := errors.AsType[*connect.RetryError](err)
	if restarts || !strings.Contains(fmt.Sprint(err), "free space there") || f.size() > 0 {
		t.Errorf("got %v, and %d bytes remain", err, f.size())
	}
	d.free.Store(101)
	f.fill(1)
	if mustGiveWay(1000<<30, 40<<30, 1<<30) || !mustGiveWay(1000<<30, 99<<30, 10<<30) {
		t.Error("on a large disk, the size of the indexes must decide")
	}
}

func TestHungDiskIsShownAndItsLockWaitedFor(t *testing.T) {
	f := newFixture(t)
	var hangs atomic.Bool
	hung, release := make(chan struct{}), make(chan struct{})
	noteHang := sync.OnceFunc(func() { close(hung) })
	f.disk.files = hookedFS{f.disk.files, func() error {
		if hangs.Load() { // for all calls, because Pebble makes some in the background
			noteHang()
			<-release
		}
		return nil
	}}
	f.fill(1)
	f.host.SilenceLimit = time.Millisecond
	x := f.open()
	hangs.Store(true)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		_ = x.Table("t").Put(ctx, entriesOf(2, fewEntries+1))
		<-ctx.Done()
		x.Close()
	})
	<-hung
	f.waitsFor("the disk")
	cancel()
	running.Wait()
	f.host.SilenceLimit = 0
	running.Go(func() {
		if found, err := f.attempt(2); found != 1 || err != nil {
			t.Errorf("the successor knows %d files: %v", found, err)
		}
	})
	f.waitsFor("the lock")
	close(release)
	running.Wait()
}
