package connector

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// selector makes results in one task. A result is a row whose one value is the record's value.
type selector struct {
	*query
	encoder  *continuous.Encoder
	copier   *continuous.Copier     // instead of the encoder, if the query PassesValues
	copied   *tables.Record         // what the copier's value comes from
	keys     *continuous.KeyEncoder // nil unless they have a schema
	rests    *tables.RestWriter
	values   []value.Value
	input    []byte
	buffer   []byte
	spare    spareRow
	groupRow []value.Value // only in plan version 1
}

func (q *query) newSelector() (_ *selector, err error) {
	s := &selector{query: q, input: []byte{}, buffer: []byte{}} // an empty value is no tombstone
	s.keys = q.NewKeyEncoder(q.registry)
	s.rests = q.NewRestWriter(q.format != continuous.JSON || q.Output.IsDeclared || q.Output.Sink != nil)
	if q.PassesValues() {
		s.copier, err = q.NewCopier(q.format, q.registry, q.schemas)
	} else {
		s.encoder, err = q.NewEncoder(q.format, q.registry)
	}
	return s, err
}

// appendKey takes an empty buffer.
func (s *selector) appendKey(b []byte, env *expr.Env) (_ []byte, err error) {
	if s.keys == nil {
		return s.Output.AppendKey(b, env)
	}
	if s.values, err = s.Output.KeyParts(s.values[:0], env); err != nil {
		return nil, err
	}
	if b, err = s.keys.Append(s.ctx, b, s.values); err != nil {
		return nil, s.explainEncoding(err)
	}
	return b, nil
}

// result takes the row that the result comes from, or nil.
func (s *selector) result(env *expr.Env, from row) (r row, err error) {
	var encoded []byte
	if s.copier != nil {
		s.input = append(s.input[:0], from.origin()[originValue].Text()...)
		encoded, err = s.copier.Append(s.ctx, s.buffer[:0], s.input, s.copied)
	} else if s.values, err = expr.EvalAll(s.values[:0], s.Outputs, env); err != nil {
		return nil, err
	} else {
		encoded, err = s.encode(env)
	}
	if err != nil {
		return nil, s.explainEncoding(err)
	}
	if isTombstone := encoded == nil && s.Output.Sink != nil; isTombstone && !s.FollowsTable() { // a NULL in the format raw
		return nil, nil
	}
	s.buffer, r = encoded, s.spare.derive(from, 1)
	r[0] = bytesValue(encoded)
	s.dropValue(r)
	return r, nil
}

// encode returns the result that has the selector's values, and the rests of a row.
func (s *selector) encode(env *expr.Env) ([]byte, error) {
	encoded, err := s.encoder.Append(s.ctx, s.buffer[:0], s.values)
	if err != nil || s.Rests == nil {
		return encoded, err
	}
	s.values = s.values[:0]
	for _, rest := range s.Rests {
		s.values = append(s.values, env.Row[rest.Slot])
	}
	members, err := s.rests.Members(s.values)
	return value.AddMembers(encoded, members), err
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
	case *tables.RegistryError, *tables.Misfit, *tables.UnknownField:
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
	types := f.newResultTypes()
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
			if key, err = s.appendKey(buffer[:0], f.env); err != nil {
				return err
			} else if key != nil {
				buffer = key
			}
		}
		var result row
		switch {
		case !isGone:
			s.copied = f.scanned
			result, err = s.result(f.env, f.row)
		case f.FollowsTable():
			result = f.row.derived(1)
			s.dropValue(result)
		}
		if err != nil {
			return err
		}
		if f.keepsCommits() {
			result = slices.Insert(result, 1, f.committedAt)
		}
		if needsOrigin { // another step follows
			return f.leave(exit, key, result)
		}
		return f.leaveWith(exit, key, result, types.addTo(f.headers, key, result))
	}, err
}

// upserts turns the changes of a query that retracts into records. One task has all changes of a key, and takes its row back before it
// adds the next. So a tombstone is needed only if no row with the same key follows at once.
type upserts struct {
	*flow
	selector *selector
	types    *resultTypes
	exit     string
	buffer   streamhook.Buffer
	key      []byte

	gone    []byte // the key of the row that was taken back last
	goneAt  int64
	hasGone bool
}

// selectChanges is like selectResults, for rows with weights.
func (f *flow) selectChanges(exit string) (_ take, err error) {
	u := &upserts{flow: f, types: f.newResultTypes(), exit: exit, key: []byte{}, gone: []byte{}}
	u.buffer = f.task.Buffer(u.bury)
	u.selector, err = f.newSelector()
	return u.take, err
}

func (u *upserts) take() (err error) {
	if u.RecordKey != nil {
		u.key = append(u.key[:0], u.row[u.RecordKey.Slot].Text()...)
	} else if u.key, err = u.selector.appendKey(u.key[:0], u.env); err != nil {
		u.key = []byte{}
		return err
	}
	if u.weight < 0 {
		err := u.bury()
		u.gone, u.goneAt, u.hasGone = append(u.gone[:0], u.key...), u.time, true
		u.buffer.Hold(u.time, 0)
		return err
	}
	result, err := u.selector.result(u.env, u.row)
	if err != nil {
		return err
	}
	u.hasGone = u.hasGone && !bytes.Equal(u.gone, u.key)
	if err := u.bury(); err != nil {
		return err
	}
	if u.RecordHeaders != nil {
		u.headers = headersIn(u.row[u.RecordHeaders.Slot])
	}
	return u.leaveWith(u.exit, u.key, result, u.types.addTo(u.headers, u.key, result))
}

// bury writes the tombstone that waits, if there is one.
func (u *upserts) bury() error {
	if !u.hasGone {
		return nil
	}
	u.hasGone = false
	return u.c.ForwardTo(u.exit, record{Key: u.gone, Timestamp: time.UnixMilli(u.goneAt), Headers: u.types.addTo(nil, u.gone, nil)})
}

func headersIn(column value.Value) (all []streams.Header) {
	for header := range slices.Chunk(column.Items(), 2) {
		all = append(all, streams.Header{Key: header[0].Text(), Value: valueBytes(header[1])})
	}
	return all
}
