package connector

import (
	"cmp"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
)

// pair is a row so far, and the row of the joined source or nil. The latter has only that source's slots.
type pair struct{ left, right row }

type pairRecord = streams.Record[[]byte, pair]

func pairOf(_ []byte, left row, right *row) pair {
	if right == nil {
		return pair{left: left}
	}
	return pair{left, *right}
}

// joinKey returns nil for a row that can match nothing.
func joinKey(of []*expr.Expr, condition *expr.Expr, env *expr.Env) ([]byte, error) {
	if holds, err := condition.Holds(env); !holds {
		return nil, err
	}
	key, hasNull, err := plan.AppendKey(nil, of, env)
	if hasNull {
		return nil, nil
	}
	return key, err
}

// joinOf returns the segment that has the rows of a join. A lookup with a cache also adds the operators that follow it to its input.
func (q *query) joinOf(n *tree.Join, next consumer) *segment {
	if l := q.LookupOf(n); l != nil {
		return q.lookupOf(l, next)
	}
	j := q.Interval
	side := func(input tree.Node, layout *continuous.Layout, of []*expr.Expr, condition *expr.Expr, keepsAll bool) []*stream {
		return q.collect(input, false, func(f *flow, exit string) (take, error) {
			rows := &packer{flow: f, layout: layout}
			return func() error {
				key, err := joinKey(of, condition, f.env)
				if err != nil || key == nil && !keepsAll {
					return err
				}
				return f.leave(exit, key, rows.pack(f.origin()))
			}, nil
		})
	}
	pairs := q.joinWithin(side(n.Inputs[0], j.Lefts, j.Left, j.OfLeft, j.IsLeft), side(n.Inputs[1], j.Rights, j.Right, j.OfRight, false))
	return q.pairsOf(pairs, continuous.JoinStep, j.Lefts, func(f *flow) func(*pairRecord) (bool, error) {
		rights := &packer{flow: f, layout: j.Rights}
		return func(r *pairRecord) (bool, error) {
			if err := rights.unpack(r.Value.right); err != nil {
				return false, err
			}
			return j.Matches(f.env)
		}
	})
}

// pairsOf returns the segment behind a join of the library. match completes the row, which has its left side, and says whether it passes.
func (q *query) pairsOf(
	pairs *streams.Stream[[]byte, pair], stepName string, layout *continuous.Layout, match func(*flow) func(*pairRecord) (bool, error),
) *segment {
	return newSegment(q, pairs, stepName+"-match", func(s *segment, f *flow) (func(pairRecord) error, error) {
		return takePairs(s, f, layout, match(f))
	})
}

func takePairs(s *segment, f *flow, layout *continuous.Layout, matches func(*pairRecord) (bool, error)) (func(pairRecord) error, error) {
	lefts := &packer{flow: f, layout: layout}
	next, err := s.stages[0](f)
	var current pairRecord
	return func(r pairRecord) error {
		current = r
		f.begin(r.Timestamp.UnixMilli())
		copy(f.row.origin(), r.Value.left.origin())
		f.headers = r.Headers
		if err := cmp.Or(f.env.Spend(expr.WorkPerRow), lefts.unpack(r.Value.left)); err != nil {
			return err
		}
		if passes, err := matches(&current); !passes {
			return err
		}
		return next()
	}, err
}

// joinWithin takes the rows of both sides of the interval join, with their keys.
func (q *query) joinWithin(lefts, rights []*stream) *streams.Stream[[]byte, pair] {
	const name = continuous.JoinStep
	j := q.Interval
	left, right := q.repartition(lefts, name, name+"-left"), q.repartition(rights, name, name+"-right")
	window := streams.JoinWindow{Before: j.Before, After: j.After}.WithGrace(q.Lateness)
	options := []streams.Option{streams.WithName(name), streams.WithStoreName(name), streams.WithOnLate()}
	if j.IsLeft {
		return streams.LeftJoinStreams(left, right, window, pairOf, options...)
	}
	return streams.JoinStreams(left, right, window, func(_ []byte, left, right row) pair { return pair{left, right} }, options...)
}

