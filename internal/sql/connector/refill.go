package connector

// If a rebuild keeps the state, the changelog of the last grouping takes the place of a staging topic. Each of its records has a whole group.

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/groups"
	"github.com/gregorhq/gregor/internal/sql/publish"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/streams/serde"
)

// rowsOfState returns the source of a publish.Job, and its RowOf.
func (q *query) rowsOfState() (changelog string, rowOf func(*browse.Record) (*kgo.Record, error), err error) {
	g, types, values := q.LastGroup(), q.newResultTypes(), newRow(q.Slots)
	env, read := &expr.Env{Row: values, Zone: q.Settings.Zone}, groups.NewStateReader(g)
	s, err := q.newSelector()
	return q.application + "-" + g.Step + "-changelog", func(found *browse.Record) (*kgo.Record, error) {
		stored, err := read(found.Key, found.Value)
		if stored == nil || err != nil {
			return nil, err
		}
		env.NextRow()
		var result row
		passes, failure := false, g.SetRow(values, stored.Key, stored.Bounds, stored.States)
		if failure == nil {
			passes, failure = passesAbove(g.Aggregate, q.Root, env)
		}
		key, err := s.appendKey([]byte{}, env)
		if err != nil {
			return nil, err
		}
		if passes && failure == nil {
			result, failure = s.result(env, nil)
		}
		if errors.Is(failure, serde.ErrUnavailable) {
			return nil, failure
		} else if failure != nil && !q.Settings.SkipsMisfits {
			return nil, &publish.RowError{Key: key, Err: failure}
		}
		r := &kgo.Record{Key: key, Timestamp: time.UnixMilli(stored.Time)}
		if result != nil {
			r.Value, r.Headers = valueBytes(result[0]), types.addTo(nil, key, result)
		}
		return r, nil
	}, err
}

// passesAbove takes a row of one node through the filters and projections up to another.
func passesAbove(from, to tree.Node, env *expr.Env) (bool, error) {
	if to == from {
		return true, nil
	}
	if passes, err := passesAbove(from, to.Base().Input(), env); !passes || err != nil {
		return false, err
	}
	if filter, isFilter := to.(*tree.Filter); isFilter {
		return filter.Condition.Holds(env)
	}
	return true, to.(*tree.Project).Compute(env)
}
