package browse

import (
	"time"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// An expression sees a record as JSON, in which times and Protobuf's 64-bit integers are strings. CEL compares a string
// only with another string, and letter by letter. So the operators in this file first convert such a string to the
// type of the other operand.

// binaryOperators contains CEL's own meaning of the operators.
var binaryOperators = map[string]func(a, b ref.Val) ref.Val{
	operators.Equals:        types.Equal,
	operators.NotEquals:     func(a, b ref.Val) ref.Val { return types.Bool(types.Equal(a, b) != types.True) },
	operators.Less:          ordering(func(order types.Int) bool { return order < 0 }),
	operators.LessEquals:    ordering(func(order types.Int) bool { return order <= 0 }),
	operators.Greater:       ordering(func(order types.Int) bool { return order > 0 }),
	operators.GreaterEquals: ordering(func(order types.Int) bool { return order >= 0 }),
	operators.Add:           method(traits.Adder.Add),
	operators.Subtract:      method(traits.Subtractor.Subtract),
	operators.Multiply:      method(traits.Multiplier.Multiply),
	operators.Divide:        method(traits.Divider.Divide),
	operators.Modulo:        method(traits.Modder.Modulo),
}

func method[T any](f func(T, ref.Val) ref.Val) func(a, b ref.Val) ref.Val {
	return func(a, b ref.Val) ref.Val {
		if left, ok := a.(T); ok {
			return f(left, b)
		}
		return types.NoSuchOverloadErr()
	}
}

func ordering(holds func(types.Int) bool) func(a, b ref.Val) ref.Val {
	return method(func(a traits.Comparer, b ref.Val) ref.Val {
		result := a.Compare(b)
		if order, ok := result.(types.Int); ok {
			return types.Bool(holds(order))
		}
		return result
	})
}

// convertOperands is a CEL decorator that makes the binary operators convert their operands.
func (e *expression) convertOperands(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := step.(interpreter.InterpretableCall)
	if !ok || binaryOperators[call.Function()] == nil {
		return step, nil
	}
	name, apply := call.Function(), binaryOperators[call.Function()]
	return interpreter.NewCall(call.ID(), name, call.OverloadID(), call.Args(), func(operands ...ref.Val) ref.Val {
		a, b := operands[0], operands[1]
		left, leftIsText := a.(types.String)
		right, rightIsText := b.(types.String)
		switch {
		case leftIsText && rightIsText && name != operators.Add:
			a, b = e.bothTimes(left, right, name == operators.Subtract)
		case leftIsText:
			a = e.like(left, b)
		case rightIsText:
			b = e.like(right, a)
		}
		return apply(a, b)
	}), nil
}

// uses reports whether the current record's key or value has a schema in the given format.
func (e *expression) uses(format schema.Format) bool {
	return e.key.format == format || e.value.format == format
}

// bothTimes converts two strings if both are times in a record with a schema. The difference of two Avro times is that
// of the numbers that the record stores.
func (e *expression) bothTimes(left, right types.String, subtract bool) (a, b ref.Val) {
	if !e.uses(schema.Avro) && !e.uses(schema.Protobuf) {
		return left, right
	}
	one, ok := schema.ParseTime(string(left))
	other, alsoOK := schema.ParseTime(string(right))
	switch {
	case !ok || !alsoOK || one.IsClock() != other.IsClock():
		return left, right
	case subtract && e.uses(schema.Avro) && one.Unit == other.Unit:
		return e.like(left, types.IntZero), e.like(right, types.IntZero)
	}
	return types.Timestamp{Time: one.Time}, types.Timestamp{Time: other.Time}
}

// like converts a string so that it can be combined with another value. It returns the string if that is not possible.
func (e *expression) like(s types.String, other ref.Val) ref.Val {
	t, isTime := schema.ParseTime(string(s))
	switch other.(type) {
	case types.Timestamp, types.Duration:
		if isTime {
			return types.Timestamp{Time: t.Time}
		} else if d, err := time.ParseDuration(string(s)); err == nil && e.uses(schema.Protobuf) {
			return types.Duration{Duration: d}
		}
	case types.Int, types.Uint, types.Double:
		if isTime && e.uses(schema.Avro) {
			if n, ok := t.Number(); ok {
				return types.Int(n)
			}
		} else if e.uses(schema.Protobuf) {
			if n, ok := integer(string(s)); ok {
				return n
			}
		}
	}
	return s
}