func (q *query) lookupOf(l *continuous.Lookup, next consumer) *segment {
	i, waits := slices.Index(q.Lookups, l), q.Version.Has(planversion.WaitingLookups)
	name := continuous.LookupStep(i)
	var keyed []*stream
	send := exitTo(&keyed, false, func(f *flow, exit string) (take, error) {
		lefts := &packer{flow: f, layout: l.Lefts}
		return func() error {
			key, err := lookupKey(l, f.origin(), f.env)
			if err != nil {
				return err
			}
			return f.leave(exit, key, lefts.pack(f.row))
		}, nil
	})
	if l == q.CachedLookup() {
		send = withCache(l, send, next)
	}
	q.feed(l.Node.Input(), send)
	table := func() *stream {
		return q.collect(l.Node.Inputs[1], false, func(f *flow, exit string) (take, error) {
			rows := &packer{flow: f, layout: l.Rows}
			return func() error {
				if isFiltered := waits && f.reading.event != tables.Deletion; f.row.isGone() && !isFiltered { // a filtered row is no miss
					return f.leave(exit, f.reading.key, nil)
				}
				return f.leave(exit, f.reading.key, rows.pack(f.row))
			}, nil
		})[0]
	}
	switch {
	case waits && l.IsTemporal():
		return q.temporalLookup(q.repartition(keyed, name, name), table(), i)
	case waits:
		return q.parkingLookup(q.repartition(keyed, name, name), table(), i)
	}
	return newSegment(q, q.joinTable(keyed, table, i), name+"-match", func(s *segment, f *flow) (func(pairRecord) error, error) {
		return q.matchLookup(s, f, i)
	})
}

// matchLookup returns what takes a record with the row that it has found through a segment.
func (q *query) matchLookup(s *segment, f *flow, i int) (func(pairRecord) error, error) {
	l := q.Lookups[i]
	match, setRow := q.matcher(i), (&packer{flow: f, layout: l.Rows}).unpack
	return takePairs(s, f, l.Lefts, func(r *pairRecord) (bool, error) { return match(r, f.row, f.env, setRow) })
}

// nullKey stands for each key with a NULL, for which no row can come.
var nullKey = value.AppendKey(nil, value.Value{})

func lookupKey(l *continuous.Lookup, r row, env *expr.Env) (key []byte, err error) {
	if r.isGone() { // any task will do
		return valueBytes(r.origin()[originKey]), nil
	}
	key, hasNull, err := plan.AppendKey(nil, l.Left, env) // no row of the table has a NULL in its key
	if hasNull && l.Parks {
		return nullKey, err
	}
	return key, err
}

// joinTable takes the rows of a lookup with their keys, and what adds the rows of its table to the topology.
func (q *query) joinTable(keyed []*stream, readTable func() *stream, i int) *streams.Stream[[]byte, pair] {
	l, name := q.Lookups[i], continuous.LookupStep(i)
	rows := q.repartition(keyed, name, name)
	options := []streams.Option{streams.WithName(name + "-join")}
	if !l.IsTemporal() { // after a snapshot, a table's rows are younger than the records that need them
		options = append(options, streams.WithTableFirst())
	}
	return streams.LeftJoinStreamTable(rows, q.table(readTable(), i), pairOf, options...)
}

func (q *query) table(rows *stream, i int) *streams.Table[[]byte, row] {
	l, name := q.Lookups[i], continuous.LookupStep(i)
	s := q.serdes[name]
	store := streams.NewKVStore(name+"-rows", s.keys, s.rows)
	if l.IsTemporal() {
		versions := streams.ProcessValues(q.versionsOf(rows, i), func() streams.Processor[[]byte, row, []byte, row] {
			return &processor[[]byte, row]{start: func(c *stepContext) (func(record) error, error) { return c.Forward, nil }}
		}, streams.WithName(name+"-watch")) // it is part of the stored topologies
		return versions.WithSerdes(s.keys, s.rows).ToTable(streams.WithName(name+"-table"), store.WithHistory(l.History))
	}
	return rows.WithSerdes(s.keys, s.rows).ToTable(streams.WithName(name+"-table"), store, streams.WithRepartition(q.partitions))
}

// matcher returns what completes a joined row in one task, and says whether it passes. setRow puts the table's row into it, or NULLs for nil.
func (q *query) matcher(i int) func(r *pairRecord, joined row, env *expr.Env, setRow func(row) error) (bool, error) {
	l := q.Lookups[i]
	return func(r *pairRecord, joined row, env *expr.Env, setRow func(row) error) (isMatch bool, err error) {
		if joined.isGone() {
			return true, nil
		}
		if found := r.Value.right; found != nil && !found.isGone() {
			if err = setRow(found); err == nil {
				isMatch, err = l.Matches(env)
			}
			q.tally.lookups[i].count(true)
		} else if _, hasNull, _ := plan.AppendKey(nil, l.Left, env); !hasNull && !l.IsFiltered() { // the key was made before, without an error
			q.tally.lookups[i].count(false)
		}
		switch {
		case err != nil || isMatch:
			return err == nil, err
		case l.Source.Join.IsLeft:
			return true, setRow(nil)
		case q.FollowsTable():
			joined.setGone()
			return true, nil
		}
		return false, nil
	}
}
