package usage

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

var (
	orders      = kafka.TopicID{1}
	writeOrders = Use{Topic: orders, Access: Writes}
	readOrders  = Use{Topic: orders, Access: Reads}
)

// watcher is a node's ledger, with its clock and its metadata.
type watcher struct {
	*Ledger
	now   time.Time
	image *metadata.Image
}

func newWatcher() *watcher {
	w := &watcher{Ledger: NewLedger(), now: time.Unix(1e9, 0), image: metadata.Empty()}
	w.apply(&metadata.RegisterBroker{Broker: metadata.Broker{ID: 1, RaftID: 1}})
	w.apply(&metadata.TopicRecord{Name: "orders", ID: orders})
	return w
}

func (w *watcher) apply(r metadata.Record) {
	delta := w.image.Delta()
	delta.Replay(w.image.Offset()+1, r)
	w.image = delta.Image()
	w.Tick(w.now, w.image)
}

func (w *watcher) run(d time.Duration) {
	for range d / TickInterval {
		w.now = w.now.Add(TickInterval)
		w.Tick(w.now, w.image)
	}
}

func (w *watcher) visit(clientID string, u Use) {
	m := w.Open("alice", clientID, "")
	m.Use(w.now, u, 1, 100)
	m.Close()
}

func (w *watcher) report() wire.TopicUseReport {
	return w.TopicUse(w.now, w.image, []kafka.TopicID{orders}, true)
}

func (w *watcher) quiet() time.Duration {
	return time.Duration(w.report().Topics[0].QuietMs) * time.Millisecond
}

func (w *watcher) restart(pause time.Duration, state []byte, previous int64) {
	w.Ledger, w.now = NewLedger(), w.now.Add(pause)
	w.Restore(w.now, state, previous)
	w.Tick(w.now, w.image)
}

func heapInUse() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestAMillionClientIDsNeedBoundedMemoryAndPushOutNoSteadyClient(t *testing.T) {
	w, before := newWatcher(), heapInUse()
	steady, late := w.Open("alice", "steady", ""), w.Open("alice", "late", "")
	steady.Use(w.now, readOrders, 0, 0)
	w.run(TickInterval)
	letters := strings.NewReplacer("0", "g", "1", "h", "2", "i", "3", "j", "4", "k", "5", "l", "6", "m", "7", "n", "8", "o", "9", "p")
	for i := range 1_000_000 {
		w.visit(letters.Replace(fmt.Sprint(i)), writeOrders) // these ids do not fold
		if i%125_000 == 0 {
			steady.Use(w.now, readOrders, 0, 0)
			if i >= 500_000 {
				late.Use(w.now, writeOrders, 1000, 1<<20)
			}
			w.run(TickInterval)
		}
	}
	grown := heapInUse() - before
	t.Logf("the ledger has grown by %d kB", grown>>10)
	report := w.report()
	clients := report.Topics[0].Clients
	if grown > 32<<20 || len(clients) > MaxUses+spareUses || !report.Forgotten || w.Forgotten() < 900_000 {
		t.Errorf("%d bytes, %d rows, %d forgotten (%v)", grown, len(clients), w.Forgotten(), report.Forgotten)
	}
	if clients[0].ClientID != "late" || clients[1].ClientID != "steady" {
		t.Errorf("the first rows are %+v", clients[:2])
	}
	w.now = w.now.Add(recent)
	if w.report().Forgotten {
		t.Error("the report stays incomplete")
	}
}

func TestInstancesKeepTheirIDsUntilTheyAreTooManyOrLongGone(t *testing.T) {
	w := newWatcher()
	expect := func(exact int) {
		t.Helper()
		report := w.report()
		clients := report.Topics[0].Clients
		i := slices.IndexFunc(clients, func(c wire.ClientUse) bool { return c.Folded })
		if len(clients) != exact+1 || i < 0 || clients[i].ClientID != "app-*" || report.Forgotten {
			t.Fatalf("want %d exact rows and a folded one, got %+v", exact, report)
		}
	}
	for i := range 1000 {
		w.visit(fmt.Sprint("app-", i), writeOrders)
	}
	expect(MaxExact)
	w.run(time.Minute)
	w.visit("app-1000", writeOrders)
	expect(MaxExact)
	if first := w.report().Topics[0].Clients[0]; first.ClientID != "app-1000" && !first.Folded {
		t.Errorf("a new instance has not replaced one that has gone: %+v", first)
	}
	w.run(2 * foldAfter)
	expect(0)
	w.now = w.now.Add(remembered)
	w.run(TickInterval)
	if topic := w.report().Topics[0]; len(topic.Clients) > 0 || topic.WriteAgeMs < remembered.Milliseconds() {
		t.Errorf("got %+v", topic)
	}
}

