package incremental

// A batch that begins with a debezium.Truncation is held back while a job deletes the table's rows. The batch has the position, so a
// task that restarts meanwhile meets the truncation again, and deletes the rest. Any other job waits, and loses only its window.

import (
	"context"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// keepAliveInterval is how often the database hears from a source whose batch is held back.
const keepAliveInterval = time.Second

// Truncate deletes the rows of a truncated table, and reports whether it has. It must not scan or watch the stream.
type Truncate func(ctx context.Context, s *Stream, t *debezium.Truncation) (isDeleted bool, _ error)

// heldBatch is a batch whose truncations are being carried out.
type heldBatch struct {
	*runningJob
	records []connect.SourceRecord // the job changes them
	aliveAt time.Time
}

func isTruncation(r connect.SourceRecord) bool {
	_, isMark := r.Value.(*debezium.Truncation)
	return isMark
}

// hold starts the job for the truncations in a batch.
func (s *Source) hold(records []connect.SourceRecord) {
	if j := s.job; j != nil && j.window != nil {
		j.window.spoiled, j.window.early = true, nil
	}
	s.held = &heldBatch{records: records, runningJob: s.start(Job{Run: func(ctx context.Context, stream *Stream) error {
		for i := range records {
			t, isMark := records[i].Value.(*debezium.Truncation)
			if !isMark {
				continue
			}
			isDeleted, err := s.truncate(ctx, stream, t)
			if err != nil {
				return err
			}
			records[i].Value = nil
			if isDeleted && t.HasEvent {
				dropEvent(records[i:], t.Template.Row.Topic)
			}
		}
		return nil
	}})}
}

// dropEvent leaves only the position of the first event for a truncation in a topic.
func dropEvent(records []connect.SourceRecord, topic string) {
	isEvent := func(r connect.SourceRecord) bool { return r.Topic == topic && debezium.IsTruncation(&r.Record) }
	if at := slices.IndexFunc(records, isEvent); at >= 0 {
		records[at].Record = connect.Record{}
	}
}

// pollHeld returns the next deletions, and in the end the batch itself.
func (s *Source) pollHeld(ctx context.Context) ([]connect.SourceRecord, error) {
	held := s.held
	if waiter, waits := s.db.(debezium.Waiter); waits && time.Since(held.aliveAt) >= keepAliveInterval {
		held.aliveAt = time.Now()
		if err := waiter.KeepAlive(ctx); err != nil {
			return nil, err
		}
	}
	select {
	case next := <-held.steps:
		deletions := held.run(next)
		s.observe(deletions)
		return deletions, nil
	case err := <-held.result:
		held.stop()
		if ctx.Err() != nil {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		s.held = nil
		return s.pass(held.records), nil
	case <-time.After(keepAliveInterval):
	case <-ctx.Done():
	}
	return nil, nil
}
