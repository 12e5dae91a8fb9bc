package storage

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Group commit.
//
// The simple approach is to sync a log's file after each append. A disk completes perhaps a thousand syncs a second, so
// a thousand appends a second would be the limit for the whole broker. But one sync covers everything that was written
// before it, and a disk syncs several files at once almost as fast as one. So the flusher works in rounds: each round
// takes all logs that were appended to, syncs their files together, and then publishes how far each log is durable.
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
// busy with the first half. If appends arrive one at a time, no round lingers.
//
// A log's durable end may only advance over bytes that were written before the sync began. Each round therefore clears
// the log's dirty mark first, then reads the log's end, and then collects the files. An append that comes later sets
// the mark again and is covered by the next round.

const (
	// journalLimit is the most new data of a log that a round writes to the journal. Syncing a file that has grown takes
	// at least two disk operations, in which common disks write about this much. Above it, the second copy costs more.
	journalLimit = 64 << 10
	// maxExpected is the number of waiting appends at which a round always starts immediately.
	maxExpected = 64
	// minLinger and maxLinger bound how long a round lingers.
	minLinger = 20 * time.Microsecond
	maxLinger = 150 * time.Microsecond
	// loneRounds is the number of rounds in a row with a single append after which FlushAlone expects another one.
	loneRounds = 4
)

// flusher syncs the logs of a directory in groups. At most one round is lingering, queued or running at a time.
type flusher struct {
	runtime   loop.Runtime
	loop      loop.Loop
	fs        vfs.FS
	health    *health
	journal   *journal
	round     func() // f.run; stored, because each new method value allocates
	lingerEnd func() // f.endLinger; stored for the same reason
	maxLogs   int    // the maximum number of logs per round, since a round keeps their files open

	mu      sync.Mutex // guards the fields below
	dirty   []*Log     // logs for the next round
	spare   []*Log     // the slice of the last round, to be reused
	running bool       // a round is lingering, queued or running

	waiting   atomic.Int32 // appends since the last round began
	expected  atomic.Int32 // the number of waiting appends at which a round starts immediately
	lingering atomic.Bool
	lone      atomic.Int32 // how many rounds in a row had a single append

	times loop.Timings // how long each round of syncs took
	bytes atomic.Int64 // see Directory.Flushes
	load  loadMeter

	// Used by rounds only.
	linger time.Duration // the maximum time that the next round lingers
	rounds int           // how many more rounds run without the journal
	group  flushGroup
}

// flushGroup is a group of logs that are made durable together.
type flushGroup struct {
	small []flushJob // their records go to the journal
	large []flushJob // their files are synced
	files []vfs.File // the large jobs' files; the group holds a reference to each
	bytes int64      // how many bytes of the active segments the jobs make durable
}

// flushJob is the part of a group that concerns one log.
type flushJob struct {
	log         *Log
	end         int64  // the job makes all records below this offset durable
	generation  uint64 // of the log, to detect a truncation during the round
	active      int64  // base offset of the active segment; the job covers all segments before it
	size        int64  // how many bytes of the active segment the job covers
	filesMade   uint64 // how many files had been created in the log's directory
	syncEntries bool   // the log's directory has entries that are not synced

	// For the journal: file is the active segment's file. length is the number of bytes to copy from it to the
	// journal, from the end of the durable data up to size.
	file   vfs.File
	length int
}

func (f *flusher) init(h *health, j *journal) {
	f.health, f.journal, f.round, f.lingerEnd, f.rounds = h, j, f.run, f.endLinger, journalAfter
	f.load.runtime = f.runtime
}

// Flush schedules a sync of the log and returns immediately. When the data is durable, the flusher calls the function
// that was set with Log.OnDurable.
func (d *Directory) Flush(l *Log) { d.flusher.schedule(l, 1) }

// FlushAppends is like Flush, for several appends whose clients each wait for a response. The flusher uses the count to
// decide how long a round lingers.
func (d *Directory) FlushAppends(l *Log, appends int) { d.flusher.schedule(l, appends) }

