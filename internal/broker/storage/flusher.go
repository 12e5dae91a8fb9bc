package storage

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
)

// Group commit.
//
// The simple approach is to sync a log's file after each append. A disk completes perhaps a thousand syncs a second, so
// a thousand appends a second would be the limit for the whole broker. But one sync covers everything that was written
// before it, and a disk syncs several files at once almost as fast as one. So the flusher works in rounds: each round
// takes all logs that were appended to, syncs their files together, and then publishes how far each log is durable.
//
// A busy flusher leaves the responses, and the copying of large frames, to the other cores (workers.go).
//
// If a log has little new data, the flusher writes this data to the directory's journal instead, which needs only one
// sync for all logs.
//
// There is no flush interval to tune. Appends that arrive during a round are covered by the next round, so a slow disk
// gets large groups and a fast one small groups.
//
// One refinement is needed. Producers that keep several requests in flight send the next ones when they have received
// their responses, and those requests arrive shortly after one another. A round that started with the first of them
// would sync a group of one while all others wait for the round after it: two syncs where one would do. So a round may
// linger (delay its start) until it has half as many appends as were in flight during the last round, but for no longer
// than half of the last round's duration. The broker then processes the other half of the appends while the disk is
// busy with the first half. No round lingers if appends arrive one at a time, or after a large round on a local disk (writeback.go).
//
// A log's durable end may only advance over bytes that were written before the sync began. Each round therefore clears
// the log's dirty mark first, then reads the log's end, and then collects the files. An append that comes later sets
// the mark again and is covered by the next round.
//
// Network volumes.
//
// A cloud's volume takes about a millisecond for any write, runs many writes at once, and caps the bytes per second. The
// flusher recognizes one by the time of its small writes (latency.go), and then chooses by the bytes in flight:
//
//   - Under a light load, latency is the limit. An append would wait for the round in progress and then for its own, so
//     rounds overlap: the next one begins as soon as this one has its frame. The journal also takes bursts, which are
//     appends above journalLimit, because it needs one write where a growing file needs three.
//   - Under more load, bandwidth is the limit. Smaller rounds would only send more logs through the journal, whose second
//     copy halves that bandwidth. So one round runs at a time, as on a local disk. If that copy shrinks, the
//     journal compresses it, and more counts as a light load (compression.go). If waiting for all appends in flight
//     avoids the copy, rounds do that instead (gather.go).
//
// A round has two steps (round.go). It collects its jobs and gives its frame a place in the journal; only one round does
// that at a time. Then it waits for the disk. Four rules keep overlapping rounds safe:
//
//   - A log has a submitted end beside its durable one, and its next frame continues there. Only frames move that end. A
//     frame must never continue a sync of the log's own files that is still in flight, or a power cut could keep the frame,
//     lose the bytes before it, and leave a gap that looks like damage.
//   - A frame counts only once all frames before it are written, and a sync has followed (journal/write.go). So the round that
//     publishes an end has made everything below it durable, whichever round gets there first.
//   - A failed write fails the frames after it, and voids all submitted ends. Their logs' own files are synced instead.
//   - A change of the journal's file, and the frames for a truncation, a compaction or an erasure, wait for all frames in flight.
//
// The price is in recovery. A frame records which frames were synced before it was written, and that is how damage is told
// from a torn write. Frames that were in flight together cannot vouch for each other. So if the disk damages the frames
// of the last maxRounds rounds before a crash, that looks like a torn end. With one round at a time, it is the last round.

const (
	// journalLimit is the most new data of a log that a round writes to the journal. Syncing a file that has grown takes
	// at least two disk operations, in which common disks write about this much. Above it, the second copy costs more.
	journalLimit = 64 << 10
	// journalAfter is the number of syncs of logs after which a directory begins to use its journal.
	journalAfter = 32
	// lightLoad is the most bytes in flight at which rounds wait for a network volume's latency, and not for its
	// bandwidth. It is about half of what such a volume writes during one sync of a file that has grown.
	lightLoad = 256 << 10
	// maxRounds is the most rounds in flight. A fourth gains little, and at 1 ms a write, four would use more than the
	// 3,000 requests a second that common volumes allow.
	maxRounds = 3
	// maxExpected is the number of waiting appends at which a round starts immediately, unless it gathers.
	maxExpected = 64
	// minLinger and maxLinger bound how long a round lingers.
	minLinger = 20 * time.Microsecond
	maxLinger = 150 * time.Microsecond
	// loneRounds is the number of rounds in a row with a single append after which FlushAlone expects another one.
	loneRounds = 4
)

