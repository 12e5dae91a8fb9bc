package browse

import (
	"regexp"
	"strings"
	"sync"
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
// For two strings without one, see text_time.go.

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

// compare evaluates a comparison, and notes whether the operands suit each other.
func (e *expression) compare(c *comparison, a, b ref.Val) ref.Val {
	e.misfits = a == types.NullValue || b == types.NullValue // null says nothing about a field's type
	result := e.compareValues(c, a, b)
	if !c.fit.found {
		e.noteFit(c, result)
	}
	return result
}

// compareValues compares by meaning if an operand has one. It refuses to guess the unit of a number. But where the types can
// differ between records, the filter may be meant for the others, so it compares what is stored and notes its doubt.
func (e *expression) compareValues(c *comparison, a, b ref.Val) (result ref.Val) {
	if isNumber(a) && isNumber(b) {
		return e.compareStored(c, a, b)
	}
	left, leftIsText := a.(types.String)
	right, rightIsText := b.(types.String)
	if leftIsText && rightIsText && e.key.format == "" && e.value.format == "" { // a shortcut for plain JSON
		return e.compareTexts(c, a, b, left, right)
	}
	operands := [2]ref.Val{a, b}
	quantities := [2]schema.Quantity{e.read(a), e.read(b)}
	typesVary := varies(a) || varies(b)
	switch {
	case quantities[0].Kind != "":
		result = e.compareDeclared(c, operands, quantities, 0)
	case quantities[1].Kind != "":
		result = e.compareDeclared(c, operands, quantities, 1)
	default:
		result = e.compareUndeclared(c, operands)
		typesVary = typesVary || !e.value.hasSchema()
	}
	if refusal := refusalIn(result); refusal != nil && typesVary {
		e.doubt = refusal
		return e.compareStored(c, a, b)
	}
	return result
}

// compareUndeclared compares operands of which neither has a declared quantity.
func (e *expression) compareUndeclared(c *comparison, operands [2]ref.Val) ref.Val {
	for i, operand := range operands {
		if q := e.evident(operand, c.constant[i]); q.Kind != "" {
			var quantities [2]schema.Quantity
			quantities[i], quantities[1-i] = q, written(operands[1-i])
			if order, ok := quantities[0].Compare(quantities[1]); ok {
				c.noteWholeDay(quantities[c.subject].Time)
				return types.Bool(c.holds(order))
			}
		}
	}
	left, leftIsText := counted(operands[0]).(types.String)
	right, rightIsText := counted(operands[1]).(types.String)
	if leftIsText && rightIsText {
		return e.compareTexts(c, operands[0], operands[1], left, right)
	}
	for i, operand := range operands {
		other := operands[1-i]
		if !isNumber(counted(operand)) || isNumber(counted(other)) {
			continue
		}
		switch t := written(other); {
		case !isTime(t):
		case !c.constant[i]:
			return c.unknownUnit(i, t)
		case other.Type() == types.DurationType:
			return c.mismatch(1-i, `a duration, such as duration("90s")`)
		case other.Type() != types.StringType || !c.isEquality():
			return c.mismatch(1-i, t.Kind)
		}
	}
	return e.compareStored(c, operands[0], operands[1])
}

// debeziumText matches the times that Debezium writes as text: those with a zone, and intervals with all six parts.
var debeziumText = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`:[\d.]+(Z|[-+][\d:]+)$|^-?infinity$|^P.+Y.+M.+DT.+H.+M.+S$`)
})

// evident returns the time that a value is although no schema says so. The converters for Avro and Protobuf can leave
// the names of types out of the schema, so Debezium's spellings count. Other text, such as "P1M" or "3:16", stays text.
func (e *expression) evident(v ref.Val, isConstant bool) schema.Quantity {
	if d, ok := v.(*difference); ok {
		return d.span
	}
	switch text := stored(v).(type) {
	case types.Duration:
		return written(v)
	case types.String:
		if isConstant || !e.uses(schema.Avro) && !e.uses(schema.Protobuf) {
			break
		}
		if q := schema.ParseTemporal(string(text)); isTime(q) && debeziumText().MatchString(string(text)) {
			q.ZoneCounts = q.Kind == schema.Span
			return q
		}
	}
	return schema.Quantity{}
}

