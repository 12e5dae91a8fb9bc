package incremental

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// maxChunkSize limits debezium.ChunkSizeOption.
const maxChunkSize = 100_000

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
	unsent    debezium.Placeholder
	steps     chan *step
	progress  atomic.Pointer[string]

	// Only Poll uses these fields.
	watch   func(changes []connect.SourceRecord)
	window  *window // nil outside a scan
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
}

// Scan reads a table from a cursor to its end. It calls take at the close of each window, and has the records that it returns
// written. An error ends the scan. The first window has no rows. The next chunk is read while the one before is written.
func (s *Stream) Scan(ctx context.Context, table string, after debezium.Cursor, take func(Rows) ([]connect.SourceRecord, error)) error {
	reader, err := s.Database.OpenChunks(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	c := &scan{stream: s, after: after, take: take}
	if err := s.Do(ctx, c.begin); err != nil {
		return err
	}
	for !c.ended {
		chunk, err := reader.Read(ctx, table, c.after, c.limit)
		if err != nil {
			_ = s.Do(ctx, c.end) // this fails only if the job has been stopped
			return err
		}
		if err := s.submit(ctx, chunk, c.closeWindow); err != nil {
			return err
		}
	}
	return c.err
}

// scan is a call of Scan. It always has one open window.
type scan struct {
	stream *Stream
	take   func(Rows) ([]connect.SourceRecord, error)
	after  debezium.Cursor
	limit  int // of the window's rows
	ended  bool
	err    error // of take
}

func (c *scan) begin() []connect.SourceRecord {
	c.openWindow(0)
	return nil
}

func (c *scan) end() []connect.SourceRecord {
	c.stream.window, c.ended = nil, true
	return nil
}

func (c *scan) openWindow(limit int) {
	c.stream.window = &window{unsent: c.stream.unsent, openedAt: time.Now(), closesAt: -1}
	c.limit = limit
}

// closeWindow returns the records to write, and opens the next window.
func (c *scan) closeWindow() []connect.SourceRecord {
	w, size := c.stream.window, c.stream.chunkSize
	if w.spoiled && c.limit > 0 {
		c.openWindow((c.limit + 1) / 2)
		return nil
	}
	count := len(w.chunk.Records)
	if count > 0 {
		c.after = w.chunk.Next
	}
	switch {
	case w.chunk.Full(): // the database has sent the other rows in vain
		c.openWindow(count)
	case count < c.limit:
		c.end()
	case count > 0:
		c.openWindow(min(2*count, size))
	default:
		c.openWindow(size)
	}
	records, err := c.take(Rows{Chunk: w.chunk, Current: w.rows(), Read: count, Last: c.ended})
	if err != nil {
		c.err = err
		return c.end()
	}
	return records
}
