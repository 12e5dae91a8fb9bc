package postgres

import (
	"context"
	"sync"

	"github.com/jackc/pglogrepl"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// While the connector has a backlog, it reads the next batch in the background, so that reading overlaps with the
// worker's writing. The database must not be told that it may delete a part of the log before the worker has written
// the changes in it. The connector knows that the worker has written a batch when the worker calls Poll again.

// nextBatch is a batch that is being read in the background.
type nextBatch struct {
	cancel  context.CancelFunc
	done    chan struct{}
	records []connect.SourceRecord
	err     error
}

// confirmation tracks the position up to which the database may delete its log. It is safe for concurrent use.
type confirmation struct {
	mu        sync.Mutex
	confirmed pglogrepl.LSN
	writing   pglogrepl.LSN // the end of the batch that the worker is writing
}

// handOver records that the worker is about to write the changes up to end.
func (c *confirmation) handOver(end pglogrepl.LSN) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing = end
}

// written records that the worker has written the last batch.
func (c *confirmation) written() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.confirmed = max(c.confirmed, c.writing)
}

func (c *confirmation) lsn() pglogrepl.LSN {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.confirmed
}

// poll waits for changes, and returns them.
func (s *stream) poll(ctx context.Context) (records []connect.SourceRecord, err error) {
	s.confirmation.written()
	if next := s.next; next != nil {
		<-next.done // canceling ctx also ends the read
		next.cancel()
		s.next, records, err = nil, next.records, next.err
	} else {
		records, err = s.read(ctx)
	}
	if err != nil {
		return nil, err
	}
	s.confirmation.handOver(s.returned)
	if s.backlog {
		s.readAhead(ctx)
	}
	return records, nil
}

func (s *stream) readAhead(ctx context.Context) {
	next := &nextBatch{done: make(chan struct{})}
	ctx, next.cancel = context.WithCancel(ctx)
	s.next = next
	go func() {
		defer close(next.done)
		next.err = host.Guard(func() (err error) {
			next.records, err = s.read(ctx)
			return err
		})
	}()
}

// stop ends the background read, so that the connections can be closed.
func (s *stream) stop() {
	if s.next != nil {
		s.next.cancel()
		<-s.next.done
	}
}
