package verify

import (
	"context"
	"fmt"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/incremental"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
)

// Truncate implements incremental.Truncate. The stream stands still meanwhile, so the topic has just the rows to delete. If that
// fails for a reason that may last, change capture goes on, and the table has a mismatch.
func (task *Task) Truncate(ctx context.Context, stream *incremental.Stream, t *debezium.Truncation) (isDeleted bool, _ error) {
	j := &job{Verification: Verification{Table: t.Table}, task: task, stream: stream, title: "deleting the rows of the truncated table"}
	r := &round{job: j, shape: &debezium.Chunk{Template: t.Template}}
	isWanted, err := r.truncate(ctx, t.HasEvent)
	switch {
	case err == nil || ctx.Err() != nil:
		return isWanted, err
	case IsTemporary(err):
		return false, &connect.RetryError{Err: fmt.Errorf("delete the rows of the truncated table %s: %w", t.Table, err)}
	case isWanted:
		task.ReportMismatch(host.Mismatch{Table: t.Table, Reason: "the table was truncated", Event: t.Event, Extent: host.RemovedRows})
	}
	return isWanted, nil
}

// truncate reports whether the topic should get deletions, and not the event for the truncation.
func (r *round) truncate(ctx context.Context, hasEvent bool) (isWanted bool, err error) {
	if r.brokers, err = r.task.Client(); err != nil {
		return !hasEvent, err
	}
	defer r.brokers.Close()
	if err := r.openTopicOf(ctx); err != nil {
		return !hasEvent, err
	}
	if hasEvent {
		if _, err := r.newTopicReader(ctx); err != nil || !r.topic.compacted {
			return false, err
		}
	}
	f, err := r.newFold(ctx, "truncation")
	if err != nil {
		return true, err
	}
	defer f.close(ctx)
	return true, f.deleteAll(ctx)
}

// openTopicOf is like open for a round that has its shape, and reads no rows.
func (r *round) openTopicOf(ctx context.Context) error {
	reader, err := r.stream.Database.OpenChunks(ctx)
	if err != nil {
		return err
	}
	defer reader.Close()
	tables, err := reader.Tables(ctx)
	if err == nil {
		_, err = r.openTopicCopy(tables)
	}
	return err
}

func (f *fold) deleteAll(ctx context.Context) error {
	end, err := f.read(ctx)
	if err != nil {
		return err
	}
	err = f.eachBatch(ctx, func(pairs []keyindex.Pair) error {
		var records []connect.SourceRecord
		for _, stored := range pairs {
			deletion, err := f.deletionOf(f.pipeline, stored)
			if err != nil {
				return err
			}
			records = append(records, deletion...)
		}
		f.Deleted += int64(len(pairs))
		f.report("%d keys deleted", f.Deleted)
		return f.stream.Write(ctx, records...)
	})
	if err != nil || f.Deleted == 0 {
		return err
	}
	return f.stream.Write(ctx, host.Stored(truncatedField, f.Table, end))
}
