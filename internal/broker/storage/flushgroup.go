package storage

import (
	"errors"
	"slices"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// flushGroup is a group of logs that are made durable together.
type flushGroup struct {
	small []flushJob // their records go to the journal
	large []flushJob // their files are synced
	files []vfs.File // the large jobs' files; the group holds a reference to each
	// breaks is Journal.Breaks from before the first job was added. If that has changed, jobs may continue lost frames.
	breaks uint64
	// savesRequests makes syncFiles spend CPU time to send the disk fewer requests.
	savesRequests bool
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

	bytes int64 // how many bytes of the active segment no earlier job has covered

	// For the journal: file is the active segment's file. length is the number of bytes before size to copy from it to
	// the journal.
	file   vfs.File
	length int
}

// submittedPart describes how much of a log's active segment is durable, or will be once the frames in flight are.
type submittedPart struct {
	stablePart
	end                int64
	generation, breaks uint64 // of the log and the journal; the part is void if either has changed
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
	covered, coveredEnd := l.stable, l.durable.Load()
	if limit > 0 && g.continues(&job) {
		covered, coveredEnd = l.submitted.stablePart, l.submitted.end
	}
	switch {
	case covered.size < 0: // after a start or a truncation, most of the segment is durable already
	case covered.base == active.base:
		job.bytes = job.size - covered.size
	default:
		job.bytes = job.size
	}
	// An append may have increased the size after the end offset was loaded. The journal entry would then have more
	// records than its end offset indicates, so the log's own files are synced.
	sizeFitsEnd := l.nextEnd.Load() == job.end
	onlyAppended := covered.base == active.base && covered.size >= 0 && len(l.unsynced) == 0 && !job.syncEntries
	suitsJournal := limit > 0 && onlyAppended && sizeFitsEnd && job.bytes <= int64(limit)
	if suitsJournal && job.bytes == 0 && coveredEnd == job.end {
		return // an earlier round has taken the append that marked the log as dirty
	}
	file, err := active.acquire()
	if err != nil {
		l.flushLater(err)
		return
	}
	if suitsJournal && job.bytes > 0 {
		job.file, job.length = file, int(job.bytes)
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

// continues reports whether the job can begin where the log's frames in flight end. The caller holds the log's mutex.
func (g *flushGroup) continues(job *flushJob) bool {
	stable, submitted := job.log.stable, &job.log.submitted
	valid := submitted.generation == job.generation && submitted.breaks == g.breaks
	return valid && submitted.base == stable.base && stable.size >= 0 && submitted.size > stable.size
}

// bytesOf returns how many bytes the jobs make durable.
func bytesOf(jobs []flushJob) (bytes int64) {
	for i := range jobs {
		bytes += jobs[i].bytes
	}
	return bytes
}

// addAborted adds the segment's index of aborted transactions. If the index is not open, nothing was written to it
// since the last sync.
func (g *flushGroup) addAborted(s *segment) {
	if f := s.aborted.Load(); f != nil && f.Retain() {
		g.files = append(g.files, f.File)
	}
}

// enlarge turns the small jobs with more than limit bytes into large ones, so that their own files are synced.
func (g *flushGroup) enlarge(limit int) {
	g.small = slices.DeleteFunc(g.small, func(job flushJob) bool {
		if job.length <= limit {
			return false
		}
		g.files = append(g.files, job.file)
		list := job.log.list()
		g.addAborted(list[findSegment(list, job.active)])
		g.large = append(g.large, job)
		return true
	})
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
func (g *flushGroup) syncFiles(fs vfs.FS, h *health) error {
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
	if g.savesRequests {
		if err := h.afterSync(vfs.WriteData(g.files)); err != nil {
			return err
		}
	}
	return h.syncAll(fs, g.files)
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
		if s := l.active(); s.base == job.active && s.writebackEnd.Load() < job.size {
			s.writebackEnd.Store(job.size) // an early writeback would only split the next sync's write in two
		}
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
	if moved {
		l.announceDurable()
	}
}

// syncLogs syncs the logs' own files, in groups of the given size. left contains the logs that must be retried because
// they changed in the meantime. After an error, the directory is offline.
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
		if err := group.finishLarge(&d.health, group.syncFiles(d.fs, &d.health)); err != nil {
			return nil, d.health.afterSync(err)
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
	err := group.syncFiles(l.dir.fs, &l.dir.health)
	if released := releaseAll(group.files); err == nil {
		err = released
	}
	if vfs.IsTooManyFiles(err) {
		return l.dir.health.diskError(err)
	}
	return l.dir.health.afterSync(err)
}