// flusher syncs the logs of a directory in groups. It decides when a round begins; round.go has what a round does.
type flusher struct {
	runtime    loop.Runtime
	fs         vfs.FS
	health     *health
	journal    *journal.Journal
	workers    *loop.Pool
	afterRound func() // Directory.checkpointIfBusy
	maxLogs    int    // the maximum number of logs per round, since a round keeps their files open

	mu        sync.Mutex // guards the fields below
	dirty     []*Log     // logs for the next round
	idle      []*round   // the last one is used next
	next      *round     // the round that is lingering, queued or collecting, or nil; whoever starts it may read this without mu
	inFlight  int        // rounds that are past collecting
	alone     bool       // one of these rounds lets no other begin
	gathering gathering

	waiting    atomic.Int32  // appends since the last round began
	taken      atomic.Int32  // appends of the rounds that have begun and not ended
	takenBytes atomic.Int64  // their bytes
	expected   atomic.Int32  // the number of waiting appends at which a round starts immediately
	linger     atomic.Int64  // the maximum time that the next round lingers
	lingers    atomic.Uint64 // how many rounds have lingered
	lingering  atomic.Uint64 // the number of the one that lingers now, or 0
	busy       atomic.Bool   // see Directory.Busy
	lone       atomic.Int32  // how many rounds in a row had a single append

	latency diskLatency
	load    loadMeter
	times   loop.Timings            // how long each round of syncs took
	bytes   [pathCount]atomic.Int64 // see Directory.Flushes

	// Only the round that is collecting uses these.
	rounds      int // how many more logs are synced without the journal
	compression compression
}

// init gives the first round the directory's loop, and each other round a loop of the given name.
func (f *flusher) init(d *Directory, events loop.Loop, name string) {
	f.health, f.journal, f.afterRound = &d.health, d.journal, d.checkpointIfBusy
	f.rounds = journalAfter
	f.load.runtime = f.runtime
	for range maxRounds - 1 {
		f.idle = append(f.idle, newRound(f, f.runtime.Loop(name)))
	}
	f.idle = append(f.idle, newRound(f, events))
}

// Flush schedules a sync of the log and returns immediately. When the data is durable, the flusher calls the function
// that was set with Log.OnDurable.
func (d *Directory) Flush(l *Log) { d.flusher.schedule(l, 1) }

// FlushAppends is like Flush, for several appends whose clients each wait for a response. The flusher uses the count to
// decide how long a round lingers.
func (d *Directory) FlushAppends(l *Log, appends int) { d.flusher.schedule(l, appends) }

// Flushes returns how long the rounds of syncs took, and how many bytes they made durable. The count omits bytes whose
// segment was rolled before a round synced them, and a log's first round after a start or a truncation.
func (d *Directory) Flushes() (loop.Latencies, int64) {
	var total int64
	for path := range pathCount {
		total += d.Flushed(path)
	}
	return d.flusher.times.Load(), total
}

// Flushed returns how many bytes became durable in one way.
func (d *Directory) Flushed(path FlushPath) int64 { return d.flusher.bytes[path].Load() }

// FlushAlone is like Flush, for a caller that would only wait for the sync. If appends arrive one at a time, it leaves
// the round to the caller, which saves two switches between threads. It then returns true, and the caller must call
// RunRound as soon as it holds no locks.
func (d *Directory) FlushAlone(l *Log) (mustRun bool) {
	f := &d.flusher
	if f.lone.Load() < loneRounds {
		f.schedule(l, 1)
		return false
	}
	waiting := f.waiting.Add(1)
	if mustRun = f.markDirty(l); !mustRun {
		f.endLingerIfDue(waiting)
	}
	return mustRun
}

// RunRound runs the round that FlushAlone has left to the caller.
func (d *Directory) RunRound() {
	if r := d.flusher.next; r.collect() {
		r.complete()
	}
}

func (f *flusher) schedule(l *Log, appends int) {
	if waiting := f.waiting.Add(int32(appends)); f.markDirty(l) {
		f.startRound()
	} else {
		f.endLingerIfDue(waiting)
	}
}

// markDirty makes a later round sync the log. If it returns true, the caller must start that round.
func (f *flusher) markDirty(l *Log) (start bool) {
	if l.dirty.Swap(true) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dirty = append(f.dirty, l)
	return f.chooseNext()
}

