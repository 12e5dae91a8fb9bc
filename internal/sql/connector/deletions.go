package connector

// This file tells blocks.Deletions when no older version of a deleted key is left on the query's own paths. Like those of a lookup, its
// rounds run only on demand.

import (
	"context"
	"iter"
	"slices"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/upstream"
	"github.com/gregorhq/gregor/streams"
)

// roundsPerVersionWait limits those rounds.
const roundsPerVersionWait = 4

func (q *query) arrivals() blocks.Arrivals {
	return blocks.Arrivals{Now: q.now, Wait: q.versionWait, IsComplete: q.applied.ask}
}

func (q *query) readsTables() bool {
	return slices.ContainsFunc(q.Sources, func(s *plan.Source) bool { return s.Table.Read == tables.CurrentRows })
}

// own returns the query itself.
func (w *writers) own() upstream.Writer {
	return upstream.Writer{StoredQuery: host.StoredQuery{Name: w.name, Application: w.application, Inputs: w.Inputs()}}
}

// followOwn runs the rounds until the context ends.
func (w *writers) followOwn(ctx context.Context) {
	w.repeat(ctx, w.versionWait/roundsPerVersionWait, func(ctx context.Context, tracker *upstream.Tracker) {
		tracker.OnDelay = func(upstream.Delay) error { return nil }
		w.applied.advance(w.now().UnixMilli(), 0, func() error { return tracker.AwaitWritten(ctx, w.own()) })
	})
}

// sweepMarks is for the store of keepLatest.
func (q *query) sweepMarks(c *stepContext, latest *streams.KVState[[]byte, row]) *blocks.Deletions {
	d := &blocks.Deletions{Arrivals: q.arrivals(), Delete: latest.Delete}
	d.Entries = func(from []byte) iter.Seq2[[]byte, *blocks.Mark] {
		return func(yield func([]byte, *blocks.Mark) bool) {
			var last []byte
			for last = range latest.Backward() {
				break
			}
			for key, version := range latest.Range(from, last) {
				var mark *blocks.Mark
				if !version[0].IsTrue() {
					_, at, _ := latest.GetWithTimestamp(key)
					mark = new(markOf(version, at.UnixMilli()))
				}
				if !yield(key, mark) {
					return
				}
			}
		}
	}
	streamhook.TaskOf(c.ProcessorContext).OnTurn(func(isOver func() bool) error {
		d.Work(isOver)
		return nil
	})
	return d
}

// sweepOrigins is for the table of a lookup. Its origins have no offsets, so their timestamps order them within a partition.
func (q *query) sweepOrigins(store streamhook.Origins) streamhook.OriginSweeper {
	markOf := func(o streamhook.Origin) *blocks.Mark {
		if !o.IsDeletion {
			return nil
		}
		return &blocks.Mark{Partition: int64(o.Partition), Offset: o.Time, Time: o.Time}
	}
	d := &blocks.Deletions{Arrivals: q.arrivals(), Delete: store.Delete}
	d.Entries = func(from []byte) iter.Seq2[[]byte, *blocks.Mark] {
		return func(yield func([]byte, *blocks.Mark) bool) {
			for key, o := range store.Entries(from) {
				if !yield(key, markOf(o)) {
					return
				}
			}
		}
	}
	note := func(o streamhook.Origin, hasMoved bool) {
		if hasMoved {
			d.NoteSpread()
		}
		if o.IsDeletion {
			d.Note(*markOf(o))
		}
	}
	return streamhook.OriginSweeper{Note: note, Work: d.Work}
}

func markOf(version row, ms int64) blocks.Mark {
	origin := version.origin()
	return blocks.Mark{Partition: origin[originPartition].Int(), Offset: origin[originOffset].Int(), Time: ms}
}
