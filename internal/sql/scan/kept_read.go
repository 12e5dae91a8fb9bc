package scan

// This file gives a query the rows of a kept table.

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const (
	// maxOffsetsForLookup limits a topic that is loaded for a lookup which its key index could serve.
	maxOffsetsForLookup = 100_000
	chunksPerJob        = 64
)

// mayBeKept reports whether a source needs only the last record of each key, without its headers.
func mayBeKept(s *plan.Source) bool {
	usesHeaders := slices.ContainsFunc(s.Uses, func(u tables.Use) bool { return u.Path[0] == tables.HeadersColumn })
	needsHistory := s.Join != nil && s.Join.AsOf != nil || s.FollowsCommits
	return s.Table.HasPlainKeys() && s.PrimaryKey == nil && s.WholeRow == nil && !needsHistory && !usesHeaders
}

// locateKept returns nil if a source must be read from its topic.
func (r *run) locateKept(ctx context.Context, s *plan.Source, hasIndex bool) (*reading, error) {
	if r.Shared == nil || !mayBeKept(s) {
		return nil, nil
	}
	key := keptKey{r.cluster.Viewer, s.Table.TopicID, s.Table.RecordForm()}
	state, wasTried := r.kept[key]
	if !wasTried {
		if slices.ContainsFunc(r.readings, func(other reading) bool { return other.topic.Name == s.Table.Name }) {
			return nil, nil // both must have the same ends
		}
		t := r.Shared.visit(key, !hasIndex || s.Table.Offsets <= maxOffsetsForLookup)
		if t == nil {
			return nil, nil
		}
		defer r.Shared.leave(t)
		var err error
		if state, err = r.awaitCommitted(ctx, t, s, hasIndex); err != nil {
			return nil, err
		}
		if r.kept[key] = state; state != nil {
			r.readings = append(r.readings, reading{source: s, topic: state.topic, ranges: state.ranges})
		}
	}
	if state == nil {
		return nil, nil
	}
	if err := r.Snapshot.see(r.statement, state.topic, state.ranges); err != nil {
		return nil, err
	}
	of := &reading{source: s, topic: state.topic, kept: state.keptView}
	return of, CheckStart(ctx, r.cluster, s, state.topic, state.ranges)
}

// awaitCommitted returns a state that no transaction from before the call holds up, or nil. The key index does not wait for those.
func (r *run) awaitCommitted(ctx context.Context, t *keptTable, s *plan.Source, hasIndex bool) (*keptState, error) {
	var highs []int64
	var since time.Time
	for pauses := backoff.New(admin.TransactionWait/200, admin.TransactionWait/4); ; {
		state, err := t.current(ctx, r, s)
		if state == nil {
			return nil, err
		}
		if len(highs) != len(state.highs) {
			highs, since = state.highs, time.Now()
		}
		if reaches(state.ranges, highs) {
			return state, nil
		}
		state.release()
		if hasIndex {
			return nil, nil
		} else if time.Since(since) >= admin.TransactionWait {
			r.heldUp = append(r.heldUp, s.Table.Name)
			return nil, nil
		}
		if err := pauses.Wait(ctx); err != nil {
			return nil, err
		}
	}
}

// keptRows is like currentRows.
func (r *run) keptRows(ctx context.Context, of *reading, take take) error {
	var seek keySeek
	if q := firstReader(r.Query, of.source); q != nil {
		seek = keySeekOf(of.source, of.source.Table.KeyCandidates(), q.Where.Conjuncts())
	}
	chunks := len(of.kept.full) + 1
	if seek.keys == nil {
		return r.parallel(ctx, of.source, (chunks+chunksPerJob-1)/chunksPerJob, func(w *worker, job int) error {
			return of.kept.each(job*chunksPerJob, min((job+1)*chunksPerJob, chunks), w.keptVisitor(take))
		})
	}
	return r.parallel(ctx, of.source, 1, func(w *worker, _ int) error {
		visit := w.keptVisitor(take)
		identities, isNarrowed, err := w.lookUp(of.kept, seek)
		if err == nil && !isNarrowed {
			return of.kept.each(0, chunks, visit)
		}
		for i := 0; i < len(identities) && err == nil; i++ {
			identity := []byte(identities[i])
			if value := of.kept.find(identity); value != nil {
				err = visit(identity, value)
			}
		}
		return err
	})
}

// keptVisitor passes on the rows of the entries of a kept table.
func (w *worker) keptVisitor(take take) func(identity, value []byte) error {
	record := &tables.Record{}
	return func(identity, value []byte) error {
		unpackRecord(identity, value, record)
		if record.Value == nil {
			return nil
		}
		w.env.NextRow()
		if err := w.env.Spend(w.rowWork + len(record.Value)); err != nil {
			return err
		}
		w.at = position{record.Partition, record.Offset}
		event, err := w.decode(record)
		switch {
		case event != tables.Row && (err == nil || isMisfit(err)):
			return nil
		case err != nil:
		case w.decoder.Doubts() != nil:
			err = errors.New(w.decoder.Doubts()[0])
		default:
			err = take(w)
		}
		return w.blame(err, w.at)
	}
}
