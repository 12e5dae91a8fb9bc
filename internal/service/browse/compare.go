package browse

import (
	"strings"
	"time"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"

	"github.com/gregorhq/gregor/internal/base/decimal"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// An expression sees a record as JSON, in which times and Protobuf's 64-bit integers are strings. CEL compares a string
// only with another string, and letter by letter. So the operators in this file first convert such a string to the
// type of the other operand. A field whose schema gives it a meaning is compared by that; see typed.go.

// comparisons says for each operator whether it holds for operands in a given order.
var comparisons = map[string]func(order int) bool{
	operators.Equals:        func(order int) bool { return order == 0 },
	operators.NotEquals:     func(order int) bool { return order != 0 },
	operators.Less:          func(order int) bool { return order < 0 },
	operators.LessEquals:    func(order int) bool { return order <= 0 },
	operators.Greater:       func(order int) bool { return order > 0 },
	operators.GreaterEquals: func(order int) bool { return order >= 0 },
}

// arithmetic contains CEL's own meaning of the other operators.
var arithmetic = map[string]func(a, b ref.Val) ref.Val{
	operators.Add:      method(traits.Adder.Add),
	operators.Subtract: method(traits.Subtractor.Subtract),
	operators.Multiply: method(traits.Multiplier.Multiply),
	operators.Divide:   method(traits.Divider.Divide),
	operators.Modulo:   method(traits.Modder.Modulo),
}

func method[T any](f func(T, ref.Val) ref.Val) func(a, b ref.Val) ref.Val {
	return func(a, b ref.Val) ref.Val {
		if left, ok := a.(T); ok {
			return f(left, b)
		}
		return types.NoSuchOverloadErr()
	}
}

// convertOperands is a CEL decorator that makes the binary operators convert their operands.
func (e *expression) convertOperands(step interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := step.(interpreter.InterpretableCall)
	if !ok {
		return step, nil
	}
	name, overload, c := call.Function(), call.OverloadID(), e.comparisons[call.ID()]
	var apply func(operands ...ref.Val) ref.Val
	switch inserted := insertedFunctions[name]; {
	case inserted != nil:
		apply = func(operands ...ref.Val) ref.Val { return inserted(operands[0]) }
	case name == operators.In:
		overload = "" // or else CEL replaces the call with a lookup in a set
		apply = func(operands ...ref.Val) ref.Val { return e.contains(c, operands[0], operands[1]) }
	case c != nil:
		apply = func(operands ...ref.Val) ref.Val { return e.compare(c, operands[0], operands[1]) }
	case arithmetic[name] != nil:
		apply = func(operands ...ref.Val) ref.Val { return e.calculate(name, operands[0], operands[1]) }
	default:
		return step, nil
	}
	return interpreter.NewCall(call.ID(), name, overload, call.Args(), apply), nil
}

// contains implements the operator "in".
func (e *expression) contains(c *comparison, element, all ref.Val) ref.Val {
	list, ok := all.(traits.Lister)
	if !ok {
		return method(traits.Container.Contains)(stored(all), stored(element))
	}
	var result ref.Val = types.False
	for i := list.Iterator(); result != types.True && i.HasNext() == types.True && e.spend(elementWork); {
		if equal := e.compare(c, element, i.Next()); equal != types.False {
			result = equal
		}
	}
	return result
}

// compare compares by meaning if an operand has one. It refuses to guess the unit of a number.
func (e *expression) compare(c *comparison, a, b ref.Val) ref.Val {
	operands := [2]ref.Val{a, b}
	quantities := [2]schema.Quantity{e.read(a), e.read(b)}
	for i, q := range quantities {
		if q.Kind != "" {
			return e.compareDeclared(c, operands, quantities, i)
		}
	}
	for i, operand := range operands {
		if other := operands[1-i]; isNumber(counted(operand)) && !isNumber(counted(other)) {
			if t := written(other); isTime(t) {
				return c.unknownUnit(i, t)
			}
		}
	}
	if order, ok := e.orderOfTexts(a, b); ok {
		return types.Bool(comparisons[c.operator](order))
	}
	return e.compareStored(c, a, b)
}

// orderOfTexts compares two strings that both spell out a time. The converters for Avro and Protobuf can leave the names
// of such types out of the schema.
func (e *expression) orderOfTexts(a, b ref.Val) (order int, ok bool) {
	bothAreText := a.Type() == types.StringType && b.Type() == types.StringType
	if !bothAreText || !e.uses(schema.Avro) && !e.uses(schema.Protobuf) {
		return 0, false
	}
	q := written(a)
	if !isTime(q) {
		return 0, false
	}
	q.ZoneCounts = q.Kind == schema.Span
	return q.Compare(written(b))
}

// compareDeclared compares operands of which at least the one at the index known has a declared quantity.
func (e *expression) compareDeclared(c *comparison, operands [2]ref.Val, quantities [2]schema.Quantity, known int) ref.Val {
	field, other := operands[known], operands[1-known]
	if quantities[1-known].Kind == "" {
		if isTime(quantities[known]) && isNumber(counted(field)) && isNumber(counted(other)) {
			return e.compareStored(c, counted(operands[0]), counted(operands[1]))
		}
		quantities[1-known] = written(other)
	}
	if order, ok := quantities[0].Compare(quantities[1]); ok {
		return types.Bool(comparisons[c.operator](order))
	}
	text, isText := stored(other).(types.String)
	if quantities[1-known].Kind != "" || isText && !c.fitsAsText(field, quantities[known], string(text)) {
		return c.mismatch(known, quantities[known].Kind)
	}
	return e.compareStored(c, operands[0], operands[1])
}

// fitsAsText reports whether it makes sense to compare a field, which stands for q, with a text letter by letter.
func (c *comparison) fitsAsText(field ref.Val, q schema.Quantity, text string) bool {
	shown, isText := stored(field).(types.String)
	if !isText {
		return false
	}
	if q.Kind == schema.Decimal { // in base64
		return c.isEquality() && len(text)%4 == 0
	}
	if _, isCount := integer(string(shown)); isCount {
		_, isInteger := integer(text)
		return isInteger && (c.isEquality() || len(text) == len(shown))
	}
	isStartOfTime := strings.Trim(text, "0123456789-:T") == "" // such as 2024-02
	return c.isEquality() || isStartOfTime
}

func (c *comparison) isEquality() bool {
	return c.operator == operators.Equals || c.operator == operators.NotEquals
}

func (e *expression) compareStored(c *comparison, a, b ref.Val) ref.Val {
	a, b = e.convertText(c.operator, e.storedList(a), e.storedList(b))
	if c.isEquality() {
		equal := types.Equal(a, b) == types.True
		return types.Bool(equal == (c.operator == operators.Equals))
	}
	left, ok := a.(traits.Comparer)
	if !ok {
		return types.NoSuchOverloadErr()
	}
	result := left.Compare(b)
	if order, ok := result.(types.Int); ok {
		return types.Bool(comparisons[c.operator](int(order)))
	}
	return result
}

// read is like declared, and counts the work.
func (e *expression) read(v ref.Val) (q schema.Quantity) {
	if e.work > maxWork {
		return q
	}
	switch v := v.(type) {
	case *typed:
		e.spend(elementWork * min(len(v.text), decimal.MaxDigits))
	case *object:
		if v.meaning.IsScalar() {
			e.spend(elementWork * min(len(v.text), decimal.MaxDigits))
		}
	}
	return declared(v)
}

func (e *expression) calculate(operator string, a, b ref.Val) ref.Val {
	a, b = e.convertText(operator, e.term(a, b), e.term(b, a))
	return arithmetic[operator](a, b)
}

// term returns the reading of v that suits arithmetic with another value. Times in the same unit stay numbers.
func (e *expression) term(v, other ref.Val) ref.Val {
	q, otherQ := e.read(v), e.read(other)
	switch {
	case q.Kind == schema.Decimal && !isNumber(stored(v)):
		return meant(v)
	case !isTime(q):
		return stored(v)
	case isNumber(counted(other)) && (!isTime(otherQ) || q.Unit == otherQ.Unit):
		return counted(v)
	}
	if shown, ok := stored(v).(types.String); ok {
		_, isShownAsTime := schema.ParseTime(string(shown))
		isJoined := !isTime(otherQ) && !isTime(written(other))
		if isJoined || isShownAsTime && (e.uses(schema.Avro) || e.uses(schema.Protobuf)) { // convertText handles these
			return shown
		}
	}
	return meant(v)
}

// convertText converts operands that are strings to suit each other.
func (e *expression) convertText(operator string, a, b ref.Val) (_, _ ref.Val) {
	left, leftIsText := a.(types.String)
	right, rightIsText := b.(types.String)
	switch {
	case leftIsText && rightIsText && operator != operators.Add:
		return e.bothTimes(left, right, operator == operators.Subtract)
	case leftIsText:
		return e.like(left, b), b
	case rightIsText:
		return a, e.like(right, a)
	}
	return a, b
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
		n, fits := one.Number()
		if m, alsoFits := other.Number(); fits && alsoFits {
			return types.Int(n), types.Int(m)
		}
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
		if e.uses(schema.Protobuf) {
			if n, ok := integer(string(s)); ok {
				return n
			}
		}
	}
	return s
}
