package storage

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// heldLog is a log whose small appends are held in its tail.
type heldLog struct {
	*Log
	t      *testing.T
	rt     *manualRuntime
	memory *vfs.Memory
	disk   *vfs.Faulty
}

func newHeldLog(t *testing.T) *heldLog {
	h := &heldLog{t: t, rt: newManualRuntime(1), memory: vfs.NewMemory()}
	h.disk = vfs.NewFaulty(h.memory)
	o := DefaultOptions()
	o.AckAfterSync, o.Preallocate = true, true
	h.Log, _ = openLog(t, openJournaled(t, h.rt, h.disk), o)
	for range 3 { // reserves space and starts the journal
		mustAppend(t, h.Log, 0, batch(1, kv{"key", "first"}))
		h.rt.run()
	}
	return h
}

// hold appends a record and makes it durable. It fails unless the record is then missing from the segment's file.
func (h *heldLog) hold() {
	h.t.Helper()
	appendOne(h.t, h.Log, 0, batch(1, kv{"key", "held"}))
	h.dir.flusher.markDirty(h.Log)
	h.dir.RunRound()
	if h.Durable() != h.End() || h.fileSize() == h.Size() {
		h.t.Fatalf("durable up to %d of %d; the file has %d of %d bytes", h.Durable(), h.End(), h.fileSize(), h.Size())
	}
}

func (h *heldLog) fileSize() int64 {
	size, _ := h.memory.Size(h.active().path + logSuffix)
	return size
}

// afterKill returns the records that the next process finds if this one is killed.
func (h *heldLog) afterKill() []logRecord {
	h.t.Helper()
	l, report := openLog(h.t, openDirectory(h.t, newManualRuntime(2), h.memory.Clone()), *h.Options())
	if report.Damaged || report.Suspect {
		h.t.Fatalf("%+v", report)
	}
	return readAll(h.t, l, 1000)
}

func TestHeldRecordsSurviveKill(t *testing.T) {
	h := newHeldLog(t)
	h.hold()
	if got, want := h.afterKill(), readAll(t, h.Log, 1000); len(want) != 4 || !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRecordsThatAreAcknowledgedBeforeTheirSyncSurviveKill(t *testing.T) {
	h := newHeldLog(t)
	h.hold()
	both := []*Append{{Batch: batch(1, kv{"acks", "all"})}, {Batch: batch(1, kv{"acks", "1"}), Early: true}}
	if err := h.AppendAsLeader(0, 1, both); err != nil || len(h.afterKill()) != 6 {
		t.Errorf("acks=1: %v, %v", err, h.afterKill())
	}
	o := *h.Options()
	o.AckAfterSync = false
	h.SetOptions(o)
	if appendOne(t, h.Log, 0, batch(1, kv{"durability", "memory"})); len(h.afterKill()) != 7 {
		t.Errorf("ack.durability=memory: %v", h.afterKill())
	}
}

func TestHeldRecordsSurviveKillAfterSwitchToMemoryDurability(t *testing.T) {
	h := newHeldLog(t)
	appendOne(t, h.Log, 0, batch(1, kv{"key", "held, and not in the journal"}))
	o := *h.Options()
	o.AckAfterSync = false
	if h.SetOptions(o); len(h.afterKill()) != 4 {
		t.Errorf("got %v", h.afterKill())
	}
}

// TestHeldRecordsOfOfflineLogSurvivePowerCut covers the operations that sync a log by name, and then rely on its files.
func TestHeldRecordsOfOfflineLogSurvivePowerCut(t *testing.T) {
	for name, leave := range map[string]func(*Log) error{
		"shutdown": func(l *Log) error { return l.dir.Close() },
		"reopen":   func(l *Log) error { return l.dir.CloseOffline(l) },
		"stray": func(l *Log) error {
			_, err := l.dir.PrepareStray(l, l.id)
			return err
		},
	} {
		h := newHeldLog(t)
		h.hold()
		h.fail(errors.New("damage in an old segment"))
		if err := leave(h.Log); err != nil {
			t.Fatal(name, err)
		}
		for seed := range uint64(20) {
			crash := h.memory.Crash(rand.New(rand.NewPCG(seed, 1)))
			if size, err := crash.Size(h.active().path + logSuffix); size != h.Size() {
				t.Errorf("%s: the file has %d of %d bytes: %v", name, size, h.Size(), err)
				break
			}
		}
	}
}

func TestTailIsWrittenAndFreedAfterDelay(t *testing.T) {
	h := newHeldLog(t)
	pool := memory.NewPool(4 * vfs.MaxTail)
	h.dir.tails.memory = pool
	if h.hold(); pool.Used() != vfs.MaxTail {
		t.Errorf("the tail is charged with %d bytes", pool.Used())
	}
	if h.rt.run(); h.fileSize() != h.Size() || pool.Used() != 0 {
		t.Errorf("the file has %d of %d bytes, and %d bytes are charged", h.fileSize(), h.Size(), pool.Used())
	}
	pool.Add(3 * vfs.MaxTail)
	if appendOne(t, h.Log, 0, batch(1, kv{"key", "value"})); h.fileSize() != h.Size() {
		t.Error("a record is held although memory is short")
	}
}

func TestScrubSeesHeldRecords(t *testing.T) {
	h := newHeldLog(t)
	h.hold()
	for s, done := h.Scrub(false), false; !done; {
		_, done = s.Step(1 << 20)
	}
	if f := h.active().flaw.Load(); f != nil || h.Offline() {
		t.Errorf("the scrub found %+v", f)
	}
}

func TestFailedWriteOfTailLosesNothing(t *testing.T) {
	for _, err := range []error{syscall.EIO, vfs.ErrNoSpace} {
		h := newHeldLog(t)
		h.hold()
		h.disk.Add(vfs.Rule{Op: "write", Name: "*.log", Err: err, Partial: true})
		if h.rt.run(); h.dir.Failed() == nil || h.dir.Close() == nil || len(h.afterKill()) != 4 {
			t.Errorf("%v: the directory has failed with %v, and has %v", err, h.dir.Failed(), h.afterKill())
		}
	}
}

// TestLoneAppendsRunTheirOwnRounds starts with one writer, and then lets three compete for the rounds.
func TestLoneAppendsRunTheirOwnRounds(t *testing.T) {
	d, err := OpenDirectory(loop.Real(), vfs.OS(false), t.TempDir(), DirectoryConfig{NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	write := func(partition int32, enough func(appends, own int) bool) {
		l, _, err := d.OpenLog(kafka.TopicPartition{Topic: "lone", Partition: partition}, ordersA, smallSegments())
		if err != nil {
			t.Error(err)
			return
		}
		durable := make(chan int64, 1)
		l.OnDurable(func(end int64) { durable <- end })
		for appends, own := 0, 0; !enough(appends, own); appends++ {
			if err := l.AppendAsLeader(0, 1, []*Append{{Batch: batch(1, kv{"key", "value"})}}); err != nil || appends == 10_000 {
				t.Errorf("%d of %d appends ran their own round: %v", own, appends, err)
				return
			}
			if d.FlushAlone(l) {
				d.RunRound()
				own++
			}
			if end := <-durable; end != l.End() {
				t.Errorf("durable up to %d of %d", end, l.End())
			}
		}
	}
	write(0, func(_, own int) bool { return own == 10 })
	var writers sync.WaitGroup
	for partition := range int32(3) {
		writers.Go(func() { write(partition+1, func(appends, _ int) bool { return appends == 100 }) })
	}
	writers.Wait()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
}
