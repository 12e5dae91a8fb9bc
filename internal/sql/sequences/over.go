package sequences

// Each function of OVER has a list for each key. For an aggregate, it has the inputs that will leave the frame, each after its position:
// the number of its row, or its time in nanoseconds. Those of MIN, MAX, FIRST_VALUE and LAST_VALUE are only the ones that can still
// become the result, so the first one is that. For LAG, the list has the last values.

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

type over struct {
	*Task
	node *tree.Over
	// span is after how long without rows all frames are empty, or Never.
	span   int64
	inputs []value.Value
}

func newOver(t *Task, n *tree.Over) *over {
	o := &over{Task: t, node: n}
	for _, f := range n.Functions {
		if o.span = max(o.span, f.Span.Milliseconds()+1); !f.IsRange || f.IsUnbounded {
			o.span = blocks.Never
		}
		if t.ttl > 0 { // a key's rows would otherwise expire within a frame
			t.ttl = max(t.ttl, f.Span.Milliseconds()+1)
		}
	}
	return o
}

// frames is the state of a key.
type frames struct {
	*over
	rows int64 // that have had their turn
	// isEntering means that the last row has entered the ranges, and not had its turn yet.
	isEntering bool
	all        []frame
}

// frame is the state of one function.
type frame struct {
	*plan.Function
	list
	tally expr.Tally
	sum   expr.ExactSum
}

func (o *over) stateOf(key []byte, r *blocks.Reader) state {
	s := &frames{over: o, all: make([]frame, len(o.node.Functions))}
	if r != nil {
		s.rows, s.isEntering = r.Number(), r.Number() != 0
	}
	for i, function := range o.node.Functions {
		f := &s.all[i]
		f.Function = function
		switch f.load(o.Store, key, i, r); {
		case r == nil || f.Aggregate == nil:
		case f.Aggregate.Drifts():
			f.sum.Load(r)
		default:
			f.tally.Load(r)
		}
	}
	return s
}

func (s *frames) save(b []byte) []byte {
	isEntering := int64(0)
	if s.isEntering {
		isEntering = 1
	}
	b = binary.AppendVarint(binary.AppendVarint(b, s.rows), isEntering)
	for i := range s.all {
		f := &s.all[i]
		switch b = f.append(b); {
		case f.Aggregate == nil:
		case f.Aggregate.Drifts():
			b = f.sum.Append(b)
		default:
			b = f.tally.Append(b)
		}
	}
	return b
}

func (o *over) settle(keys []*key) error {
	for _, k := range keys {
		if !k.isEmpty() && k.alarm(k.changedAt) <= o.now {
			k.clear()
			k.isDirty = true
		}
	}
	return nil
}

func (s *frames) alarm(changedAt int64) int64 {
	if s.span == blocks.Never {
		return blocks.Never
	}
	return changedAt + max(s.span, 1)
}

func (s *frames) isEmpty() bool   { return s.rows == 0 && !s.isEntering }
func (s *frames) mayExpire() bool { return true }

func (s *frames) clear() {
	for i := range s.all {
		f := &s.all[i]
		if f.Aggregate != nil && f.Aggregate.IsDistinct() && !s.isEmpty() {
			blocks.DeleteAll(f.store, f.valuePrefix())
		}
		f.list.clear()
		f.tally, f.sum = expr.Tally{}, expr.ExactSum{}
	}
	s.rows, s.isEntering = 0, false
}

func (s *frames) add(r row) (hasChanged bool, err error) {
	if s.inputs, err = value.DecodeAll(s.inputs[:0], r.inputs); err != nil {
		return false, err
	}
	isFirstPeer := !s.isEntering
	if s.isEntering = r.phase == entersRanges; !s.isEntering {
		s.rows++
	}
	var failure error
	at, inputs := s.inputs[0].Time().UnixNano(), s.inputs[1:]
	for i := range s.all {
		f := &s.all[i]
		if len(inputs) < inputsOf(f.Function) {
			return false, value.ErrCorrupt
		}
		switch result := &s.Env.Row[f.Column.Slot]; {
		case s.isEntering && f.IsRange:
			err = f.enterRange(at, inputs[0], isFirstPeer)
		case s.isEntering:
		case f.Aggregate == nil:
			*result, err = f.lag(inputs[0], inputs[1])
		case f.IsRange:
			*result, err = f.result()
		default:
			if err = f.move(s.rows-f.Rows, s.rows, inputs[0]); err == nil {
				*result, err = f.result()
			}
		}
		if inputs = inputs[inputsOf(f.Function):]; errors.Is(err, value.ErrCorrupt) {
			return false, err
		} else if err != nil {
			failure, err = err, nil
		}
	}
	if failure != nil {
		s.Fail(failure)
	} else if !s.isEntering {
		err = s.emit(r)
	}
	return true, err
}

