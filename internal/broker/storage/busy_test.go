package storage

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// busyRuntime runs functions in the order of their virtual times. One that sleeps holds up only its own loop.
type busyRuntime struct {
	*manualRuntime
	events []busyEvent
}

type busyEvent struct {
	at   time.Time
	loop *busyLoop
	run  func()
}

type busyLoop struct {
	rt    *busyRuntime
	until time.Time
}

func (r *busyRuntime) Loop(string) loop.Loop { return &busyLoop{rt: r} }
func (r *busyRuntime) Sleep(d time.Duration) { r.now = r.now.Add(d) }
func (l *busyLoop) Do(f func())              { l.After(0, f) }

func (l *busyLoop) After(d time.Duration, f func()) func() {
	l.rt.events = append(l.rt.events, busyEvent{l.rt.now.Add(d), l, f})
	return func() {}
}

func (r *busyRuntime) advance(d time.Duration) {
	end := r.now.Add(d)
	for len(r.events) > 0 {
		slices.SortStableFunc(r.events, func(a, b busyEvent) int { return a.at.Compare(b.at) })
		e := r.events[0]
		if e.at.After(end) {
			break
		}
		if e.at.Before(e.loop.until) {
			r.events[0].at = e.loop.until
			continue
		}
		r.events, r.now = r.events[1:], e.at
		e.run()
		e.loop.until = r.now
	}
	r.now = end
}

// busyDisk counts the syncs of segments, which take virtual time.
type busyDisk struct {
	*vfs.Memory
	rt          *busyRuntime
	total, free int64
	syncTime    time.Duration
	syncs       int
}

func (d *busyDisk) Usage(string) (total, free int64, err error) { return d.total, d.free, nil }

func (d *busyDisk) SyncFiles(files []vfs.File) error {
	for _, f := range files {
		if strings.HasSuffix(f.Name(), logSuffix) {
			d.syncs++
			d.rt.Sleep(d.syncTime)
		}
	}
	return d.Memory.SyncFiles(files)
}

// busyLogs is a directory on a large disk, with a steady load over its logs.
type busyLogs struct {
	t     *testing.T
	rt    *busyRuntime
	disk  *busyDisk
	d     *Directory
	logs  []*Log
	batch record.Batch
}

func newBusyLogs(t *testing.T, count int) *busyLogs {
	b := &busyLogs{t: t, rt: &busyRuntime{manualRuntime: newManualRuntime(1)}, logs: make([]*Log, count)}
	b.disk = &busyDisk{Memory: vfs.NewMemory(), rt: b.rt, total: 1 << 40, free: 1 << 40}
	b.batch = batch(1, kv{"key", strings.Repeat("v", 250)})
	b.open()
	return b
}

func (b *busyLogs) open() {
	b.rt.events = nil
	b.d = openDirectory(b.t, b.rt, b.disk)
	var all []*Opening
	for i := range b.logs {
		all = append(all, &Opening{Partition: partitionNumber(i), ID: ordersA, Options: DefaultOptions()})
	}
	b.d.openGroup(all)
	for i, o := range all {
		if b.logs[i] = o.Log; o.Err != nil || o.Report.Damaged {
			b.t.Fatal(o.Err, o.Report)
		}
	}
}

// produce sends requests for 100 random logs. Each waits for the last one, and for 50 ms. It returns the most syncs of
// segments during one request.
func (b *busyLogs) produce(duration time.Duration) (burst int) {
	for end := b.rt.now.Add(duration); b.rt.now.Before(end); {
		syncs := b.disk.syncs
		var l *Log
		for range 100 {
			l = b.logs[b.rt.rand.IntN(len(b.logs))]
			mustAppend(b.t, l, 0, b.batch)
		}
		for b.rt.advance(50 * time.Millisecond); l.Durable() < l.End(); {
			check(b.t, b.d.Failed())
			b.rt.advance(time.Millisecond)
		}
		burst = max(burst, b.disk.syncs-syncs)
	}
	return burst
}

func TestGrowthOfSyncsWithBusyLogs(t *testing.T) {
	t.Parallel()
	measure := func(logs int) (syncs, burst int) {
		b := newBusyLogs(t, logs)
		burst = b.produce(15 * time.Second)
		return b.disk.syncs, burst
	}
	fewSyncs, fewBurst := measure(400)
	manySyncs, manyBurst := measure(3000)
	t.Logf("syncs: %d and %d; at once: %d and %d", fewSyncs, manySyncs, fewBurst, manyBurst)
	if fewSyncs == 0 || manySyncs > 2*fewSyncs || manyBurst > 2*fewBurst {
		t.Fatal("the syncs grow with the number of logs")
	}
}
