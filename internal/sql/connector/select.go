package connector

import (
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams/serde"
)

// selector makes results in one task. A result is a row whose one value is the record's value.
type selector struct {
	*query
	encoder  *continuous.Encoder
	copier   *continuous.Copier // instead of the encoder, if the query PassesValues
	values   []value.Value
	input    []byte
	buffer   []byte
	spare    spareRow
	groupRow []value.Value // only in plan version 1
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

// groupError belongs to a group's result, and not to the record that was being processed.
type groupError struct{ error }

func (e groupError) Unwrap() error { return e.error }

// selectResults ends the operators of a segment that has the query's results.
func (f *flow) selectResults(exit string) (take, error) {
	s, err := f.newSelector()
	o, buffer := &f.Output, []byte{}
	needsOrigin := f.FollowsTable() || f.Silence > 0
	return func() (err error) {
		isGone := f.row.isGone()
		if needsTombstone := o.IsUpdating && (f.wasWritten || f.FollowsTable()); isGone && !needsTombstone {
			return nil
		}
		if needsOrigin || f.PassesValues() {
			f.origin()
		}
		var key []byte
		switch {
		case f.reading != nil && o.KeepsKey:
			key = f.reading.record.Key
		case o.KeepsKey || f.FollowsTable():
			key = valueBytes(f.row.origin()[originKey])
		default:
			if key, err = o.AppendKey(buffer[:0], f.env); err != nil {
				return err
			} else if key != nil {
				buffer = key
			}
		}
		var result row
		switch {
		case !isGone:
			result, err = s.result(f.env, f.row)
		case f.FollowsTable():
			result = f.row.derived(1)
			s.dropValue(result)
		}
		if err != nil {
			return err
		}
		return f.leave(exit, key, result)
	}, err
}
