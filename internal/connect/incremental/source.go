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
// A snapshot begins with a window without rows. A change from before the request may be just what it is meant to correct,
// for example after ALTER TABLE has rewritten the values, and so must not replace a row.
package incremental

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

const (
	// queueInterval is how often a source looks for new and cancelled snapshots.
	queueInterval = 500 * time.Millisecond
	// horizonInterval is how often it looks whether a quiet stream has passed a mark.
	horizonInterval = 2 * time.Millisecond
	// maxStreamPause is how long the stream waits for a slow query, before the window is given up instead.
	maxStreamPause = 2 * time.Second
)

// Source is a database's source with the rows of snapshots between its changes.
type Source struct {
	db     debezium.Database
	config connect.Config
	queue  func() ([]Snapshot, error)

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
	copy      *tableCopy      // nil between snapshots
}

// batch is a result of Poll.
type batch struct {
	records  []connect.SourceRecord
	progress string
	err      error
}

// New returns a source. queue returns the stored snapshots, the oldest first.
func New(ctx context.Context, db debezium.Database, config connect.Config, queue func() ([]Snapshot, error)) *Source {
	s := &Source{db: db, config: config, queue: queue, ended: map[string]bool{}}
	s.ctx, s.cancel = context.WithCancel(ctx)
	return s
}

// Poll implements connect.Source.
func (s *Source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	s.startPoll()
	if err := s.followQueue(); err != nil {
		return nil, err
	}
	wait, polled := queueInterval, s.polled
	var read chan chunkResult
	if c := s.copy; c != nil {
		if s.hasPassed(c.window) {
			return s.noteEnd(c.closeWindow()), nil
		}
		read = c.read
		if c.window.chunk != nil {
			wait = horizonInterval
		} else if c.pausesStream() {
			polled = nil
		}
	}
	select {
	case b := <-polled:
		return s.receive(b)
	case result := <-read:
		if _, temporary := errors.AsType[*connect.RetryError](result.err); temporary || ctx.Err() != nil {
			return nil, result.err
		}
		return s.noteEnd(s.copy.receive(result)), nil
	case <-time.After(wait):
	case <-ctx.Done():
	}
	return nil, nil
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
	s.batches++
	s.provisional = b.records[len(b.records)-1].Provisional
	if s.provisional {
		s.stopCopy()
	}
	if s.copy != nil && !s.copy.window.spoiled {
		s.copy.window.observe(b.records)
	}
	return b.records, nil
}

// hasPassed reports whether Poll has returned all changes before the mark of a window's chunk.
func (s *Source) hasPassed(w *window) bool {
	if w.chunk == nil {
		return false
	}
	if mark, batches := s.db.Horizon().Get(); w.closesAt < 0 && !mark.Before(w.chunk.Mark) {
		w.closesAt = batches
	}
	return w.closesAt >= 0 && s.batches >= w.closesAt
}

// followQueue stops a snapshot that was cancelled, and begins the next one.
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
	queue = slices.DeleteFunc(queue, func(n Snapshot) bool { return n.State.Ended() || s.ended[n.ID] })
	if s.copy != nil && !slices.ContainsFunc(queue, func(n Snapshot) bool { return n.ID == s.copy.ID }) {
		s.stopCopy()
	}
	if s.copy == nil && len(queue) > 0 {
		s.copy = s.startCopy(queue[0])
	}
	return nil
}

// noteEnd returns the records of the current snapshot, and goes on to the next one if they are its last.
func (s *Source) noteEnd(records []connect.SourceRecord) []connect.SourceRecord {
	if s.copy.State.Ended() {
		s.ended[s.copy.ID] = true
		s.checkedAt = time.Time{}
		s.stopCopy()
	}
	return records
}

func (s *Source) stopCopy() {
	if s.copy != nil {
		s.copy.stop()
		s.copy = nil
	}
}

// Progress implements connect.Reporter.
func (s *Source) Progress() string {
	if s.copy != nil {
		return s.copy.Progress()
	}
	return s.progress
}

// Close implements connect.Source.
func (s *Source) Close() error {
	s.cancel()
	s.running.Wait()
	return s.db.Close()
}
