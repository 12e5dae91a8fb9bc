package changes

// The entries of a block are changes, each after its key. If they have windows, each also has the place of its record.

import (
	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Sender sends the rows of one task to one side of an operator. It is not safe for concurrent use.
type Sender struct {
	// Buffer must be set before the first row.
	Buffer blocks.Buffer

	operator *continuous.Operator
	side     int
	outbox   blocks.Outbox
	bytes    int
	// hasRetracted means that the last row was taken back, so that the next one may be its successor.
	hasRetracted bool

	key, row, order []byte
	inputs          []value.Value
}

// NewSender returns a sender without rows.
func NewSender(o *continuous.Operator, side int, route blocks.Route) *Sender {
	s := &Sender{operator: o, side: side, outbox: blocks.NewOutbox(route)}
	s.outbox.Window, s.outbox.Lateness = continuous.ClockOf(o.Window, o.TTL), o.Lateness
	return s
}

// Add takes the row of env. After an error in that, the sender is as it was.
func (s *Sender) Add(env *expr.Env, weight, ms int64, from *blocks.Place) (err error) {
	side, c := s.operator.Sides[s.side], change{side: s.side, weight: weight, time: ms}
	canMatch, err := s.setKey(env, side)
	if err != nil || !canMatch && !side.IsOuter {
		return err
	}
	if err := s.setRow(env, side); err != nil {
		return err
	}
	if !canMatch { // any task will do, if it is the same for the row's retraction
		c.side += lonelies
		s.key = appendDigest(s.key[:endSize(s.operator)], s.row)
	}
	c.key, c.row = s.key, s.row
	return s.send(&c, from)
}

// AddVersion takes what a record of a table says about the row with a key. A deletion has no env. The unsent slots keep the
// values of the key's earlier row.
func (s *Sender) AddVersion(key []byte, env *expr.Env, unsent []int, ms int64, from *blocks.Place) error {
	c := change{key: key, time: ms, partition: from.Partition, offset: from.Offset}
	if env != nil {
		s.row = pack(s.row[:0], env.Row, s.operator.Sides[0].Slots)
		s.row, c.matches = appendUnsent(s.row, s.operator.Sides[0].Slots, unsent)
		c.weight, c.row = 1, s.row
	}
	return s.send(&c, from)
}

// setKey reports false for a row of a join that can match nothing.
func (s *Sender) setKey(env *expr.Env, side *continuous.Side) (canMatch bool, err error) {
	if s.key = s.key[:0]; side.End != nil {
		end, err := side.End.Eval(env)
		if err != nil {
			return false, err
		}
		s.key = appendTime(s.key, end.Millis())
	}
	if holds, err := side.Condition.Holds(env); !holds {
		return false, err
	}
	if _, isGroup := s.operator.Node.(*tree.Aggregate); isGroup { // its results have the key's values
		s.key, _, err = plan.AppendKey(s.key, side.Key, env)
		return true, err
	}
	var hasNull bool
	s.key, hasNull, err = AppendKey(s.key, side.Key, env)
	_, isJoin := s.operator.Node.(*tree.Join)
	return !isJoin || !hasNull, err
}

// AppendKey is like plan.AppendKey, with value.AppendNearKey.
func AppendKey(b []byte, of []*expr.Expr, env *expr.Env) (_ []byte, hasNull bool, err error) {
	for _, e := range of {
		v, err := e.Eval(env)
		if err != nil {
			return b, false, err
		}
		b, hasNull = value.AppendNearKey(b, v), hasNull || v.IsNull()
	}
	return b, hasNull, nil
}

// setRow gives a grouping the inputs of its aggregates. A rank gets the row after its place in the order.
func (s *Sender) setRow(env *expr.Env, side *continuous.Side) (err error) {
	s.row = s.row[:0]
	switch n := s.operator.Node.(type) {
	case *tree.Aggregate:
		if s.inputs, err = n.Grouping.Inputs(s.inputs[:0], env); n.Shares != nil {
			s.inputs = appendCounts(s.inputs, n, env)
		}
		s.row = value.AppendAll(s.row, s.inputs)
		return err
	case *tree.Rank:
		s.order = s.order[:0]
		for _, key := range n.Order {
			v, err := key.Expr.Eval(env)
			if err != nil {
				return err
			}
			s.order = value.AppendOrdered(s.order, v, key.Expr.Type.Kind, key.IsDescending, key.NullsFirst)
		}
		s.row = blocks.AppendText(s.row, s.order)
	}
	s.row = pack(s.row, env.Row, side.Slots)
	return nil
}

// send keeps the two halves of an update in one block, so that its receiver never commits one without the other.
func (s *Sender) send(c *change, from *blocks.Place) error {
	fullAt := s.outbox.BlockBytes
	if s.hasRetracted && c.weight > 0 {
		fullAt = maxJobBytes
	}
	entries, err := s.outbox.For(c.key, fullAt)
	if err != nil {
		return err
	}
	before := len(*entries)
	if *entries = c.append(blocks.AppendText(*entries, c.key)); endSize(s.operator) > 0 {
		*entries = blocks.AppendPlace(*entries, from)
	}
	s.hasRetracted, s.bytes = c.weight < 0, s.bytes+len(*entries)-before
	isFull := s.Buffer.Hold(c.time, len(*entries)-before) && s.bytes > blocks.LeastBatchBytes
	if isFull && !s.hasRetracted {
		return s.Flush()
	}
	return nil
}

// Flush sends all rows, and the time.
func (s *Sender) Flush() error {
	if err := s.outbox.SendAll(); err != nil {
		return err
	}
	s.bytes = 0
	s.Buffer.Release()
	return nil
}
