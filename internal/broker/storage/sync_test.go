package storage

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
)

func isSegment(name string) bool { return strings.HasSuffix(name, logSuffix) }

// kill ends the process, and leaves the page cache as it is.
func (j *journaledLogs) kill() { _ = j.d.identity.lock.Close() }

// restartAndEvict starts a process that frees the old journal. Then the cache is lost, and all that was durable must be there.
func (j *journaledLogs) restartAndEvict(t *testing.T, records int64) {
	t.Helper()
	j.kill()
	j.start()
	j.rt.run()
	contents, err := journal.Inspect(j.fs.Clone(), "/data")
	check(t, err)
	defer contents.Close()
	needsJournal := len(contents.Parts(partitionNumber(0), ordersA)) > 0
	if j.d.Failed() != nil || needsJournal || j.logs[0].Durable() != records {
		t.Fatalf("durable up to %d, with the error %v", j.logs[0].Durable(), j.d.Failed())
	}
	j.crash(rand.New(rand.NewPCG(1, 1)), "after the restart").start()
}

func TestRestartAfterFailedWritebackLosesNothing(t *testing.T) {
	for name, event := range map[string]func(*journaledLogs){
		"unheard": func(*journaledLogs) {},
		"heard":   func(j *journaledLogs) { _ = j.logs[0].syncFiles() },
		"evicted": func(j *journaledLogs) { j.fs.EvictAll() },
	} {
		t.Run(name, func(t *testing.T) {
			j := newUsedJournal(t)
			if j.fs.FailWriteback(isSegment, syscall.EIO) == 0 {
				t.Fatal("no record depends on the journal")
			}
			event(j)
			j.restartAndEvict(t, 8)
		})
	}
}

func TestRecoveryWritesRecordsThatOnlyTheCacheHas(t *testing.T) {
	j := newUsedJournal(t)
	for range 5 {
		j.append(0, 3000) // in several segments, and not in the journal
	}
	j.fs.FailWriteback(isSegment, syscall.EIO)
	j.restartAndEvict(t, 13)
}

func TestRecoveryWritesFramesThatOnlyTheCacheHas(t *testing.T) {
	j := newUsedJournal(t)
	j.fs.BeforeChange(func(c vfs.Change) {
		if c.Op == "sync" {
			j.fs.FailWriteback(journal.IsFile, syscall.EIO)
		}
	})
	if j.d.journal.Forget(partitionNumber(9), 0) == nil {
		t.Fatal("the sync has not failed")
	}
	j.fs.BeforeChange(nil)
	j.kill()
	j.start()
	check(t, j.d.journal.Forget(partitionNumber(9), 0)) // this frame says that the failed one is durable
	j.crash(rand.New(rand.NewPCG(1, 1)), "after the restart").start()
}

func TestEveryFailedSyncOfASegmentTakesDirectoryOffline(t *testing.T) {
	for name, sync := range map[string]func(*Log){
		"trash":      func(l *Log) { _ = new(Trash).Keep("entry", []Keeping{{l, Span{0, 1}}}) },
		"truncation": func(l *Log) { _, _ = l.Truncate(7) },
		"repair":     func(l *Log) { _ = l.dir.CloseOffline(l) },
		"idle files": func(l *Log) { closeAllIdle(l.dir) },
		"scrub":      func(l *Log) { scrubAll(l, false) },
		"shutdown":   func(l *Log) { _ = l.dir.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			j := newUsedJournal(t)
			j.fs.FailWriteback(isSegment, vfs.ErrNoSpace)
			sync(j.logs[0])
			if !vfs.IsNoSpace(j.d.Failed()) {
				t.Fatalf("the directory's error is %v", j.d.Failed())
			}
			j.restartAndEvict(t, 8)
		})
	}
}

func TestSyncCountsForNothingIfAnotherCallerGotItsError(t *testing.T) {
	rt, fs, d, l := newLog(t, smallSegments())
	mustAppend(t, l, 0, sized(300))
	fs.BeforeChange(func(c vfs.Change) {
		if c.Op == "sync" && isSegment(c.Name) {
			fs.BeforeChange(nil)
			fs.FailWriteback(isSegment, syscall.EIO)
			_, _ = d.syncLogs([]*Log{l}, 1)
		}
	})
	d.Flush(l)
	rt.run()
	if d.Failed() == nil || l.Durable() != 0 {
		t.Fatalf("durable up to %d, with the error %v", l.Durable(), d.Failed())
	}
}

func TestScrubFindsWhatOnlyTheCacheHas(t *testing.T) {
	j := newUsedJournal(t)
	l := j.logs[0]
	j.fs.FailWriteback(isSegment, syscall.EIO)
	l.active().file.Load().DiscardErrors()
	scrubAll(l, false)
	if l.active().flaw.Load() == nil {
		t.Fatal("the scrub has found no flaw")
	}
	if lost, err := j.d.Salvage(l, 0); err != nil || len(lost) > 0 {
		t.Fatalf("a repair loses %v, although the cache has the records: %v", lost, err)
	}
	j.restartAndEvict(t, 8)
}

func TestKeptSnapshotIsOnTheDisk(t *testing.T) {
	_, fs, _, l := newFilledLog(t, smallSegments(), 40)
	base := l.active().base
	name := snapshotName(l.path, base)
	file, err := fs.Open(name)
	check(t, err)
	_ = vfs.FailSync(file, syscall.EIO)
	check(t, l.snapshots.keep(base))
	fs.EvictAll()
	if _, found, err := l.snapshots.load(base); found != base {
		t.Fatalf("got the snapshot at %d instead of %d: %v", found, base, err)
	}
}

func TestBusyDirectoryWritesCheckpointEarly(t *testing.T) {
	j := newUsedJournal(t)
	l := j.logs[0]
	quiet := l.recoverable.Load()
	j.d.flusher.bytes[PathSegments].Add(checkpointBytes)
	j.append(0, 2*journalLimit)
	j.rt.run()
	if busy := l.recoverable.Load(); quiet != 0 || busy != l.End() {
		t.Fatalf("the recovery point has gone from %d to %d, in a log that ends at %d", quiet, busy, l.End())
	}
}

func TestFilesAreSyncedInOnePlace(t *testing.T) {
	names, err := filepath.Glob("*.go")
	check(t, err)
	inner, err := filepath.Glob("journal/*.go")
	check(t, err)
	call := regexp.MustCompile(`\.(Sync|SyncFiles)\(`)
	for _, name := range append(names, inner...) {
		source, err := os.ReadFile(name)
		check(t, err)
		if name != "sync.go" && !strings.HasSuffix(name, "_test.go") && call.Match(source) {
			t.Errorf("%s syncs a file by itself: use the functions of sync.go", name)
		}
	}
}
