package storage

import (
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/broker/storage/journal"
)

// cutPower checks that a power cut keeps all durable records.
func (b *busyLogs) cutPower() {
	var durable []int64
	for _, l := range b.logs {
		durable = append(durable, l.Durable())
	}
	b.disk.Memory = b.disk.Crash(b.rt.rand)
	b.open()
	for i, l := range b.logs {
		if l.End() < durable[i] {
			b.t.Fatalf("log %d ends at %d, but was durable up to %d", i, l.End(), durable[i])
		}
	}
}

// rest lets time pass with only the periodic upkeep.
func (b *busyLogs) rest(duration time.Duration) {
	for range duration / (5 * time.Second) {
		b.rt.advance(5 * time.Second)
		check(b.t, b.d.RemoveDeleted(0))
	}
}

func TestPowerCutsDuringLongPasses(t *testing.T) {
	t.Parallel()
	b := newBusyLogs(t, 300)
	b.disk.total = 200 << 20
	for cut := range 4 {
		b.produce(time.Duration(2000+700*cut) * time.Millisecond)
		b.rest(time.Duration(cut%2) * 2 * journal.SpareLifetime)
		b.cutPower()
		b.rest(2 * journal.EarlierDelay)
	}
}

func TestFirstAppendsAfterCleanStartUseJournal(t *testing.T) {
	b := newBusyLogs(t, 200)
	b.produce(time.Second)
	check(t, b.d.Close())
	b.open()
	b.disk.syncs = 0
	b.produce(200 * time.Millisecond)
	if b.disk.syncs > 0 {
		t.Fatalf("%d segments were synced", b.disk.syncs)
	}
	b.cutPower()
}

func TestOverloadDelaysRoundsUntilDiskIsEnlarged(t *testing.T) {
	t.Parallel()
	b := newBusyLogs(t, 1000)
	b.disk.total, b.disk.syncTime = 200<<20, 10*time.Millisecond
	var rates []int64
	for range 40 {
		before := b.d.flushedBytes()
		b.produce(time.Second)
		rates = append(rates, (b.d.flushedBytes()-before)>>10)
	}
	if slices.Min(rates) < rates[0]/10 {
		t.Errorf("the producer nearly stalled; KiB in each second: %v", rates)
	}
	limit, delayed := b.d.JournalLimit()
	size, _ := b.d.Journal()
	if direct := b.d.Flushed(PathSegments); direct > 0 || delayed == 0 || size > limit || !b.d.Load().JournalFull {
		t.Fatalf("%d bytes missed the journal of %d bytes, and rounds waited for %v: %+v", direct, size, delayed, b.d.Load())
	}
	b.disk.total *= 10
	check(t, b.d.RemoveDeleted(0))
	b.produce(30 * time.Second)
	if _, now := b.d.JournalLimit(); now != delayed || b.d.Load().JournalFull {
		t.Fatalf("on a larger disk, rounds waited for %v", now-delayed)
	}
}

func TestJournalGivesSpaceBack(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(*busyLogs){
		"the load ends":     func(b *busyLogs) { b.rest(journal.SpareLifetime + 5*journal.PassTime) },
		"the disk fills up": func(b *busyLogs) { b.disk.free = 0; b.rest(3 * journal.PassTime) },
	} {
		b := newBusyLogs(t, 50)
		b.produce(6 * time.Second)
		busy, _ := b.d.Journal()
		event(b)
		if size, used := b.d.Journal(); busy < 4<<20 || size > 2*journal.FirstFileSize || used > journal.FirstFileSize {
			t.Errorf("%s: the journal went from %d to %d bytes, of which %d are used", name, busy, size, used)
		}
		b.produce(time.Second)
		b.cutPower()
	}
}

func TestPassWaitsForTruncation(t *testing.T) {
	b := newBusyLogs(t, 20)
	b.produce(200 * time.Millisecond)
	held := b.logs[0]
	held.truncating, b.logs = true, b.logs[1:]
	b.produce(time.Second)
	_, before := b.d.Journal()
	if before < b.d.Flushed(PathJournal) {
		t.Fatal("the file was freed although one of its logs is not synced")
	}
	held.truncating = false
	b.rt.advance(time.Second)
	if _, used := b.d.Journal(); used >= before || held.syncedEnd() < held.End() {
		t.Fatal("the pass has not come back to the log")
	}
}
