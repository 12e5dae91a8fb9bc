package incremental

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

const (
	// maxChunkSize limits debezium.ChunkSizeOption.
	maxChunkSize = 100_000
	// longestRest limits the pause after a chunk that has mostly waited, as for a lock or a truncation.
	longestRest = 10 * time.Second
)

// Job is work that reads tables beside the stream, such as a snapshot. A source runs one at a time.
type Job struct {
	ID string // later requests have greater ones
	// Run does the work on a goroutine of its own, and stores its end. An error ends the task, whose next instance runs the
	// job again. The context ends if the job leaves the queue.
	Run func(ctx context.Context, s *Stream) error
}

// Stream is how a job meets the source's changes. The functions that a job passes to it run inside Poll, one at a time, so they
// have a definite place between two batches of changes.
type Stream struct {
	Database  debezium.Database
	chunkSize int
	config    connect.Config
	unsent    debezium.Placeholder
	steps     chan *step
	progress  atomic.Pointer[string]

	// Only Poll uses these fields.
	watch   func(changes []connect.SourceRecord)
	scan    *scan   // nil outside a scan
	window  *window // of the scan
	closing *step   // waits until the stream has passed the mark of the window's chunk
}

// step is a function that a job runs inside Poll.
type step struct {
	chunk *debezium.Chunk // if it is set, the step fills the window, and runs when that closes
	run   func() []connect.SourceRecord
	ran   chan bool // false if the job was stopped first
}

// SetProgress sets the text in the task's status.
func (s *Stream) SetProgress(text string) { s.progress.Store(&text) }

func (s *Stream) submit(ctx context.Context, chunk *debezium.Chunk, run func() []connect.SourceRecord) error {
	next := &step{chunk: chunk, run: run, ran: make(chan bool, 1)}
	select {
	case s.steps <- next:
	case <-ctx.Done():
		return ctx.Err()
	}
	if !<-next.ran {
		return context.Canceled
	}
	return nil
}

// Do calls a function between two batches, and has the records that it returns written. By then, all earlier records are in
// their topics.
func (s *Stream) Do(ctx context.Context, f func() []connect.SourceRecord) error {
	return s.submit(ctx, nil, f)
}

// Write has records written. It does not wait for that.
func (s *Stream) Write(ctx context.Context, records ...connect.SourceRecord) error {
	return s.Do(ctx, func() []connect.SourceRecord { return records })
}

// Watch passes each later batch of changes to a function, until Watch is called again. The function may be nil.
func (s *Stream) Watch(ctx context.Context, watch func(changes []connect.SourceRecord)) error {
	return s.Do(ctx, func() []connect.SourceRecord {
		s.watch = watch
		return nil
	})
}

// Rows is what a window leaves of its chunk.
type Rows struct {
	Chunk   *debezium.Chunk
	Current []connect.SourceRecord // the rows that no change has replaced
	Read    int                    // the number of rows in the chunk
	Last    bool                   // the table has no more rows
	Tally   Tally                  // for a scan that continues after this chunk
}

// Scan reads a table. It calls take at the close of each window, and has the records that it returns written. An error ends the
// scan. The first and the last window have no rows. The next chunk is read while the one before is written.
func (s *Stream) Scan(ctx context.Context, table string, take func(Rows) ([]connect.SourceRecord, error)) error {
	return s.run(ctx, &scan{table: table, take: take})
}

// ScanGently is like Scan, but rests after each chunk for as long as that has taken. It continues after a cursor that is not zero.
func (s *Stream) ScanGently(
	ctx context.Context, table string, after debezium.Cursor, tally Tally, take func(Rows) ([]connect.SourceRecord, error),
) error {
	return s.run(ctx, &scan{table: table, after: after, tally: tally, take: take, rests: true})
}

