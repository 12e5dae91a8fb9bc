package value

// Flink's types are narrower than Gregor's. They need no further kinds: a FLOAT is a DOUBLE whose values fit 32 bits, and a TIMESTAMP(0)
// is a TIMESTAMP. Whatever makes such a value rounds it, so state, keys and comparisons need not know.

import (
	"math"
	"slices"
	"time"
)

// MillisDigits is the number of digits that a time in milliseconds has after its seconds.
const MillisDigits = 3

// Float is Flink's FLOAT.
var Float = Type{Kind: Double, IsFloat: true}

// AsFloat rounds a number to 32 bits.
func (v Value) AsFloat() Value { return NewDouble(float64(float32(v.Float()))) }

// Bits returns the width of a DOUBLE or a FLOAT.
func (t Type) Bits() int {
	if t.IsFloat {
		return 32
	}
	return 64
}

// WithLeaves returns the type with each part changed that has no further parts.
func (t Type) WithLeaves(change func(Type) Type) Type {
	switch {
	case t.Item != nil:
		t.Item = new(t.Item.WithLeaves(change))
	case t.Kind == Row:
		t.Fields = slices.Clone(t.Fields)
		for i, f := range t.Fields {
			t.Fields[i].Type = f.Type.WithLeaves(change)
		}
	default:
		return change(t)
	}
	return t
}

// Widened returns the type without what only Flink's scripts have.
func (t Type) Widened() Type {
	return t.WithLeaves(func(leaf Type) Type { return Type{Kind: leaf.Kind, Precision: leaf.Precision, Scale: leaf.Scale} })
}

// Narrower returns what rounds the floats and cuts the times of a value that has been converted between two types, or nil if nothing
// changes. As in Flink, a time keeps all its digits unless its former type has more than the new one. It takes no NULL.
func Narrower(from, to Type) func(Value) Value {
	switch {
	case to.IsFloat && !from.IsFloat:
		return Value.AsFloat
	case to.HasDigits && (!from.HasDigits || from.Digits > to.Digits):
		return timeCutter(from, to)
	}
	var narrowers []func(Value) Value // for the items, in turn
	if to.Kind == Map {
		narrowers = append(narrowers, nil)
	}
	for i := range to.parts() {
		narrowers = append(narrowers, Narrower(from.part(i), to.part(i)))
	}
	if !slices.ContainsFunc(narrowers, func(narrow func(Value) Value) bool { return narrow != nil }) {
		return nil
	}
	return func(v Value) Value {
		items := slices.Clone(v.Items())
		for i, item := range items {
			if narrow := narrowers[i%len(narrowers)]; narrow != nil && !item.IsNull() {
				items[i] = narrow(item)
			}
		}
		return NewNested(to.Kind, items)
	}
}

// timeCutter repeats a fault of Flink's casts between timestamps, since it decides keys: they count the digits of the nanoseconds without
// their leading zeros, and cut nothing if those are few enough.
func timeCutter(from, to Type) func(Value) Value {
	step, least := time.Duration(math.Pow10(TimeDigits-int(to.Digits))), int32(0)
	if from.Kind >= Timestamp && from.Kind <= TimestampLTZ && to.Kind != Time {
		least = int32(math.Pow10(int(to.Digits)))
	}
	return func(v Value) Value {
		if v.nanos() < least {
			return v
		}
		return v.cut(step)
	}
}

// cut drops the last digits of a time. Flink drops whole milliseconds from their count since 1970, so an earlier time moves forward.
func (v Value) cut(step time.Duration) Value {
	if step <= time.Millisecond {
		return NewTime(v.Kind(), v.Time().Truncate(step))
	}
	return NewTime(v.Kind(), time.UnixMilli(v.Millis()-v.Millis()%step.Milliseconds()))
}

// parts returns the number of a type's fields, or 1 if it has items.
func (t Type) parts() int {
	if t.Item != nil {
		return 1
	}
	return len(t.Fields)
}

// part returns the zero value for one that the type lacks.
func (t Type) part(i int) Type {
	switch {
	case t.Item != nil:
		return *t.Item
	case i < len(t.Fields):
		return t.Fields[i].Type
	}
	return Type{}
}
