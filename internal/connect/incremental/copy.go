package incremental

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// maxChunkSize limits debezium.ChunkSizeOption.
const maxChunkSize = 100_000

// tableCopy is a snapshot in progress. It always has one open window, so a chunk is read while the one before is written.
type tableCopy struct {
	Snapshot
	config   connect.Config
	window   *window
	openedAt time.Time
	limit    int // of the window's rows

	queries chan chunkQuery
	read    chan chunkResult
	stop    context.CancelFunc
}

type chunkQuery struct {
	after debezium.Cursor
	limit int
}

type chunkResult struct {
	chunk *debezium.Chunk
	err   error
}

func (s *Source) startCopy(n Snapshot) *tableCopy {
	ctx, stop := context.WithCancel(s.ctx)
	c := &tableCopy{Snapshot: n, config: s.config, queries: make(chan chunkQuery, 1), read: make(chan chunkResult, 1), stop: stop}
	s.running.Go(func() {
		if err := host.Guard(func() error { return c.serveQueries(ctx, s.db, n.Table) }); err != nil {
			c.read <- chunkResult{err: err}
		}
	})
	c.openWindow(0)
	return c
}

func (c *tableCopy) serveQueries(ctx context.Context, db debezium.Database, table string) error {
	reader, err := db.OpenChunks(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	for {
		select {
		case <-ctx.Done():
			return nil
		case q := <-c.queries:
			chunk, err := reader.Read(ctx, table, q.after, q.limit)
			if err != nil {
				return err
			}
			c.read <- chunkResult{chunk: chunk}
		}
	}
}

func (c *tableCopy) openWindow(limit int) {
	c.window = &window{unsent: debezium.Placeholder(c.config["unavailable.value.placeholder"]), closesAt: -1}
	c.openedAt, c.limit = time.Now(), limit
	c.queries <- chunkQuery{c.After, limit}
}

// pausesStream reports whether the window can keep no more changes until its chunk has arrived. A query that waits for a
// lock must not hold up the stream, so the pause is short.
func (c *tableCopy) pausesStream() bool {
	w := c.window
	if len(w.early) >= maxEarlyBatches && time.Since(c.openedAt) > maxStreamPause {
		w.spoiled, w.early = true, nil
	}
	return len(w.early) >= maxEarlyBatches
}

// receive takes in a chunk. After an error, it returns the record that fails the snapshot, and the stream goes on.
func (c *tableCopy) receive(result chunkResult) []connect.SourceRecord {
	err := result.err
	if err == nil && c.config["errors.tolerance"] != "all" {
		err = firstRefusal(result.chunk.Records)
	}
	if err != nil {
		c.State, c.Error, c.After = Failed, err.Error(), debezium.Cursor{}
		return []connect.SourceRecord{c.Record()}
	}
	c.window.fill(result.chunk)
	return nil
}

func firstRefusal(records []connect.SourceRecord) error {
	for i := range records {
		if records[i].Err != nil {
			return records[i].Err
		}
	}
	return nil
}

// closeWindow returns the rows to write with the new position, and opens the next window.
func (c *tableCopy) closeWindow() []connect.SourceRecord {
	w, size := c.window, min(max(c.config.Int(debezium.ChunkSizeOption), 1), maxChunkSize)
	if w.spoiled && c.limit > 0 {
		c.openWindow((c.limit + 1) / 2)
		return nil
	}
	count := len(w.chunk.Records)
	c.State, c.Estimate = Copying, w.chunk.Estimate
	c.Rows += int64(count)
	if count > 0 {
		c.After = w.chunk.Next
	}
	switch {
	case w.chunk.Full(): // the database has sent the other rows in vain
		c.openWindow(count)
	case count < c.limit:
		c.State, c.After = Done, debezium.Cursor{}
	case count > 0:
		c.openWindow(min(2*count, size))
	default:
		c.openWindow(size)
	}
	return append(w.rows(), c.Record())
}