func (s *Stream) run(ctx context.Context, c *scan) error {
	reader, err := s.Database.OpenChunks(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	c.stream, c.topic = s, debezium.TopicOf(s.config, c.table)
	if err := s.Do(ctx, c.begin); err != nil {
		return err
	}
	for !c.ended {
		began := time.Now()
		chunk, err := reader.Read(ctx, c.table, c.after, c.limit)
		if err != nil {
			_ = s.Do(ctx, c.end) // this fails only if the job has been stopped
			return err
		}
		if err := s.submit(ctx, chunk, c.closeWindow); err != nil {
			return err
		}
		if c.rests && !c.ended {
			if err := c.rest(ctx, min(time.Since(began), longestRest)); err != nil {
				return err
			}
		}
	}
	return c.err
}

// rest pauses the scan. Its window keeps no changes meanwhile, so the stream does not wait for it.
func (c *scan) rest(ctx context.Context, pause time.Duration) error {
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
	return c.stream.Do(ctx, func() []connect.SourceRecord {
		c.stream.window = c.newWindow(c.limit > 0)
		return nil
	})
}

// CatchUp waits until the stream has returned all that the database has committed so far, and then calls f like Do. The table must
// be one that Scan can read.
func (s *Stream) CatchUp(ctx context.Context, table string, f func()) error {
	reader, err := s.Database.OpenChunks(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	chunk, err := reader.Read(ctx, table, debezium.Cursor{}, 1)
	if err != nil {
		return err
	}
	err = s.Do(ctx, func() []connect.SourceRecord {
		s.window = &window{closesAt: -1, spoiled: true}
		return nil
	})
	if err != nil {
		return err
	}
	return s.submit(ctx, chunk, func() []connect.SourceRecord {
		s.window = nil
		f()
		return nil
	})
}

// scan is a call of Scan. It always has one open window.
type scan struct {
	stream       *Stream
	table, topic string
	take         func(Rows) ([]connect.SourceRecord, error)
	after        debezium.Cursor
	tally        Tally
	loops        loopFinder
	limit        int  // of the window's rows; 0 for a count
	hasAllRows   bool // only the last count is left
	rests        bool
	ended        bool
	err          error
}

func (c *scan) begin() []connect.SourceRecord {
	c.stream.scan = c
	c.openWindow(0)
	return nil
}

func (c *scan) end() []connect.SourceRecord {
	c.stream.scan, c.stream.window, c.ended = nil, nil, true
	return nil
}

// openWindow opens the next window. One for a count is spoiled from the start, so that it keeps no changes, and never pauses the stream.
func (c *scan) openWindow(limit int) {
	c.stream.window, c.limit = c.newWindow(limit > 0 && !c.rests), limit
}

func (c *scan) newWindow(keepsChanges bool) *window {
	return &window{unsent: c.stream.unsent, openedAt: time.Now(), closesAt: -1, spoiled: !keepsChanges}
}

// closeWindow returns the records to write, and opens the next window.
func (c *scan) closeWindow() (records []connect.SourceRecord) {
	w := c.stream.window
	if w.spoiled && c.limit > 0 {
		c.openWindow((c.limit + 1) / 2)
		return nil
	}
	count := len(w.chunk.Records)
	if c.limit == 0 {
		c.err = c.takeCount(w.chunk.Count)
	} else {
		c.err = c.advance(w.chunk)
	}
	if c.err == nil {
		records, c.err = c.take(Rows{Chunk: w.chunk, Current: w.rows(), Read: count, Last: c.ended, Tally: c.tally})
	}
	if c.err != nil {
		return c.end()
	}
	return records
}

// takeCount goes on after the first or the last window.
func (c *scan) takeCount(rows int64) error {
	if c.hasAllRows {
		c.end()
		return c.tally.check(c.table, rows)
	}
	if c.tally.First == 0 {
		c.tally.First = rows
	}
	c.openWindow(c.stream.chunkSize)
	return nil
}

// advance goes on after a chunk with rows, or one that has found none.
func (c *scan) advance(chunk *debezium.Chunk) error {
	count := len(chunk.Records)
	if chunk.Next.Key != c.after.Key { // the reader has begun at the first row
		c.tally.Read, c.loops = 0, loopFinder{}
	}
	c.tally.Read += int64(count)
	if count > 0 {
		if c.loops.repeats(c.after, chunk.Next) {
			return fmt.Errorf("a chunk of %s has ended with the same key as an earlier one; %s", c.table, orderRemedy)
		}
		c.after = chunk.Next
	}
	switch {
	case chunk.Full(): // the database has sent the other rows in vain
		c.openWindow(count)
	case count < c.limit:
		c.hasAllRows = true
		c.openWindow(0)
	default:
		c.openWindow(min(2*count, c.stream.chunkSize))
	}
	return nil
}
