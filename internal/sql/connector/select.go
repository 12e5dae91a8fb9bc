package connector

import (
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// selector makes results in one task. A result is a row whose one value is the record's value.
type selector struct {
	*query
	encoder *continuous.Encoder
	copier  *continuous.Copier // instead of the encoder, if the query PassesValues
	values  []value.Value
	input   []byte
	buffer  []byte
	spare   spareRow
}

func (q *query) newSelector() (_ *selector, err error) {
	s := &selector{query: q, input: []byte{}, buffer: []byte{}} // an empty value is no tombstone
	if q.PassesValues() {
		s.copier, err = q.NewCopier(q.format, q.registry, q.schemas)
	} else {
		s.encoder, err = q.NewEncoder(q.format, q.registry)
	}
	return s, err
}

// result takes the row that the result comes from, or nil.
func (s *selector) result(env *expr.Env, from row) (r row, err error) {
	var encoded []byte
	if s.copier != nil {
		s.input = append(s.input[:0], from.origin()[originValue].Text()...)
		encoded, err = s.copier.Append(s.ctx, s.buffer[:0], s.input)
	} else if s.values, err = expr.EvalAll(s.values[:0], s.Outputs, env); err != nil {
		return nil, err
	} else {
		encoded, err = s.encoder.Append(s.ctx, s.buffer[:0], s.values)
	}
	if err != nil {
		return nil, s.explainEncoding(err)
	}
	s.buffer, r = encoded, s.spare.derive(from, 1)
	r[0] = bytesValue(encoded)
	s.dropValue(r)
	return r, nil
}

// dropValue keeps the value that a copy has read out of later topics, unless a dead letter may need it.
func (s *selector) dropValue(r row) {
	if s.Settings.DeadLetterTopic == "" {
		r.origin()[originValue] = value.Value{}
	}
}

func (s *selector) explainEncoding(err error) error {
	if _, isRegistry := errors.AsType[*connect.RetryError](err); isRegistry {
		return fmt.Errorf("%w: %w", serde.ErrUnavailable, err)
	}
	switch err.(type) {
	case *tables.RegistryError, *tables.Misfit:
		return unavailable(err)
	}
	return fmt.Errorf("the result does not fit the schema of %s: %w", s.Output.Topic, err)
}

// selectRows makes the results of a query without a grouping.
func (q *query) selectRows(c *stepContext) (func(record) error, error) {
	s, err := q.newSelector()
	var windows []plan.Bounds
	return func(r record) error {
		if q.Window == nil {
			return s.selectRow(c, r)
		}
		windows = q.Window.Append(windows[:0], r.Timestamp.UnixMilli())
		for _, bounds := range windows {
			q.Window.Set(r.Value, bounds)
			if err := s.selectRow(c, r); err != nil {
				return err
			}
		}
		return nil
	}, err
}

func (s *selector) selectRow(c *stepContext, r record) (err error) {
	env, passes := s.env(c, r.Value), !r.Value.isGone()
	if passes {
		if passes, err = s.Late.Holds(env); err != nil || !passes && !s.FollowsTable() {
			return err
		}
	}
	key := valueBytes(r.Value.origin()[originKey])
	if !s.Output.KeepsKey && !s.FollowsTable() {
		if key, err = s.Output.KeyOf(env); err != nil {
			return err
		}
	}
	if !passes {
		gone := r.Value.derived(1)
		s.dropValue(gone)
		return forward(c, r, key, gone)
	}
	result, err := s.result(env, r.Value)
	if err != nil {
		return err
	}
	return forward(c, r, key, result)
}

// groupRow returns the keys and the aggregates of a group. g is nil for a session that has been merged into another.
func (q *query) groupRow(key []byte, bounds plan.Bounds, g *group) ([]value.Value, error) {
	if len(q.GroupKeys) == 0 {
		key = nil
	}
	if q.Window != nil {
		values, err := plan.DecodeKey(nil, q.GroupKeys, key)
		if err != nil {
			return nil, err
		}
		key = q.Grouping.AppendWindowKey(nil, q.Window, q.GroupKeys, values, bounds)
	}
	if g == nil {
		g = q.newGroup()
	} else if len(g.states) != len(q.Grouping.Aggregates) {
		return nil, value.ErrCorrupt
	}
	return q.Grouping.Row(nil, key, g.states)
}

// groupError belongs to a group's result, and not to the record that was being processed.
type groupError struct{ error }

func (e groupError) Unwrap() error { return e.error }

// selectGroups makes the results of a grouping.
func selectGroups[K any](q *query, split func(K) ([]byte, plan.Bounds)) starter[K, *group] {
	return func(c *stepContext) (func(streams.Record[K, *group]) error, error) {
		s, err := q.newSelector()
		open := q.tally.windowsOf(c.TaskID())
		return func(r streams.Record[K, *group]) error {
			groupKey, bounds := split(r.Key)
			open.close(bounds.End)
			key, result, passes, err := s.selectGroup(c, groupKey, bounds, r.Value)
			if err != nil {
				return groupError{err}
			} else if !passes {
				return nil
			}
			return c.Forward(record{Key: key, Value: result, Timestamp: r.Timestamp})
		}, err
	}
}

// selectGroup returns a nil result for a tombstone.
func (s *selector) selectGroup(c *stepContext, groupKey []byte, bounds plan.Bounds, g *group) (key []byte, result row, passes bool, err error) {
	values, err := s.groupRow(groupKey, bounds, g)
	if err != nil {
		return nil, nil, false, err
	}
	env, holds := s.env(c, values), false
	if g != nil {
		holds, err = s.Having.Holds(env)
	}
	if needsTombstone := s.Output.IsUpdating && (g == nil || g.hasPassed); err != nil || !holds && !needsTombstone {
		return nil, nil, false, err
	}
	if key, err = s.Output.KeyOf(env); err == nil && holds {
		result, err = s.result(env, nil)
	}
	return key, result, true, err
}
