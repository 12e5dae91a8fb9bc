package storage

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openSet(t *testing.T, rt *manualRuntime, fs vfs.FS, paths ...string) *Directories {
	t.Helper()
	s, err := OpenDirectories(rt, fs, paths, DirectoryConfig{ClusterID: "c", NodeID: 1})
	check(t, err)
	for _, d := range s.All() {
		d.flusher.rounds, d.journal.FirstSize = 1, 4*journal.BlockSize
	}
	return s
}

// movingLog is a log that is written, truncated and trimmed while it moves from one directory to the next.
type movingLog struct {
	*Log
	t       *testing.T
	rt      *manualRuntime
	set     *Directories
	move    *Move
	moves   int
	epoch   int32
	written []logRecord
}

func (m *movingLog) step(random *rand.Rand) {
	switch n := random.IntN(20); {
	case n < 8:
		value := fmt.Sprint(len(m.written), string(make([]byte, random.IntN(400))))
		m.written = append(slices.Clip(m.written), logRecord{m.End(), 1, "k", value, m.epoch})
		mustAppend(m.t, m.Log, m.epoch, batch(1, kv{"k", value}))
	case n < 10:
		m.rt.run()
	case n < 11 && m.End() > m.LogStart()+4:
		end, err := m.Truncate(m.End() - random.Int64N(4))
		check(m.t, err)
		m.written, m.epoch = slices.Clone(m.written[:end]), m.epoch+1
	case n < 12 && m.Durable() > m.LogStart():
		check(m.t, m.DeleteRecordsBefore(m.LogStart()+random.Int64N(m.Durable()-m.LogStart())))
		check(m.t, m.dir.RemoveDeleted(1e15))
	case m.move == nil:
		var err error
		m.move, err = m.set.StartMove(m.Log, m.set.all[(slices.Index(m.set.all, m.dir)+1+random.IntN(2))%3])
		check(m.t, err)
	case n < 18:
		_, err := m.move.Copy(1 + random.Int64N(1500))
		check(m.t, err)
	default:
		l, err := m.move.Finish()
		check(m.t, err)
		m.Log, m.moves = l, m.moves+1
		check(m.t, m.move.source.dir.DeleteLog(m.move.source))
		m.move = nil
	}
}

func TestPowerCutBeforeEveryDiskChangeOfAMove(t *testing.T) {
	t.Parallel()
	paths := []string{"/a", "/b", "/c"}
	for seed := range uint64(4) {
		random, fs := rand.New(rand.NewPCG(seed, 3)), vfs.NewMemory()
		m := &movingLog{t: t, rt: newManualRuntime(seed), epoch: 1}
		m.set = openSet(t, m.rt, fs, paths...)
		var err error
		m.Log, _, err = m.set.OpenLog(orders, ordersA, smallSegments())
		check(t, err)
		fs.BeforeChange(func(c vfs.Change) {
			after := openSet(t, newManualRuntime(seed), fs.Crash(random), paths...)
			l, report, err := after.OpenLog(orders, ordersA, smallSegments())
			if err != nil || report.Damaged || l.End() < m.Durable() || l.LogStart() > m.LogStart() {
				t.Fatalf("seed %d, before %v: %v, %+v; offsets %d to %d were durable", seed, c, err, report,
					m.LogStart(), m.Durable())
			}
			if got := readAll(t, l, 500); !slices.Equal(got, m.written[l.LogStart():l.End()]) {
				t.Fatalf("seed %d, before %v: the records differ", seed, c)
			}
		})
		for m.moves < 4 {
			m.step(random)
		}
	}
}

func TestMoveKeepsProducersTransactionsAndCompaction(t *testing.T) {
	rt, fs, o := newManualRuntime(1), vfs.NewMemory(), smallSegments()
	o.Compact = true
	set := openSet(t, rt, fs, "/a", "/b")
	l, _, err := set.OpenLog(orders, ordersA, o)
	check(t, err)
	move, err := set.StartMove(l, set.all[1])
	check(t, err)
	aborting, open := kafka.Producer{ID: 1}, kafka.Producer{ID: 2}
	for i := range int32(60) {
		mustAppend(t, l, 1, idempotentBatch(3, 0, 2*i, 2))
		mustAppend(t, l, 1, transactionalBatch(aborting, i, kv{fmt.Sprint(i), "aborted"}))
		mustAppend(t, l, 1, markerBatch(aborting, false, 0))
		if rt.run(); i == 30 {
			l.SetHighWatermark(l.End())
			stats, err := l.Rewriter().Clean(rt.now.UnixMilli(), l.End())
			if err != nil || stats.Segments == 0 {
				t.Fatal(stats, err)
			}
		}
		_, err := move.Copy(400)
		check(t, err)
	}
	l.SetHighWatermark(l.End())
	first := mustAppend(t, l, 1, transactionalBatch(open, 0, kv{"k", "open"})).BaseOffset
	check(t, l.AssignEpochStart(2))
	want, committed := readAll(t, l, 500), consumeCommitted(t, l, first, 500)
	moved, err := move.Finish()
	if err != nil || moved.LatestEpoch() != 2 {
		t.Fatal(err)
	}
	restarted, _, err := openSet(t, rt, fs.Crash(rt.rand), "/a", "/b").OpenLog(orders, ordersA, o)
	check(t, err)
	for _, l := range []*Log{moved, restarted} {
		if l.dir.path != "/b" || !slices.Equal(readAll(t, l, 500), want) || l.FirstUnstable() != first ||
			!slices.Equal(consumeCommitted(t, l, first, 500), committed) ||
			!appendOne(t, l, 2, idempotentBatch(3, 0, 2*57, 2)).Duplicate {
			t.Fatalf("the log in %s differs from its source; first unstable offset %d", l.dir.path, l.FirstUnstable())
		}
	}
}