// compareDeclared compares operands of which at least the one at the index known has a declared quantity.
func (e *expression) compareDeclared(c *comparison, operands [2]ref.Val, quantities [2]schema.Quantity, known int) ref.Val {
	field, other := operands[known], operands[1-known]
	if quantities[1-known].Kind == "" {
		if isTime(quantities[known]) && isNumber(counted(field)) && isNumber(counted(other)) {
			if c.field[1-known] && !varies(field) {
				return c.unknownUnitOfField(1 - known)
			}
			return e.compareStored(c, counted(operands[0]), counted(operands[1]))
		}
		quantities[1-known] = written(other)
	}
	if order, ok := quantities[0].Compare(quantities[1]); ok {
		c.noteWholeDay(quantities[c.subject].Time)
		return types.Bool(c.holds(order))
	}
	text, isText := stored(other).(types.String)
	misfits := quantities[1-known].Kind != "" || isText && !c.fitsAsText(field, quantities[known], string(text))
	mayBeOtherText := varies(field) && c.isEquality()
	if misfits && !mayBeOtherText {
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
		isNumeral := text != "" && strings.Trim(text, "+-, 0123456789") == ""
		return c.isEquality() && len(text)%4 == 0 && !isNumeral
	}
	if _, isCount := integer(string(shown)); isCount {
		_, isInteger := integer(text)
		return isInteger && (c.isEquality() || len(text) == len(shown))
	}
	if c.isEquality() || text == "" {
		return !strings.ContainsAny(text, "0123456789") // or else it is meant as a time
	}
	if q.Kind == schema.Span {
		_, isHour := schema.ParseTime(strings.TrimSuffix(text, ":") + ":00")
		return isHour && !strings.HasPrefix(string(shown), "P")
	}
	return startOfTimestamp().MatchString(text)
}

// startOfTimestamp matches a text such as 2024-02.
var startOfTimestamp = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^\d{4}(-\d\d)?-?$|^\d{4}-\d\d-\d\d(T(\d\d:)*(\d\d)?)?$`)
})

func (c *comparison) isEquality() bool {
	return c.operator == operators.Equals || c.operator == operators.NotEquals
}

func (e *expression) compareStored(c *comparison, a, b ref.Val) ref.Val {
	a, b = e.convertText(c.operator, e.storedList(a), e.storedList(b))
	if kindOf(a) != kindOf(b) {
		return e.compareKinds(c, [2]ref.Val{a, b})
	}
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
		c.noteNumerals(a, b, int(order))
		return types.Bool(c.holds(int(order)))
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
	p, q := e.read(a), e.read(b)
	a, b = e.convertText(operator, e.term(a, b, p, q), e.term(b, a, q, p))
	hasDecimal := p.Kind == schema.Decimal || q.Kind == schema.Decimal
	if hasDecimal && isNumber(a) && isNumber(b) && a.Type() != b.Type() {
		a, b = a.ConvertToType(types.DoubleType), b.ConvertToType(types.DoubleType)
	}
	result := arithmetic[operator](a, b)
	if n, ok := result.(types.Int); ok && operator == operators.Subtract && p.Unit.IsTime() && p.Unit == q.Unit {
		return &difference{n, schema.Quantity{Kind: schema.Span, Time: p.Unit.Time(int64(n)), Unit: p.Unit}}
	}
	return result
}

// term returns the reading of v that suits arithmetic with another value. Times in the same unit stay numbers.
func (e *expression) term(v, other ref.Val, q, otherQ schema.Quantity) ref.Val {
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
	switch other.(type) {
	case types.Timestamp, types.Duration:
		if t := readTime(string(s)); t.kind == instantText || t.kind == clockText {
			return types.Timestamp{Time: t.time}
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
