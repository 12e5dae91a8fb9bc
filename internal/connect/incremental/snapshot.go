package incremental

import (
	"context"
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// State says how far a Snapshot is.
type State string

const (
	Waiting   State = "waiting"
	Copying   State = "copying"
	Done      State = "done"
	Failed    State = "failed"
	Cancelled State = "cancelled"
)

// Ended reports whether the state is final.
func (s State) Ended() bool { return s != Waiting && s != Copying }

// PartitionField is the only field of the source partition that stores a Snapshot. Its value is the id.
const PartitionField = host.PrivateField + "snapshot"

// Snapshot is the copy of one table. It is stored as a source position, so it is committed together with its rows.
type Snapshot struct {
	ID       string             `json:"id"` // later requests have greater ones
	Table    string             `json:"table"`
	State    State              `json:"state"`
	Rows     int64              `json:"rows"` // read so far
	Estimate int64              `json:"estimate,omitempty"`
	Error    string             `json:"error,omitempty"`
	After    debezium.Cursor    `json:"after,omitzero"`
	Tally    Tally              `json:"tally,omitzero"`
	Start    host.SnapshotStart `json:"start,omitzero"`
}

// Record returns the record that stores the snapshot.
func (s Snapshot) Record() connect.SourceRecord { return host.Stored(PartitionField, s.ID, s) }

// Progress describes the snapshot for people.
func (s Snapshot) Progress() string {
	return "incremental snapshot of " + s.Table + ", " + RowsOf(s.Rows, s.Estimate)
}

// RowsOf says how many rows of a table have been read. The estimate of all rows may be 0, or too low.
func RowsOf(read, estimate int64) string {
	if estimate > read {
		return fmt.Sprintf("%d rows of about %d (%d%%)", read, estimate, 100*read/estimate)
	}
	return fmt.Sprintf("%d rows", read)
}

// Job returns the job that continues the snapshot. If tolerant is set, rows that the source refuses do not fail it.
func (s Snapshot) Job(tolerant bool) Job {
	return Job{ID: s.ID, Run: func(ctx context.Context, stream *Stream) error {
		stream.SetProgress(s.Progress())
		take := func(rows Rows) ([]connect.SourceRecord, error) {
			if err := FirstRefusal(rows.Current); err != nil && !tolerant {
				return nil, err
			}
			s.advance(rows)
			stream.SetProgress(s.Progress())
			if s.State == Done && s.Start.TopicID != "" {
				return rows.Current, nil // the note comes first, so that it exists when the user sees the end
			}
			return append(rows.Current, s.Record()), nil
		}
		isContinued := s.After.Values != nil
		if s.Tally == (Tally{}) { // an earlier release has stored none
			s.Tally.Read = s.Rows
		}
		if s.State == Waiting {
			if err := s.begin(ctx, stream); err != nil {
				return err
			}
		}
		err := stream.run(ctx, &scan{table: s.Table, after: s.After, tally: s.Tally, take: take})
		if isContinued && errors.Is(err, ErrMiscounted) { // the tally lacks the changes during the interruption
			s.Rows, s.After = 0, debezium.Cursor{}
			err = stream.Scan(ctx, s.Table, take)
		}
		if err == nil && s.Start.TopicID != "" {
			return s.finishWithNote(ctx, stream)
		}
		if _, temporary := errors.AsType[*connect.RetryError](err); err == nil || temporary || ctx.Err() != nil {
			return err
		}
		s.State, s.Error, s.After, s.Tally = Failed, err.Error(), debezium.Cursor{}, Tally{}
		return stream.Write(ctx, s.Record())
	}}
}

// begin finds out where the table's topic ends.
func (s *Snapshot) begin(ctx context.Context, stream *Stream) error {
	topic := debezium.TopicOf(stream.config, s.Table)
	err := stream.Do(ctx, func() []connect.SourceRecord {
		topic = host.Of(ctx).Route(topic) // only Poll may call it
		return nil
	})
	if err == nil {
		s.Start = host.BeginSnapshot(ctx, topic)
	}
	return err
}

// finishWithNote ends the snapshot of a topic that has lost its start.
func (s *Snapshot) finishWithNote(ctx context.Context, stream *Stream) error {
	if err := stream.Write(ctx); err != nil { // it returns once all rows are in their topic
		return err
	}
	s.Start.Complete(ctx)
	return stream.Write(ctx, s.Record())
}

func (s *Snapshot) advance(rows Rows) {
	s.State, s.Estimate, s.Tally = Copying, rows.Chunk.Estimate, rows.Tally
	s.Rows += int64(rows.Read)
	if rows.Read > 0 {
		s.After = rows.Chunk.Next
	}
	if rows.Last {
		s.State, s.After, s.Tally = Done, debezium.Cursor{}, Tally{}
	}
}

// FirstRefusal returns the error of the first row that the source could not convert, or nil.
func FirstRefusal(records []connect.SourceRecord) error {
	for i := range records {
		if records[i].Err != nil {
			return records[i].Err
		}
	}
	return nil
}
