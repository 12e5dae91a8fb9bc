package journal

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Freeing the journal.
//
// A file can be reused once its records are synced in their logs' own files. The simple approach is to sync all logs of
// each file that fills up. But with thousands of busy partitions, every file has records of nearly every log, and the
// disk cannot sync them all before the next file is full.
//
// One sync covers a log's records in all files, though. So a log is listed only in the file with its oldest unsynced
// records. The pass takes logs from the oldest full file, and frees that file when its list is empty. A log leaves the
// list before its sync begins, so any record that the sync may miss lists it again, in the current file. Under a steady
// load the pass goes round and round, and the journal holds what arrives during one lap.
//
// The pass takes small, even steps, so that clients' syncs never queue behind many of its writes. A lap ends within
// PassTime, or within half of the journal's limit, whichever comes first.
//
// If the disk cannot keep that pace, the journal fills up. A full one is a cliff: rounds then sync each log's own file,
// which needs far more requests than those that the disk already could not serve. So above pressureFill, the pass takes no
// pauses, and rounds wait. Their delay rises from nothing until they write as fast as the pass frees space.
const (
	// PassTime is below the 30 seconds after which Linux writes dirty pages by itself, all at once.
	PassTime = 20 * time.Second
	// A step begins every stepInterval, and syncs between MinStep and maxStep logs.
	stepInterval = 20 * time.Millisecond
	MinStep      = 4
	maxStep      = 128
	// pressureFill is the share of the journal above which rounds are delayed: one file more than a lap should take.
	pressureFill = 0.5 + 1.0/manyFiles
	// maxPressure is how many times slower than the pass rounds can become.
	maxPressure = 8
	// Delays add up until they reach minDelay, because timers are not more precise. No round waits longer than maxDelay.
	minDelay = time.Millisecond
	maxDelay = time.Second
)

// pass is the state of the pass over a journal's logs. It is guarded by Journal.mu.
type pass struct {
	running  bool
	listed   map[Log]bool  // the logs in the lists of all files
	stepped  time.Time     // when the last step began
	occupied int64         // Journal.occupied at that time, less the files that were freed since
	perLog   time.Duration // the recent time of a step, divided by its logs
	owed     time.Duration // delays that no round has waited yet
}

// enlist notes that the current file has records of a log. The caller must hold mu.
func (j *Journal) enlist(l Log) {
	if !j.pass.listed[l] {
		j.pass.listed[l] = true
		j.current.logs = append(j.current.logs, l)
	}
}

// occupied returns the space that only the pass can free. The caller must hold mu.
func (j *Journal) occupied() int64 {
	bytes := j.current.occupied()
	for _, f := range j.full {
		bytes += f.size
	}
	return bytes
}

// pressure returns 0 up to pressureFill, 1 halfway from there to a full journal, and at most maxPressure. The caller must
// hold mu.
func (j *Journal) pressure() float64 {
	if len(j.full) == 0 {
		return 0
	}
	fill := float64(j.occupied()) / float64(max(j.limit.Load(), j.size.Load()))
	if fill >= 1 {
		return maxPressure
	}
	return min(max(fill-pressureFill, 0)/(1-fill), maxPressure)
}

// SlowDown delays a round with the given bytes and entries if the journal is nearly full, and reports whether it is.
func (j *Journal) SlowDown(bytes int64, entries int) (pressed bool) {
	var delay time.Duration
	j.mu.Lock()
	p, pressure := &j.pass, j.pressure()
	if pressure > 0 {
		frames := journalFile{size: j.current.size, used: int64(roundUp(int(bytes) + entries*journalEntrySize)), entries: entries}
		share := float64(frames.occupied()) / float64(j.occupied())
		lap := p.perLog * time.Duration(len(p.listed))
		withoutJournal := p.perLog * time.Duration(entries) // a journal can be too small to save any syncs
		p.owed += min(time.Duration(pressure*share*float64(lap)), withoutJournal)
	}
	if p.owed >= minDelay {
		delay, p.owed = min(p.owed, maxDelay), 0
	}
	j.mu.Unlock()
	if delay > 0 {
		j.delayed.Add(int64(delay))
		j.Runtime.Sleep(delay)
	}
	return pressure > 0
}

// startPass makes sure that the full files get freed. The caller must hold mu.
func (j *Journal) startPass() {
	if p := &j.pass; !p.running {
		p.running, p.stepped, p.occupied = true, j.Runtime.Now(), j.occupied()
		j.loop.Do(j.step)
	}
}

// step syncs the logs that are due, frees the files that no longer list any, and schedules the next step.
func (j *Journal) step() {
	began := j.Runtime.Now()
	due, isSynced := j.takeDue(began)
	// The flusher may still be relying on a sync of a full file, and j.SyncFrames skips spare files.
	if !isSynced && j.SyncFrames() != nil {
		return
	}
	left, err := j.Directory.SyncLogs(due, maxStep)
	if err != nil {
		return // the directory is offline
	}
	took := j.Runtime.Now().Sub(began)
	j.mu.Lock()
	defer j.mu.Unlock()
	p := &j.pass
	if len(due) > 0 {
		p.perLog = (3*p.perLog + took/time.Duration(len(due))) / 4
	}
	j.freeFiles(left)
	p.running = len(j.full) > 0 && !j.closed
	switch {
	case !p.running:
	case took >= stepInterval, j.pressure() > 0 && len(left) == 0:
		j.loop.Do(j.step)
	default:
		j.loop.After(stepInterval-max(took, 0), j.step)
	}
}

// takeDue takes the logs for a step off the lists. It also reports whether all frames of the full files are synced.
func (j *Journal) takeDue(now time.Time) (due []Log, isSynced bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.closed {
		return nil, true
	}
	count := j.stepSize(now)
	for _, f := range j.full {
		for ; len(f.logs) > 0 && len(due) < count; f.logs = f.logs[1:] {
			l := f.logs[0]
			delete(j.pass.listed, l)
			if l.NeedsFrames() { // otherwise, a round has synced its files since
				due = append(due, l)
			}
		}
	}
	return due, !slices.ContainsFunc(j.full, func(f *journalFile) bool { return f.last > j.synced })
}

// stepSize returns how many logs have become due since the last step. The caller must hold mu.
func (j *Journal) stepSize(now time.Time) int {
	p, occupied := &j.pass, j.occupied()
	byTime := float64(now.Sub(p.stepped)) / float64(PassTime)
	bySpace := float64(occupied-p.occupied) / float64(max(j.limit.Load()/2, 1))
	p.stepped, p.occupied = now, occupied
	if j.pressure() > 0 {
		return maxStep
	}
	logs := math.Round(max(byTime, bySpace) * float64(len(p.listed)))
	return int(min(max(logs, MinStep), maxStep))
}

// freeFiles turns the oldest files into spares, as far as they list no logs. left are the logs that the step could not
// sync, such as one that is being truncated. The caller must hold mu.
func (j *Journal) freeFiles(left []Log) {
	if j.closed || len(j.full) == 0 {
		return
	}
	j.full[0].logs = append(j.full[0].logs, left...)
	for len(j.full) > 0 && len(j.full[0].logs) == 0 && j.full[0].last <= j.synced {
		file := j.full[0]
		file.logs = nil
		j.full = j.full[1:]
		j.spare = append(j.spare, file)
		j.used.Add(-file.used)
		j.pass.occupied -= file.size
		maps.DeleteFunc(j.deleted, func(_ kafka.TopicPartition, last uint64) bool { return last < j.needed })
	}
}