// Flushes returns how long the rounds of syncs took, and how many bytes they made durable. The count omits bytes whose
// segment was rolled before a round synced them.
func (d *Directory) Flushes() (loop.Latencies, int64) {
	return d.flusher.times.Load(), d.flusher.bytes.Load()
}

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
func (d *Directory) RunRound() { d.flusher.run() }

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
	start, f.running = !f.running, true
	return start
}

func (f *flusher) endLingerIfDue(waiting int32) {
	if f.lingering.Load() && waiting >= f.expected.Load() {
		f.endLinger()
	}
}

// startRound queues a round, now or after lingering.
func (f *flusher) startRound() {
	if f.waiting.Load() >= f.expected.Load() {
		f.loop.Do(f.round)
		return
	}
	linger := f.linger // read before lingering is set: after that, another goroutine may start the round, which writes f.linger
	f.lingering.Store(true)
	f.loop.After(linger, f.lingerEnd)
	if f.waiting.Load() >= f.expected.Load() {
		f.endLinger() // the appends came before f.lingering was set, so schedule did not end the wait
	}
}

// endLinger queues the lingering round. Several goroutines may call it; one of them succeeds.
func (f *flusher) endLinger() {
	if f.lingering.CompareAndSwap(true, false) {
		f.loop.Do(f.round)
	}
}

// run is one round. It runs on the directory's loop, or in RunRound.
func (f *flusher) run() {
	taken, began := f.waiting.Swap(0), f.runtime.Now()
	f.mu.Lock()
	logs := f.dirty
	f.dirty = f.spare[:0]
	if len(logs) > f.maxLogs {
		f.dirty = append(f.dirty, logs[f.maxLogs:]...)
		logs = logs[:f.maxLogs]
	}
	f.mu.Unlock()

	if f.health.failure.Load() != nil {
		return // running stays true, so there will be no other round
	}
	f.load.roundBegan(began)
	limit := 0
	if f.rounds > 0 {
		if f.rounds--; f.rounds == 0 {
			f.journal.start()
		}
	} else {
		limit = journalLimit
	}
	for _, l := range logs {
		l.dirty.Store(false) // before the end is read; see the top of the file
		l.mu.Lock()
		f.group.add(l, limit)
		l.mu.Unlock()
	}
	if err := f.sync(); err != nil {
		f.health.fail(err)
		return
	}

	took := f.runtime.Now().Sub(began)
	f.times.Add(took)
	f.load.roundEnded(began.Add(took), took, f.group.bytes, int(taken))
	f.bytes.Add(f.group.bytes)
	f.group.bytes = 0
	f.linger = min(max(took/2, minLinger), maxLinger)
	f.expected.Store(min((taken+f.waiting.Load()+1)/2, maxExpected))
	if taken > 1 {
		f.lone.Store(0)
	} else if taken == 1 && f.lone.Load() < loneRounds {
		f.lone.Add(1)
	}
	clear(logs)
	f.mu.Lock()
	f.spare = logs[:0]
	f.running = len(f.dirty) > 0
	again := f.running
	f.mu.Unlock()
	if again {
		f.startRound()
	}
}

// sync makes the group durable and empties it.
func (f *flusher) sync() error {
	g := &f.group
	if len(g.small) > 0 {
		ok, err := f.journal.commit(g.small)
		if err != nil {
			return err
		}
		if ok {
			if err := g.finishSmall(); err != nil {
				return err
			}
		} else {
			g.enlarge()
		}
	}
	if len(g.large) == 0 {
		return nil
	}
	return g.finishLarge(f.health, g.syncFiles(f.fs))
}

// add adds a log to the group, unless it is closed or being truncated. If the log has at most limit bytes that are not
// durable, those bytes go to the journal. Otherwise, the log's files are synced. The caller holds the log's mutex.
func (g *flushGroup) add(l *Log, limit int) {
	if !l.closed && !l.truncating {
		g.addAlways(l, limit)
	}
}

