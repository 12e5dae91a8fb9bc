// Package incremental copies a table to its topic again, while a source goes on following the database's log.
//
// The simple way is to select the rows and write them between the changes. But a row can change after the query, and the
// change can reach the topic first. The older row then wins. So the table is read in chunks, each within a window:
//
//  1. The window opens, and a query reads the chunk. The rows have all changes that the stream has returned so far.
//  2. The reader notes the end of the log as the chunk's mark.
//  3. Each change that the stream returns meanwhile replaces its row in the chunk.
//  4. Once the stream has passed the mark, the rows that are left have not changed since the window opened. They are current
//     at this place in the stream, and are written together with the cursor for the next chunk.
//
// This is the watermark method of Netflix's DBLog, with places in the log for the marks, so it changes no table.
//
// A scan begins with a window without rows. A change from before the request may be just what it is meant to correct,
// for example after ALTER TABLE has rewritten the values, and so must not replace a row. In that window and in a last one, the
// database counts the rows; see tally.go.
package incremental

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// queueInterval is how often a source looks for new and cancelled jobs.
	queueInterval = 500 * time.Millisecond
	// horizonInterval is how often it looks whether a quiet stream has passed a mark.
	horizonInterval = 2 * time.Millisecond
	// maxStreamPause is how long the stream waits for a slow query, before the window is given up instead.
	maxStreamPause = 2 * time.Second
)

// Source is a database's source with the records of jobs between its changes.
type Source struct {
	db       debezium.Database
	config   connect.Config
	queue    func() ([]Job, error)
	truncate Truncate

	ctx     context.Context // of the goroutines
	cancel  context.CancelFunc
	running sync.WaitGroup

	polled   chan batch // nil unless a call of db.Poll is in progress
	batches  int64      // with records, that db.Poll has returned
	progress string     // of db
	// provisional is set while db copies all tables itself. Other records would end its transaction.
	provisional bool

	checkedAt time.Time
	ended     map[string]bool // the queue shows an end only a moment after its commit
	job       *runningJob     // nil between jobs
	held      *heldBatch      // nil unless a table is being truncated

	probes chan *probe
	probe  *probe // nil unless the stream has yet to pass one
}

type runningJob struct {
	*Stream
	id     string
	stop   context.CancelFunc
	result chan error
}

// batch is a result of Poll.
type batch struct {
	records  []connect.SourceRecord
	progress string
	err      error
}

// New returns a source. queue returns the jobs that have not ended, the next one first.
func New(ctx context.Context, db debezium.Database, config connect.Config, queue func() ([]Job, error), truncate Truncate) *Source {
	s := &Source{db: db, config: config, queue: queue, truncate: truncate, ended: map[string]bool{}}
	s.ctx, s.cancel = context.WithCancel(ctx)
	s.probes = make(chan *probe)
	s.running.Go(s.sendProbes)
	return s
}

// Poll implements connect.Source.
func (s *Source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if s.held != nil {
		return s.pollHeld(ctx)
	}
	s.checkProbe()
	s.startPoll()
	if err := s.followQueue(); err != nil {
		return nil, err
	}
	wait, polled, probes := queueInterval, s.polled, s.probes
	if s.probe != nil {
		wait, probes = probeInterval, nil
	}
	var steps chan *step
	var result chan error
	if j := s.job; j != nil {
		switch {
		case j.closing != nil && s.hasPassed(j.window):
			return j.run(j.closing), nil
		case j.closing != nil:
			wait = horizonInterval
		case j.window != nil && j.window.pausesStream():
			polled = nil
		}
		steps, result = j.steps, j.result
	}
	select {
	case b := <-polled:
		return s.receive(b)
	case s.probe = <-probes:
	case next := <-steps:
		if next.chunk == nil {
			return s.job.run(next), nil
		}
		s.job.closing = next
		s.job.window.fill(next.chunk)
	case err := <-result:
		s.ended[s.job.id], s.checkedAt = true, time.Time{}
		s.stopJob()
		if ctx.Err() == nil {
			return nil, err
		}
	case <-time.After(wait):
	case <-ctx.Done():
	}
	return nil, nil
}

func (j *runningJob) run(next *step) []connect.SourceRecord {
	j.closing = nil
	ran := false
	defer func() { next.ran <- ran }() // also after a panic
	records := next.run()
	ran = true
	return records
}