func (f *frame) lag(current, otherwise value.Value) (result value.Value, err error) {
	if f.push(value.Append(nil, current)); f.len() <= f.Offset {
		return otherwise, nil
	}
	result, _, err = value.Decode(f.at(0))
	f.dropFirst()
	return result, err
}

// enterRange empties a frame without an offset for each new group of peers, since those can differ in more than their time.
func (f *frame) enterRange(at int64, input value.Value, isFirstPeer bool) error {
	if f.From == nil && isFirstPeer {
		return f.move(math.MaxInt64, at, input)
	}
	return f.move(at-int64(f.Span), at, input)
}

func (f *frame) item(i int64) (position int64, input value.Value, err error) {
	r := blocks.Reader{Rest: f.at(i)}
	return r.Number(), r.Value(), readError(&r)
}

// move removes the inputs before a position, and then adds one.
func (f *frame) move(from, position int64, input value.Value) error {
	for !f.IsUnbounded && f.len() > 0 {
		at, oldest, err := f.item(0)
		if err != nil {
			return err
		} else if at >= from {
			break
		}
		if f.dropFirst(); !f.isExtreme() {
			if err := f.weigh(oldest, -1); err != nil {
				return err
			}
		}
	}
	return f.enter(position, input)
}

func (f *frame) isExtreme() bool { return f.Name == "MIN" || f.Name == "MAX" || f.Aggregate.Picks() }

// prefers reports whether an extreme takes an input rather than a later one, while its frame has both.
func (f *frame) prefers(earlier, later value.Value) bool {
	switch f.Name {
	case "MIN":
		return value.Compare(earlier, later) < 0
	case "MAX":
		return value.Compare(earlier, later) > 0
	}
	return f.Name == expr.FirstValue
}

func (f *frame) enter(position int64, input value.Value) error {
	if input.IsNull() {
		return nil
	}
	for f.isExtreme() && f.len() > 0 {
		_, latest, err := f.item(f.len() - 1)
		if err != nil || f.prefers(latest, input) {
			if err != nil || f.IsUnbounded { // the new one can never become the result
				return err
			}
			break
		}
		f.dropLast()
	}
	if !f.isExtreme() {
		if err := f.weigh(input, 1); err != nil || f.IsUnbounded {
			return err
		}
	}
	if f.Name == "COUNT" && !f.Aggregate.IsDistinct() {
		input = value.NewBoolean(true)
	}
	f.push(value.Append(binary.AppendVarint(nil, position), input))
	return nil
}

func (f *frame) weigh(input value.Value, weight int64) error {
	switch {
	case f.Aggregate.IsDistinct():
		f.countValue(input, weight)
	case f.Aggregate.Drifts():
		f.sum.Weigh(input, weight)
	default:
		return f.Aggregate.Weigh(&f.tally, expr.WeighedInput{Input: input, Weight: weight, Terms: 1})
	}
	return nil
}

func (f *frame) valuePrefix() []byte { return append(slices.Clip(f.key), f.number, valuePart) }

func (f *frame) countValue(v value.Value, weight int64) {
	const digestSize = 16
	digest := sha256.Sum256(value.AppendKey(nil, v))
	name := append(f.valuePrefix(), digest[:digestSize]...)
	stored, exists := f.store.Get(name)
	count, _ := binary.Varint(stored)
	switch count += weight; {
	case count == 0:
		f.store.Delete(name)
		f.tally.CountDistinct(-1)
	case !exists:
		f.tally.CountDistinct(1)
		fallthrough
	default:
		f.store.Put(name, binary.AppendVarint(nil, count))
	}
}

func (f *frame) result() (_ value.Value, err error) {
	if f.Aggregate.Drifts() {
		return f.Aggregate.SumResult(&f.sum)
	}
	if f.isExtreme() {
		var extreme value.Value
		if f.len() > 0 {
			_, extreme, err = f.item(0)
		}
		if f.tally.SetExtreme(extreme); err != nil {
			return extreme, err
		}
		defer f.tally.SetExtreme(value.Value{}) // the list has it
	}
	return f.Aggregate.TallyResult(&f.tally)
}
