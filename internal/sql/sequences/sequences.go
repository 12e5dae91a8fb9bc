// Package sequences runs the operators of a continuous query that take the rows of each key in the order of time: OVER, patterns and
// deduplication. It knows neither Kafka nor the streams library.
//
// A Sender puts each row into the block of its key's partition. The Task there keeps the rows in an agenda until the watermark has passed
// their time. It then takes some thousands of them at once, which is a step. It reads the state of each key once in a step, and writes it
// at the end. So results come in the order of time, across all keys.
//
// A second agenda has the alarms of keys that need attention without a row: a match is decided, a frame is empty, or the state expires.
// No result depends on when an alarm rings, since a key's next row would find out the same.
//
// All rows with one time share the result of a RANGE frame, and there can be more of them than a step has. So such a row is in the agenda
// twice. It first enters the frames, and gets its results after all its peers have.
//
// The store has these entries:
//
//	0                    → the task's progress
//	1 …                  → the rows that wait; see blocks.Agenda
//	2 …                  → the alarms
//	3 key                → the time of the key's last change, that of its alarm, and its state
//	3 key list …         → older items of a list, or values of COUNT(DISTINCT); see list.go
package sequences

import (
	"encoding/binary"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/changes"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The first byte of a key in the store.
const (
	progressSpace = iota
	rowSpace
	alarmSpace
	keySpace
)

// The phase of a row follows the written entries of its order, and precedes those that break ties.
const (
	entersRanges = iota
	hasTurn
)

// Sender sends the rows of one task. It is not safe for concurrent use.
//
// An entry of a block has the row's time, its order, where the phase is in that, its data, and its place. The data are the key, the phase,
// the inputs of the functions or the time for a pattern, and the columns. A pattern also has the place there, since it keeps that.
type Sender struct {
	// Buffer must be set before the first row.
	Buffer blocks.Buffer

	operator *continuous.Operator
	outbox   blocks.Outbox
	bytes    int

	key, order, inputs, data []byte
	values                   []value.Value
}

// NewSender returns a sender without rows.
func NewSender(o *continuous.Operator, route blocks.Route) *Sender {
	s := &Sender{operator: o, outbox: blocks.NewOutbox(route)}
	s.outbox.Window, s.outbox.Lateness = continuous.ClockOf(o.Window, o.TTL), o.Lateness
	return s
}

// Add takes the row of env, and its time. After an error in the row, the sender is as it was.
func (s *Sender) Add(env *expr.Env, ms int64, from *blocks.Place) (err error) {
	side := s.operator.Sides[0]
	if s.key, _, err = changes.AppendKey(append(s.key[:0], keySpace), side.Key, env); err != nil {
		return err
	}
	phaseAt, err := s.setOrder(env)
	if err != nil {
		return err
	}
	if err := s.setInputs(env); err != nil {
		return err
	}
	s.data = blocks.AppendText(append(blocks.AppendText(s.data[:0], s.key), hasTurn), s.inputs)
	for _, slot := range side.Slots {
		s.data = value.Append(s.data, env.Row[slot])
	}
	if s.operator.Sequence.KeepsPlaces && from.Source != blocks.NoSource {
		s.data = appendPlace(s.data, from)
	}
	entries, err := s.outbox.For(s.key, s.outbox.BlockBytes)
	if err != nil {
		return err
	}
	b := binary.AppendVarint(blocks.AppendText(binary.AppendVarint(*entries, ms), s.order), int64(phaseAt))
	b = blocks.AppendPlace(blocks.AppendText(b, s.data), from)
	size := len(b) - len(*entries)
	*entries, s.bytes = b, s.bytes+size
	if s.Buffer.Hold(ms, size) && s.bytes > blocks.LeastBatchBytes {
		return s.Flush()
	}
	return nil
}

func (s *Sender) setOrder(env *expr.Env) (phaseAt int, err error) {
	s.order = s.order[:0]
	for i, key := range s.operator.Sequence.Order {
		v, err := key.Expr.Eval(env)
		if err != nil {
			return 0, err
		}
		s.order = value.AppendOrdered(s.order, v, key.Expr.Type.Kind, key.IsDescending, key.NullsFirst)
		if i+1 == s.operator.Sequence.Written {
			phaseAt, s.order = len(s.order), append(s.order, hasTurn)
		}
	}
	return phaseAt, nil
}

// setInputs begins with the exact time. Each function of OVER then has its input, and LAG also its default.
func (s *Sender) setInputs(env *expr.Env) error {
	if _, isRank := s.operator.Node.(*tree.Rank); isRank {
		return nil
	}
	at, err := s.operator.Window.Time.Eval(env)
	if err != nil {
		return err
	}
	s.inputs = value.Append(s.inputs[:0], at)
	for _, f := range s.operator.Functions() {
		if s.values, err = f.AppendInputs(s.values[:0], env); err != nil {
			return err
		}
		s.inputs = value.AppendAll(s.inputs, s.values[:inputsOf(f)])
	}
	return nil
}

func inputsOf(f *plan.Function) int {
	if f.Aggregate == nil {
		return 2
	}
	return 1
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

// row has the data of an entry.
type row struct {
	time                 int64
	key, inputs, columns []byte
	phase                byte
}

func readRow(ms int64, data []byte) (row, error) {
	r := blocks.Reader{Rest: data}
	one := row{time: ms, key: r.Text()}
	if len(r.Rest) == 0 {
		return one, value.ErrCorrupt
	}
	one.phase, r.Rest = r.Rest[0], r.Rest[1:]
	one.inputs = r.Text()
	one.columns = r.Rest
	return one, readError(&r)
}

func readError(r *blocks.Reader) error {
	if r.HasFailed {
		return value.ErrCorrupt
	}
	return nil
}
