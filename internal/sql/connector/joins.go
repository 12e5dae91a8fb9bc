package connector

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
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

// ownSlots returns the row of a joined source.
func ownSlots(s *plan.Source, from row) row {
	r := from.derived(len(s.Slots))
	for i, slot := range s.Slots {
		r[i] = from[slot]
	}
	return r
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

func (q *query) joinStreams(rows *stream) *stream {
	const name = continuous.JoinStep
	j, s := q.Interval, q.Sources[1]
	lefts := step(rows, name+"-key", func(c *stepContext) (func(record) error, error) {
		return func(r record) error {
			key, err := joinKey(j.Left, j.OfLeft, q.env(c, r.Value))
			if err != nil || key == nil && !j.IsLeft {
				return err
			}
			return forward(c, r, key, r.Value)
		}, nil
	})
	rights := q.read(1, func(in *reading) ([]byte, row, bool, error) {
		key, err := joinKey(j.Right, j.OfRight, in.env)
		r := ownSlots(s, in.row)
		q.keepRecord(r, in)
		return key, r, key != nil, err
	})
	lefts, rights = q.repartition(lefts, name, name+"-left"), q.repartition(rights, name, name+"-right")
	window := streams.JoinWindow{Before: j.Before, After: j.After, Grace: q.Lateness}
	options := []streams.Option{streams.WithName(name), streams.WithStoreName(name), streams.WithOnLate()}
	if j.IsLeft {
		return step(streams.LeftJoinStreams(lefts, rights, window, pairOf, options...), name+"-match", q.matchStreams)
	}
	both := func(_ []byte, left, right row) pair { return pair{left, right} }
	return step(streams.JoinStreams(lefts, rights, window, both, options...), name+"-match", q.matchStreams)
}

func (q *query) matchStreams(c *stepContext) (func(pairRecord) error, error) {
	j := q.Interval
	return func(r pairRecord) error {
		joined := slices.Clone(r.Value.left) // it can have more partners
		if r.Value.right != nil {
			if err := q.Sources[1].SetRow(joined, r.Value.right.values()); err != nil {
				return err
			}
		}
		if !j.IsLeft && !j.Interval.Admits(joined[j.Interval.Left.Slot], joined[j.Interval.Right.Slot]) {
			return nil
		}
		if holds, err := j.Both.Holds(q.env(c, joined)); !holds {
			return err
		}
		return forward(c, r, r.Key, joined)
	}, nil
}

func (q *query) lookUp(rows *stream, i int) *stream {
	l, name := q.Lookups[i], continuous.LookupStep(i)
	keyed := step(rows, name+"-key", func(c *stepContext) (func(record) error, error) {
		return func(r record) (err error) {
			key := valueBytes(r.Value.origin()[originKey]) // any task will do for a row that is gone
			if !r.Value.isGone() {
				key, _, err = plan.AppendKey(nil, l.Left, q.env(c, r.Value)) // no row of the table has a NULL in its key
			}
			if err != nil {
				return err
			}
			return forward(c, r, key, r.Value)
		}, nil
	})
	keyed = q.repartition(keyed, name, name)
	options := []streams.Option{streams.WithName(name + "-join")}
	if !l.IsTemporal() { // after a snapshot, a table's rows are younger than the records that need them
		options = append(options, streams.WithTableFirst())
	}
	return step(streams.LeftJoinStreamTable(keyed, q.table(i), pairOf, options...), name+"-match", q.matchTable(i))
}

func (q *query) table(i int) *streams.Table[[]byte, row] {
	l, name := q.Lookups[i], continuous.LookupStep(i)
	rows := q.read(slices.Index(q.Sources, l.Source), func(in *reading) ([]byte, row, bool, error) {
		if in.event == tables.Deletion {
			return in.key, nil, true, nil
		}
		return in.key, ownSlots(l.Source, in.row), true, nil
	})
	s := q.serdes[name]
	store := streams.NewKVStore(name+"-rows", s.keys, s.rows)
	if l.Source.FollowsCommits {
		rows = q.orderCommits(rows, name)
	}
	if l.IsTemporal() {
		versions := streams.ProcessValues(q.repartition(rows, name, name+versionsSuffix), func() streams.Processor[[]byte, row, []byte, row] {
			return &processor[[]byte, row]{start: q.watchVersions(i)}
		}, streams.WithName(name+"-watch"))
		return versions.WithSerdes(s.keys, s.rows).ToTable(streams.WithName(name+"-table"), store.WithHistory(l.History))
	}
	return rows.WithSerdes(s.keys, s.rows).ToTable(streams.WithName(name+"-table"), store, streams.WithRepartition(q.partitions))
}

// versionsSuffix ends the name of the repartition of a temporal join's table.
const versionsSuffix = "-versions"

func (q *query) matchTable(i int) starter[[]byte, pair] {
	l := q.Lookups[i]
	return func(c *stepContext) (func(pairRecord) error, error) {
		var recent *recentLookups
		if l.IsTemporal() {
			recent = q.tally.lookupTimes[i].of(c)
		}
		return func(r pairRecord) (err error) {
			joined, isMatch := r.Value.left, false
			if joined.isGone() {
				return forward(c, r, nil, joined)
			}
			if recent != nil {
				recent.add(r.Key, r.Timestamp.UnixMilli())
			}
			env := q.env(c, joined)
			if found := r.Value.right; found != nil {
				if err = l.Source.SetRow(joined, found.values()); err == nil {
					isMatch, err = l.Matches(env)
				}
				q.tally.lookups[i].count(true)
			} else if _, hasNull, _ := plan.AppendKey(nil, l.Left, env); !hasNull { // the key was made before, without an error
				q.tally.lookups[i].count(false)
			}
			switch {
			case err != nil:
				return err
			case isMatch:
			case l.Source.Join.IsLeft:
				_ = l.Source.SetRow(joined, nil) // only values can be wrong
			case q.FollowsTable():
				joined.setGone()
			default:
				return nil
			}
			return forward(c, r, nil, joined)
		}, nil
	}
}