// addAlways is like add, but does not check whether the log is closed or being truncated.
func (g *flushGroup) addAlways(l *Log, limit int) {
	active := l.active()
	job := flushJob{
		log: l, end: l.end.Load(), generation: l.generation.Load(), active: active.base,
		filesMade: l.filesMade, syncEntries: l.filesMade != l.filesSynced,
	}
	job.size = active.size.Load() // loaded after the end offset, so that it covers all records below that offset
	// An append may have increased the size after the end offset was loaded. The journal entry would then have more
	// records than its end offset indicates, so job.length stays 0 in this case, and the log's own files are synced.
	if l.stable.base == active.base && l.stable.size >= 0 && l.nextEnd.Load() == job.end {
		job.length = int(job.size - l.stable.size)
	}
	file, err := active.acquire()
	if err != nil {
		l.flushLater(err)
		return
	}
	if g.bytes += job.size; l.stable.base == active.base {
		g.bytes -= max(l.stable.size, 0)
	}
	if len(l.unsynced) == 0 && !job.syncEntries && job.length > 0 && job.length <= limit {
		job.file = file
		g.small = append(g.small, job)
		return
	}
	before := len(g.files)
	g.files = append(g.files, file)
	g.addAborted(active)
	for _, s := range l.unsynced {
		if file, err = s.acquire(); err != nil {
			_ = releaseAll(g.files[before:])
			g.files = g.files[:before]
			l.flushLater(err)
			return
		}
		g.files = append(g.files, file)
		g.addAborted(s)
	}
	g.large = append(g.large, job)
}

// addAborted adds the segment's index of aborted transactions. If the index is not open, nothing was written to it
// since the last sync.
func (g *flushGroup) addAborted(s *segment) {
	if f := s.aborted.Load(); f != nil && f.Retain() {
		g.files = append(g.files, f.File)
	}
}

// enlarge turns all small jobs into large ones, so that their own files are synced. It is called if the journal has no
// space for them.
func (g *flushGroup) enlarge() {
	for _, job := range g.small {
		g.files = append(g.files, job.file)
		list := job.log.list()
		g.addAborted(list[findSegment(list, job.active)])
		g.large = append(g.large, job)
	}
	clear(g.small)
	g.small = g.small[:0]
}

// finishSmall publishes the new durable ends of the logs whose records were written to the journal.
func (g *flushGroup) finishSmall() error {
	for i := range g.small {
		if err := g.small[i].file.Release(); err != nil {
			return err
		}
		g.small[i].log.flushed(&g.small[i], false)
	}
	clear(g.small)
	g.small = g.small[:0]
	return nil
}

// finishLarge publishes the new durable ends of the logs whose files have been synced. err is the result of syncFiles.
// If the process had too many open files, finishLarge schedules another flush. It returns any other error.
func (g *flushGroup) finishLarge(h *health, err error) error {
	if released := releaseAll(g.files); err == nil {
		err = released
	}
	clear(g.files)
	g.files = g.files[:0]
	if tooMany := vfs.IsTooManyFiles(err); err != nil && !tooMany {
		return err
	} else if tooMany {
		_ = h.diskError(err)
	}
	for i := range g.large {
		job := &g.large[i]
		if err != nil {
			job.log.dir.Flush(job.log) // nothing was synced, so the next round tries again
		} else {
			job.log.flushed(job, true)
		}
	}
	clear(g.large)
	g.large = g.large[:0]
	return nil
}

func releaseAll(files []vfs.File) (err error) {
	for _, file := range files {
		if released := file.Release(); err == nil {
			err = released
		}
	}
	return err
}