func TestMissingDirectoryDoesNotBecomeAnEmptyLog(t *testing.T) {
	rt, fs := newManualRuntime(1), vfs.NewMemory()
	set, second := openSet(t, rt, fs, "/a", "/b"), kafka.TopicPartition{Topic: "orders", Partition: 1}
	for i, tp := range []kafka.TopicPartition{orders, second} {
		l, _, err := set.OpenLog(tp, ordersA, smallSegments())
		if err != nil || l.dir != set.all[i] {
			t.Fatalf("%v is not in the directory with the fewest logs: %v", tp, err)
		}
		mustAppend(t, l, 1, batch(1, kv{"k", "v"}))
	}
	rt.run()
	for _, c := range []struct {
		what   string
		change func(fs vfs.FS) error
		paths  []string
		want   error
	}{
		{"unmounted", func(fs vfs.FS) error { return fs.RemoveAll("/b") }, []string{"/a", "/b"}, ErrDirectoryOffline},
		{"emptied", func(fs vfs.FS) error { return errors.Join(fs.RemoveAll("/b"), fs.MkdirAll("/b")) }, []string{"/a",
			"/b"}, ErrLogLost},
		{"log removed", func(fs vfs.FS) error { return fs.RemoveAll("/b/orders-1") }, []string{"/a", "/b"}, ErrLogLost},
		{"unlisted", func(vfs.FS) error { return nil }, []string{"/a"}, ErrLogLost},
		{"mounted elsewhere", func(fs vfs.FS) error { return fs.Rename("/b", "/c") }, []string{"/a", "/c"}, nil},
	} {
		disk := fs.Crash(rt.rand)
		check(t, c.change(disk))
		for range 2 { // the second start must still notice the loss
			set := openSet(t, rt, disk, c.paths...)
			l, _, err := set.OpenLog(second, ordersA, smallSegments())
			if !errors.Is(err, c.want) || err == nil && l.End() != 1 {
				t.Errorf("%s: got %v, want %v", c.what, err, c.want)
			}
			if l, _, err := set.OpenLog(orders, ordersA, smallSegments()); err != nil || l.End() != 1 {
				t.Errorf("%s: the log in the first directory: %v", c.what, err)
			}
			check(t, set.Close())
		}
	}
}

func TestNewLogStaysIfItsPlacementMayBeOnDisk(t *testing.T) {
	rt, fs := newManualRuntime(1), vfs.NewMemory()
	faulty := vfs.NewFaulty(fs)
	set := openSet(t, rt, faulty, "/a", "/b")
	_, _, err := set.OpenLog(kafka.TopicPartition{Topic: "other"}, kafka.TopicID{9}, smallSegments())
	check(t, err)
	faulty.Add(vfs.Rule{Op: "syncdir", Name: placementDirectory, Err: errors.New("input/output error")})
	if _, _, err := set.OpenLog(orders, ordersA, smallSegments()); err == nil {
		t.Fatal("OpenLog succeeded although the log's placement is not durable")
	}
	_, _, err = openSet(t, rt, fs.Clone(), "/a", "/b").OpenLog(orders, ordersA, smallSegments())
	check(t, err)
}

func TestTopicWithLongestNameCanBeMovedAndDeleted(t *testing.T) {
	dir, tp := t.TempDir(), kafka.TopicPartition{Topic: strings.Repeat("t", 249), Partition: 9999}
	set := openSet(t, newManualRuntime(1), vfs.OS(false), dir+"/a", dir+"/b")
	l, _, err := set.OpenLog(tp, ordersA, smallSegments())
	check(t, err)
	move, err := set.StartMove(l, set.all[1])
	check(t, err)
	moved, err := move.Finish()
	check(t, errors.Join(err, l.dir.DeleteLog(l)))
	check(t, errors.Join(set.DeleteLog(moved), moved.dir.Failed(), set.Close()))
}

func TestDirectoryThatIsMissingFromItsNewPathIsOffline(t *testing.T) {
	rt, fs := newManualRuntime(1), vfs.NewMemory()
	open := func(other string) error {
		set := openSet(t, rt, fs, "/a", other)
		_, _, err := set.OpenLog(kafka.TopicPartition{Topic: "other"}, kafka.TopicID{9}, smallSegments())
		check(t, err)
		_, _, err = set.OpenLog(orders, ordersA, smallSegments())
		check(t, set.Close())
		return err
	}
	check(t, open("/b"))
	check(t, fs.Rename("/b", "/c"))
	check(t, open("/c"))
	check(t, fs.RemoveAll("/c"))
	if err := open("/c"); !errors.Is(err, ErrDirectoryOffline) {
		t.Errorf("got %v, want %v", err, ErrDirectoryOffline)
	}
}
