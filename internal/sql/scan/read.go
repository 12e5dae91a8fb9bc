package scan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// pollInterval is the time between a live query's looks for new records.
const pollInterval = 200 * time.Millisecond

// rows calls next for each row of a source.
func (r *run) rows(ctx context.Context, of *reading, keepsOrder bool, next take) error {
	if of.source.Table.SkipsSnapshots() {
		of.inserted = map[int32]keyHashes{}
	}
	switch {
	case of.kept != nil:
		return r.keptRows(ctx, of, next)
	case of.source.WholeRow != nil:
		return r.countedRows(ctx, of, next)
	case of.source.Table.Read == tables.CurrentRows:
		return r.currentRows(ctx, of, next)
	case r.Syntax.Emit != nil:
		return r.follow(ctx, of, next)
	case keepsOrder, of.source.Table.SkipsSnapshots():
		return r.streamRows(ctx, of, of.ranges, next)
	}
	return r.streamRows(ctx, of, split(of.ranges, r.Workers), next)
}

func (r *run) streamRows(ctx context.Context, of *reading, ranges []admin.Range, take take) error {
	for _, part := range ranges {
		if of.inserted != nil && of.inserted[part.Partition] == nil {
			of.inserted[part.Partition] = keyHashes{}
		}
	}
	return r.records(ctx, of, ranges, func(w *worker, record *tables.Record) error {
		event, err := w.decode(record)
		if of.inserted != nil && err == nil {
			if repeats, err := w.repeats(record, of.inserted[record.Partition]); repeats || err != nil {
				return err
			}
		}
		switch {
		case err != nil || event == tables.Nothing:
			return err
		case event == tables.Deletion:
			w.findings.tombstones++
			return nil
		}
		return take(w)
	})
}

// records calls visit for each committed record of some ranges. Its errors get the record's position.
func (r *run) records(ctx context.Context, of *reading, ranges []admin.Range, visit func(*worker, *tables.Record) error) error {
	ranges = slices.DeleteFunc(slices.Clone(ranges), func(part admin.Range) bool { return part.From >= part.To })
	give, err := r.memory.takeBuffers(min(r.Workers, len(ranges)), browse.Length(ranges))
	if err != nil {
		return err
	}
	defer give()
	return r.parallel(ctx, of.source, len(ranges), func(w *worker, job int) error {
		part := ranges[job]
		source := r.newSource(of)
		source.Gap = func(gap follow.Event) error {
			return fmt.Errorf("%w, so the result would be incomplete; run the query again, or leave out the oldest records with WHERE _timestamp > …", gap)
		}
		var counted int64
		source.Fetched = func() error {
			r.Progress.Read.Add(source.Read - counted)
			counted = source.Read
			return nil
		}
		return source.Scan(w.ctx, part.Partition, part.From, part.To, w.visitor(visit))
	})
}

func (r *run) newSource(of *reading) *browse.Source {
	source := browse.NewSource(r.cluster.Client, of.topic, r.cluster.Timeout)
	source.Mask = browse.NewGuard(r.cluster.Masks, of.topic.Name)
	return source
}

// visitor passes on the committed records that a source finds.
func (w *worker) visitor(visit func(*worker, *tables.Record) error) func(*browse.Record) error {
	record, usesHeaders := &tables.Record{}, w.decoder.UsesHeaders()
	return func(found *browse.Record) error {
		if found.Transaction != "" {
			return nil
		}
		record.Partition, record.Offset, record.Timestamp = found.Partition, found.Offset, found.Timestamp
		record.Key, record.Value = found.Key, found.Value
		record.NoteHeadersOf(found)
		if usesHeaders {
			if record.Headers = found.Headers(); len(record.Headers) < found.HeaderCount() {
				return w.blame(&tables.Misfit{Problem: "the record has too many headers"}, position{found.Partition, found.Offset})
			}
		}
		w.env.NextRow()
		if err := w.env.Spend(w.rowWork + len(found.Value)); err != nil {
			return err
		}
		w.at, record.Element = position{found.Partition, found.Offset}, 0
		err := w.blame(visit(w, record), w.at)
		for record.Element = 1; err == nil && w.decoder.HasElement(record.Element); record.Element++ {
			err = w.repeat(func(w *worker) error { return w.blame(visit(w, record), w.at) })
		}
		return err
	}
}

// position is that of a record in its topic.
type position struct {
	partition int32
	offset    int64
}

// blame names the record that has caused an error, or counts and forgets the error if the script tolerates it.
func (w *worker) blame(err error, at position) error {
	if err == nil {
		return nil
	}
	place := fmt.Sprintf("offset %d of %s/%d", at.offset, w.source.Table.Name, at.partition)
	blamed := &syntax.Error{Span: w.source.Syntax.Table.Span}
	if misfit, ok := errors.AsType[*tables.Misfit](err); ok {
		blamed.Message, blamed.Remedy = place+": "+misfit.Problem, misfit.Remedy
	} else if failure, ok := errors.AsType[*syntax.Error](err); ok {
		blamed.Span, blamed.Message, blamed.Code = failure.Span, place+": "+failure.Error(), failure.Code
	} else if errors.Is(err, tables.ErrTruncated) || errors.Is(err, tables.ErrKeyNotUnique) {
		return fmt.Errorf("%s: %w", place, err)
	} else {
		return err
	}
	return w.findings.tolerate(blamed, w.Settings)
}

// follow reads a stream until the context ends.
func (r *run) follow(ctx context.Context, of *reading, take take) error {
	next := map[int32]int64{} // a new partition begins at 0
	for {
		if err := r.streamRows(ctx, of, of.ranges, take); err != nil {
			return err
		}
		if err := r.out.Flush(); err != nil {
			return err
		}
		r.reportSkipped()
		for _, whole := range r.readings[0].ranges {
			next[whole.Partition] = whole.To
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
		if err := r.advance(ctx, of, next); err != nil {
			return err
		}
	}
}

// advance sets a reading to the records that have arrived.
func (r *run) advance(ctx context.Context, of *reading, next map[int32]int64) error {
	topics, err := r.cluster.Admin().Topics(ctx, of.topic.Name)
	if err != nil {
		return err
	}
	if browse.TopicID(of.topic).Differs(browse.TopicID(topics[0])) {
		return follow.Event{Kind: follow.Recreated, Topic: of.topic.Name, Partition: follow.WholeTopic}
	}
	of.topic = topics[0]
	if of.ranges, err = r.cluster.Ranges(ctx, of.topic, admin.Position{Kind: admin.Earliest}, true); err != nil {
		return err
	}
	for i := range of.ranges {
		part := &of.ranges[i]
		part.From, part.To = next[part.Partition], max(part.To, next[part.Partition]) // a new leader can be behind for a moment
	}
	r.readings[0].ranges = of.ranges
	r.Progress.Total.Add(browse.Length(of.ranges))
	return nil
}
