package storage

import (
	"cmp"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage/journal"
)

// FlushPath is one of the ways in which records become durable.
type FlushPath int

const (
	PathJournal    FlushPath = iota // a frame of the journal
	PathOverlapped                  // a frame that did not wait for the frames before it
	PathBurst                       // a frame that took more than journalLimit bytes of a log
	PathSegments                    // a sync of the log's own files
	pathCount
)

// FlushPaths lists all paths.
var FlushPaths = [pathCount]FlushPath{PathJournal, PathOverlapped, PathBurst, PathSegments}

func (p FlushPath) String() string {
	return [pathCount]string{"journal", "overlapped", "burst", "segments"}[p]
}

// round makes one group of logs durable, in two steps: collect and complete. The essay in flusher.go explains it. A
// round is reused, and has a loop of its own, on which it waits for the disk.
type round struct {
	flusher       *flusher
	loop          loop.Loop
	start, finish func() // r.run and r.complete; stored, because each new method value allocates

	logs       []*Log
	appends    int32
	bytes      int64
	journaled  int64 // the part of bytes that goes to the journal
	began      time.Time
	overlaps   bool // it began while another round was in flight
	alone      bool // no other round may begin before it ends
	gathers    bool // see gather.go
	writesBack bool // see writeback.go
	mayGather  bool // the rounds after it may gather
	group      flushGroup
	frame      *journal.OutgoingFrame // the last frame with the group's small jobs; nil if there are none
	draft      journal.Draft          // of that frame
	jobs       []journal.Job          // reused by submit
}

func newRound(f *flusher, l loop.Loop) *round {
	r := &round{flusher: f, loop: l}
	r.draft.Workers = f.workers
	r.start, r.finish = r.run, r.complete
	return r
}

func (r *round) run() {
	switch {
	case !r.collect():
	case r.alone:
		r.complete()
	default:
		r.loop.Do(r.finish) // as a step of its own, so that a simulation can reorder the writes of rounds
	}
}

// collect makes a job of each dirty log, and gives the small jobs their place in the journal. One round collects at a
// time. collect returns false if the directory has failed; there will then be no other round.
func (r *round) collect() bool {
	f, g := r.flusher, &r.group
	r.began = f.runtime.Now()
	f.take(r)
	if f.health.failure.Load() != nil {
		return false
	}
	saturated := f.load.roundBegan(r.began)
	far := f.latency.high()
	r.mayGather = far && saturated && f.load.gatheringPays()
	compressFrom, lightBytes := f.compression.plan(far && saturated)
	limit := f.nextLimit(far, lightBytes, len(r.logs))
	g.breaks, g.savesRequests = f.journal.Breaks(), r.gathers
	for _, l := range r.logs {
		l.dirty.Store(false) // before the end is read; see flusher.go
		l.mu.Lock()
		g.add(l, limit)
		l.mu.Unlock()
	}
	clear(r.logs)
	r.bytes = bytesOf(g.small) + bytesOf(g.large)
	light := f.takenBytes.Add(r.bytes) <= lightBytes && len(g.large) == 0 && !r.gathers
	if !light {
		g.enlarge(journalLimit)
	}
	pressed := len(g.small) > 0 && f.journal.SlowDown(bytesOf(g.small), len(g.small))
	var err error
	if r.frame, err = r.submit(compressFrom); err != nil && !vfs.IsNoSpace(err) {
		f.health.fail(err)
		return false
	}
	// A few logs are synced about as fast without the journal.
	if missed := r.frame == nil && len(g.small) > journal.MinStep; pressed || missed {
		f.load.journalWasFull()
	}
	if r.frame == nil {
		g.enlarge(0)
	}
	r.journaled = bytesOf(g.small)
	r.writesBack = !far && r.journaled >= largeRound
	r.alone = !far || !light || r.frame == nil
	f.collected(r)
	return true
}

// submit hands the small jobs to the journal.
func (r *round) submit(compressFrom int) (*journal.OutgoingFrame, error) {
	g := &r.group
	r.jobs = r.jobs[:0]
	for i := range g.small {
		job := &g.small[i]
		r.jobs = append(r.jobs, journal.Job{
			Log: journaledLog{job.log}, Generation: job.generation, Partition: job.log.tp, TopicID: job.log.id,
			File: job.file, Base: job.active, Position: job.size - int64(job.length), Length: job.length, End: job.end,
		})
	}
	r.draft.CompressFrom = compressFrom
	frame, err := r.flusher.journal.Submit(r.jobs, g.breaks, &r.draft)
	clear(r.jobs)
	if frame != nil && compressFrom > 0 {
		r.flusher.compression.learn(bytesOf(g.small), r.draft.Saved)
		r.flusher.load.journalSaved(r.draft.Saved)
	}
	return frame, err
}

// complete waits for the disk, and publishes how far the logs are durable.
func (r *round) complete() {
	f := r.flusher
	err := r.completeSmall()
	if err == nil {
		err = r.completeLarge()
	}
	if err != nil {
		f.health.fail(err)
		return
	}
	f.afterRound()
	f.ended(r, f.runtime.Now().Sub(r.began))
}

func (r *round) completeSmall() error {
	f, g, frame := r.flusher, &r.group, r.frame
	if frame == nil {
		return nil
	}
	r.frame = nil
	err := f.journal.Await(frame)
	if vfs.IsNoSpace(err) { // some file systems need free space even to overwrite a file
		g.enlarge(0)
		return nil
	}
	if err != nil {
		return err
	}
	f.latency.wroteFrame(frame.Took(), frame.Size())
	if err := f.journal.SyncFrames(); err != nil {
		return err
	}
	for i := range g.small {
		f.bytes[r.pathOf(&g.small[i])].Add(g.small[i].bytes)
	}
	f.synced()
	var next writeback
	if r.writesBack {
		next = g.largestWriteback()
	}
	err = g.finishSmall() // the responses come first
	return cmp.Or(err, next.start())
}

func (r *round) pathOf(job *flushJob) FlushPath {
	switch {
	case job.length > journalLimit:
		return PathBurst
	case r.overlaps:
		return PathOverlapped
	}
	return PathJournal
}

func (r *round) completeLarge() error {
	f, g := r.flusher, &r.group
	if len(g.large) == 0 {
		return nil
	}
	began, bytes := f.runtime.Now(), bytesOf(g.large)
	err := g.syncFiles(f.fs, f.health)
	if err == nil {
		f.bytes[PathSegments].Add(bytes)
		f.latency.syncedFiles(f.runtime.Now().Sub(began), len(g.files), bytes)
	}
	f.synced()
	return g.finishLarge(f.health, err)
}