// syncFiles syncs the files of the large jobs. Before that, it syncs the directories in which files were created.
func (g *flushGroup) syncFiles(fs vfs.FS) error {
	var directories []string
	for i := range g.large {
		if g.large[i].syncEntries {
			directories = append(directories, g.large[i].log.path)
		}
	}
	if err := fs.SyncDirs(directories); errors.Is(err, vfs.ErrNotExist) {
		// A log has just been deleted. Sync one directory at a time, and ignore errors for closed logs.
		for i := range g.large {
			if job := &g.large[i]; job.syncEntries {
				if err := fs.SyncDir(job.log.path); err != nil && !job.log.isClosed() {
					return err
				}
			}
		}
	} else if err != nil {
		return err
	}
	if len(g.files) == 0 {
		return nil
	}
	for i, file := range g.files {
		var err error
		if g.files[i], err = withoutTail(file); err != nil {
			return err
		}
	}
	return fs.SyncFiles(g.files)
}

// flushLater handles an error from opening a file for a round. If the process has too many open files, the log waits
// for the next round.
func (l *Log) flushLater(err error) {
	if l.dir.health.diskError(err); l.dir.health.err() == nil {
		l.dir.Flush(l)
	}
}

// flushed publishes the new durable end. synced reports whether the log's own files were synced.
func (l *Log) flushed(job *flushJob, synced bool) {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return
	}
	if l.generation.Load() != job.generation {
		l.mu.Unlock() // the log was truncated or compacted meanwhile, so the synced bytes may be outdated
		l.dir.Flush(l)
		return
	}
	if synced {
		l.unsynced = slices.DeleteFunc(l.unsynced, func(s *segment) bool { return s.base < job.active })
		l.filesSynced = max(l.filesSynced, job.filesMade)
		l.synced.Store(max(l.synced.Load(), job.end))
	}
	if l.stable.base != job.active || l.stable.size < job.size {
		if job.active >= l.stable.base {
			l.stable = stablePart{job.active, job.size}
		}
	}
	moved := job.end > l.durable.Load()
	if moved {
		l.durable.Store(job.end)
	}
	l.mu.Unlock()
	if f := l.onDurable.Load(); moved && f != nil {
		(*f)(job.end)
	}
}

// syncLogs syncs the logs' own files, in groups of the given size. left contains the logs that must be retried because
// they changed in the meantime.
func (d *Directory) syncLogs(logs []*Log, groupSize int) (left []*Log, err error) {
	var group flushGroup
	ends := make([]int64, len(logs))
	for from := 0; from < len(logs); from += groupSize {
		to := min(from+groupSize, len(logs))
		for i := from; i < to; i++ {
			if ends[i] = logs[i].end.Load(); logs[i].synced.Load() < ends[i] {
				logs[i].mu.Lock()
				group.add(logs[i], 0)
				logs[i].mu.Unlock()
			}
		}
		if err := group.finishLarge(&d.health, group.syncFiles(d.fs)); err != nil {
			return nil, err
		}
	}
	for i, l := range logs {
		if !l.isSynced(ends[i]) {
			left = append(left, l)
		}
	}
	return left, nil
}

// isSynced reports whether the log's own files have been synced up to the given offset, or up to the log's end if that
// is lower.
func (l *Log) isSynced(to int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed || !l.truncating && l.synced.Load() >= min(to, l.end.Load())
}

// syncFiles syncs the log's own files. It does not publish a new durable end.
func (l *Log) syncFiles() error {
	var group flushGroup
	l.mu.Lock()
	if !l.closed {
		group.addAlways(l, 0)
	}
	l.mu.Unlock()
	if len(group.large) == 0 {
		return kafka.KafkaStorageError // the log is closed, or a file could not be opened
	}
	err := group.syncFiles(l.dir.fs)
	if released := releaseAll(group.files); err == nil {
		err = released
	}
	if vfs.IsTooManyFiles(err) {
		return l.dir.health.diskError(err)
	}
	if err != nil {
		l.dir.health.fail(err)
		return kafka.KafkaStorageError
	}
	return nil
}