func TestOnlyWatchedTimeCountsAsQuiet(t *testing.T) {
	const watched, epoch, day = 2 * time.Hour, 7, 24 * time.Hour
	stop := func(w *watcher) []byte { return w.Save(w.now, epoch, true) }
	crash := func(w *watcher) []byte {
		state := w.Save(w.now, epoch, false)
		w.run(5 * time.Minute)
		return state
	}
	node := func(id kafka.NodeID, disk uint64) metadata.Record {
		return &metadata.RegisterBroker{Broker: metadata.Broker{ID: id, RaftID: disk}}
	}
	for _, c := range []struct {
		event string
		do    func(*watcher)
		want  time.Duration
	}{
		{"a commit", func(w *watcher) { w.visit("c", Use{orders, Commits, "g"}) }, watched},
		{"a read", func(w *watcher) { w.visit("c", readOrders) }, 0},
		{"a write by the node", func(w *watcher) { w.NodeWrote(w.now, orders, "", 0, 0) }, 0},
		{"a restart", func(w *watcher) { w.restart(day, stop(w), epoch) }, watched},
		{"a crash", func(w *watcher) { w.restart(time.Minute, crash(w), epoch) }, watched},
		{"a copy of a running node's disk", func(w *watcher) { w.restart(day, crash(w), epoch) }, 0},
		{"a copy of a stopped node's disk", func(w *watcher) { w.restart(10*day, stop(w), epoch) }, 0},
		{"a run of an older version", func(w *watcher) { w.restart(time.Minute, stop(w), epoch+1) }, 0},
		{"a clock that was set back", func(w *watcher) { w.restart(-day, stop(w), epoch) }, 0},
		{"a clock that jumps", func(w *watcher) { w.now = w.now.Add(40 * day) }, watched + maxStep},
		{"a missing file", func(w *watcher) { w.restart(0, nil, epoch) }, 0},
		{"a damaged file", func(w *watcher) { w.restart(0, []byte(strings.Replace(string(stop(w)), ":72", ":92", 1)), epoch) }, 0},
		{"a node that joins", func(w *watcher) { w.apply(node(2, 2)) }, watched},
		{"a node that restarts", func(w *watcher) { w.apply(node(1, 1)) }, watched},
		{"a node with a new disk", func(w *watcher) { w.apply(node(1, 9)) }, 0},
		{"a node that was replaced during a stop", func(w *watcher) {
			state := stop(w)
			w.apply(node(1, 9))
			w.restart(0, state, epoch)
		}, 0},
		{"a node that is removed", func(w *watcher) { w.apply(&metadata.UnregisterBroker{ID: 1, Epoch: w.image.Broker(1).Epoch}) }, 0},
		{"a topic that comes back", func(w *watcher) {
			w.apply(&metadata.RemoveTopic{ID: orders})
			w.apply(&metadata.TopicRecord{Name: "orders", ID: orders})
		}, 0},
	} {
		w := newWatcher()
		w.run(watched)
		c.do(w)
		if got := w.quiet(); got != c.want || w.report().Topics[0].Joined {
			t.Errorf("after %s, the topic is quiet for %v, want %v", c.event, got, c.want)
		}
	}
}

func TestTheSavedStateNeverCallsAUsedTopicQuiet(t *testing.T) {
	w := newWatcher()
	w.run(2 * time.Hour)
	w.Save(w.now, 1, false)
	w.visit("c", readOrders)
	if !w.MustSave() {
		t.Fatal("the use of a quiet topic makes no save due")
	}
	w.run(SaveInterval)
	state := w.Save(w.now, 1, false)
	w.visit("c", readOrders)
	if w.MustSave() {
		t.Error("the use of a busy topic makes a save due")
	}
	w.visit("c", writeOrders)
	if !w.MustSave() {
		t.Error("the first write makes no save due")
	}
	w.restart(time.Minute, state, 1)
	if got := w.report().Topics[0]; got.QuietMs != 0 || got.ReadAgeMs != (SaveInterval+time.Minute).Milliseconds() {
		t.Errorf("got %+v", got)
	}
}

func TestARestartIsReportedWhileClientsCanBeMissing(t *testing.T) {
	w := newWatcher()
	expect := func(want time.Duration) {
		t.Helper()
		if got := w.report().Topics[0].RestartAgeMs; got != want.Milliseconds() {
			t.Errorf("got %d ms, want %v", got, want)
		}
	}
	w.run(time.Minute)
	expect(0)
	w.restart(time.Second, w.Save(w.now, 1, true), 1)
	w.run(time.Minute)
	expect(time.Minute)
	w.run(remembered)
	expect(0)
}

func TestCountingAUseNeedsNeitherMemoryNorTheLedger(t *testing.T) {
	w := newWatcher()
	m := w.Open("alice", "c", "")
	m.Use(w.now, writeOrders, 1, 100)
	w.run(time.Minute)
	w.mu.Lock()
	defer w.mu.Unlock()
	before := m.tallies[writeOrders]
	if n := testing.AllocsPerRun(100, func() { m.Use(w.now, writeOrders, 1, 100) }); n > 0 || m.tallies[writeOrders] != before {
		t.Errorf("%v allocations", n)
	}
}

// BenchmarkUse measures what the counting adds to a request for one topic.
func BenchmarkUse(b *testing.B) {
	m := NewLedger().Open("alice", "c", "")
	b.ReportAllocs()
	for b.Loop() {
		m.Use(time.Now(), writeOrders, 1, 100)
	}
}