// startPoll asks the database for its next batch. That tells it that the last one is written, so only Poll may call it.
func (s *Source) startPoll() {
	if s.polled != nil {
		return
	}
	polled := make(chan batch, 1)
	s.polled = polled
	s.running.Go(func() {
		var b batch
		b.err = host.Guard(func() (err error) {
			b.records, err = s.db.Poll(s.ctx)
			b.progress = s.db.Progress()
			return err
		})
		polled <- b
	})
}

func (s *Source) receive(b batch) ([]connect.SourceRecord, error) {
	s.polled, s.progress = nil, b.progress
	if b.err != nil || len(b.records) == 0 {
		return nil, b.err
	}
	if slices.ContainsFunc(b.records, isTruncation) {
		s.hold(b.records)
		return nil, nil
	}
	return s.pass(b.records), nil
}

// pass returns a batch of the database, after the job has seen it.
func (s *Source) pass(records []connect.SourceRecord) []connect.SourceRecord {
	s.batches++
	s.provisional = records[len(records)-1].Provisional
	if s.provisional {
		s.stopJob()
	}
	s.observe(records)
	return records
}

func (s *Source) observe(changes []connect.SourceRecord) {
	if j := s.job; j != nil && j.window != nil && !j.window.spoiled {
		j.window.observe(changes)
	}
	if j := s.job; j != nil && j.scan != nil {
		j.scan.tally.observe(j.scan.topic, changes)
	}
	if j := s.job; j != nil && j.watch != nil {
		j.watch(changes)
	}
}

// hasPassed reports whether Poll has returned all changes before the mark of a window's chunk.
func (s *Source) hasPassed(w *window) bool {
	if mark, batches := s.db.Horizon().Get(); w.closesAt < 0 && !mark.Before(w.chunk.Mark) {
		w.closesAt = batches
	}
	return w.closesAt >= 0 && s.batches >= w.closesAt
}

// Recheck makes the next Poll read the queue before it goes on with a job.
func (s *Source) Recheck() { s.checkedAt = time.Time{} }

// followQueue stops a job that was cancelled, and begins the next one.
func (s *Source) followQueue() error {
	mark, _ := s.db.Horizon().Get()
	followsLog := mark != debezium.Mark{} && !s.provisional
	if !followsLog || time.Since(s.checkedAt) < queueInterval {
		return nil
	}
	s.checkedAt = time.Now()
	queue, err := s.queue()
	if err != nil {
		return err
	}
	maps.DeleteFunc(s.ended, func(id string, _ bool) bool {
		return !slices.ContainsFunc(queue, func(j Job) bool { return j.ID == id })
	})
	queue = slices.DeleteFunc(queue, func(j Job) bool { return s.ended[j.ID] })
	if s.job != nil && !slices.ContainsFunc(queue, func(j Job) bool { return j.ID == s.job.id }) {
		s.stopJob()
	}
	if s.job == nil && len(queue) > 0 {
		s.job = s.start(queue[0])
	}
	return nil
}

func (s *Source) start(job Job) *runningJob {
	stream := &Stream{
		Database: s.db, steps: make(chan *step), chunkSize: min(max(s.config.Int(debezium.ChunkSizeOption), 1), maxChunkSize),
		unsent: debezium.PlaceholderOf(s.config), config: s.config,
	}
	stream.SetProgress("")
	ctx, stop := context.WithCancel(s.ctx)
	j := &runningJob{Stream: stream, id: job.ID, stop: stop, result: make(chan error, 1)}
	s.running.Go(func() { j.result <- host.Guard(func() error { return job.Run(ctx, stream) }) })
	return j
}

func (s *Source) stopJob() {
	j := s.job
	if j == nil {
		return
	}
	s.job = nil
	j.stop()
	if j.closing != nil {
		j.closing.ran <- false
	}
}

// Progress implements connect.Reporter.
func (s *Source) Progress() string {
	if s.held != nil {
		return *s.held.progress.Load()
	}
	if s.job != nil {
		return *s.job.progress.Load()
	}
	return s.progress
}

// Close implements connect.Source.
func (s *Source) Close() error {
	s.stopJob()
	s.cancel()
	s.running.Wait()
	return s.db.Close()
}