// chooseNext chooses the next round, if one is needed and may begin. If it returns true, the caller must start that
// round. The caller holds mu.
func (f *flusher) chooseNext() (start bool) {
	if len(f.dirty) == 0 || f.next != nil || f.alone || len(f.idle) == 0 {
		return false
	}
	last := len(f.idle) - 1
	f.next, f.idle = f.idle[last], f.idle[:last]
	return true
}

func (f *flusher) endLingerIfDue(waiting int32) {
	if number := f.lingering.Load(); number != 0 && waiting >= f.expected.Load() {
		f.endLinger(number)
	}
}

// startRound queues the next round, now or after lingering.
func (f *flusher) startRound() {
	r := f.next // read before lingering is set: after that, another goroutine may start the round
	if f.waiting.Load() >= f.expected.Load() {
		r.loop.Do(r.start)
		return
	}
	number := f.lingers.Add(1)
	f.lingering.Store(number)
	r.loop.After(time.Duration(f.linger.Load()), func() { f.endLinger(number) })
	if f.waiting.Load() >= f.expected.Load() {
		f.endLinger(number) // the appends came before f.lingering was set, so schedule did not end the wait
	}
}

// endLinger queues the round with the given number, if it still lingers. Several goroutines may call it; one of them succeeds.
func (f *flusher) endLinger(number uint64) {
	if f.lingering.CompareAndSwap(number, 0) {
		f.next.loop.Do(f.next.start)
	}
}

// take hands the dirty logs to a round, and keeps the round's empty list for the next ones.
func (f *flusher) take(r *round) {
	r.appends = f.waiting.Swap(0)
	f.taken.Add(r.appends)
	f.mu.Lock()
	defer f.mu.Unlock()
	r.logs, f.dirty = f.dirty, r.logs[:0]
	if len(r.logs) > f.maxLogs {
		f.dirty = append(f.dirty, r.logs[f.maxLogs:]...)
		r.logs = r.logs[:f.maxLogs]
	}
	r.overlaps, r.gathers = f.inFlight > 0, f.gathering.active()
}

// nextLimit returns the most bytes of a log that the collecting round may write to the journal.
func (f *flusher) nextLimit(far bool, light int64, logs int) int {
	if f.rounds >= logs {
		f.rounds -= logs
		return 0
	}
	f.rounds = 0
	if far {
		return int(light)
	}
	return journalLimit
}

// collected records that a round has its jobs, and starts the next round if that need not wait for it.
func (f *flusher) collected(r *round) {
	f.mu.Lock()
	f.next, f.alone = nil, r.alone
	f.inFlight++
	start := f.chooseNext()
	f.mu.Unlock()
	if start {
		f.startRound()
	}
}

// synced decides who announces the logs that a round has just made durable.
func (f *flusher) synced() { f.busy.Store(f.taken.Load()+f.waiting.Load() > quietAppends) }

// ended learns from a round how long the next ones should linger, and starts one if appends are waiting.
func (f *flusher) ended(r *round, took time.Duration) {
	f.times.Add(took)
	f.load.roundEnded(r.began.Add(took), took, r.bytes, r.journaled, int(r.appends))
	if r.gathers {
		f.load.roundGathered(took)
	}
	f.takenBytes.Add(-r.bytes)
	others := f.taken.Add(-r.appends)
	if r.appends > 1 || r.overlaps || others > 0 {
		f.lone.Store(0)
	} else if r.appends == 1 && f.lone.Load() < loneRounds {
		f.lone.Add(1)
	}
	f.mu.Lock()
	f.planLinger(r, took, r.appends+others+f.waiting.Load())
	f.inFlight--
	f.alone = f.alone && !r.alone
	f.idle = append(f.idle, r)
	start := f.chooseNext()
	f.mu.Unlock()
	if start {
		f.startRound()
	}
}

// planLinger sets for how many of the appends in flight the next round waits, and for how long. The caller holds mu.
func (f *flusher) planLinger(r *round, took time.Duration, appends int32) {
	groups := int32(2)
	if !r.alone {
		groups = maxRounds + 1
	}
	expected := min((appends+groups-1)/groups, maxExpected)
	linger := min(max(took/2, minLinger), maxLinger)
	if r.writesBack {
		expected = 0
	}
	f.gathering.learn(r, max(len(r.logs), len(f.dirty)), appends)
	if f.gathering.active() {
		expected, linger = f.gathering.appends, maxGather
	}
	f.expected.Store(expected)
	f.linger.Store(int64(linger))
}
