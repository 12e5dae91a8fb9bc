package value

import (
	"cmp"
	"math"
	"math/big"
	"strings"
	"time"
)

// Value is a value of any type. It is immutable, and the zero value is NULL.
type Value struct {
	kind  Kind
	scale int16 // of a DECIMAL, never negative
	nanos int32 // of a time
	// n is a boolean, an integer, the bits of a double, a decimal's digits if they fit, or a time's seconds. Those count from
	// 1970, or from midnight for a TIME. A DATE or a TIMESTAMP counts as if it were in UTC.
	n int64
	// text is a STRING, BYTES or JSON. For other kinds, it is empty, or the JSON that the value was copied from.
	text string
	more *more
}

type more struct {
	digits *big.Int // of a DECIMAL that does not fit n
	items  []Value  // of an ARRAY or a ROW; a MAP has each key before its value
}

// NewBoolean returns a BOOLEAN.
func NewBoolean(b bool) Value {
	if b {
		return Value{kind: Boolean, n: 1}
	}
	return Value{kind: Boolean}
}

// NewBigint returns a BIGINT.
func NewBigint(n int64) Value { return Value{kind: Bigint, n: n} }

// NewDouble returns a DOUBLE.
func NewDouble(f float64) Value { return Value{kind: Double, n: int64(math.Float64bits(f))} }

// NewString returns a STRING. The text must be valid UTF-8.
func NewString(text string) Value { return Value{kind: String, text: text} }

// NewBytes returns BYTES.
func NewBytes(content string) Value { return Value{kind: Bytes, text: content} }

// NewJSON returns a value of the type JSON. The text must be valid.
func NewJSON(text string) Value { return Value{kind: JSON, text: text} }

// NewNested returns an ARRAY, a MAP or a ROW.
func NewNested(k Kind, items []Value) Value { return Value{kind: k, more: &more{items: items}} }

// NewTime returns a value of a time kind. Except for TIMESTAMP_LTZ, t is the reading of a clock in UTC.
func NewTime(k Kind, t time.Time) Value {
	return Value{kind: k, n: t.Unix(), nanos: int32(t.Nanosecond())}
}

// Copied returns the value with the JSON that it was read from, which AppendJSON then writes unchanged.
func (v Value) Copied(json []byte) Value {
	if v.kind != Null && !v.isText() {
		v.text = string(json)
	}
	return v
}

func (v Value) isText() bool { return v.kind == String || v.kind == Bytes || v.kind == JSON }

// Kind returns the kind of the value's type, or Null.
func (v Value) Kind() Kind { return v.kind }

// IsNull reports whether the value is NULL.
func (v Value) IsNull() bool { return v.kind == Null }

// IsTrue reports whether the value is TRUE, and so neither FALSE nor NULL.
func (v Value) IsTrue() bool { return v.kind == Boolean && v.n != 0 }

// Int returns a BIGINT.
func (v Value) Int() int64 { return v.n }

// Text returns the content of a STRING, BYTES or JSON.
func (v Value) Text() string { return v.text }

// Items returns the parts of an ARRAY or a ROW, or the keys and values of a MAP in turn. The caller must not change them.
func (v Value) Items() []Value { return v.more.items }

// Time returns a value of a time kind, in UTC.
func (v Value) Time() time.Time { return time.Unix(v.n, int64(v.nanos)).UTC() }

// Millis returns a time in milliseconds since 1970, rounded down.
func (v Value) Millis() int64 { return v.n*1000 + int64(v.nanos)/1e6 }

// Size estimates the bytes that a value keeps in memory.
func (v Value) Size() int {
	const valueSize, moreSize = 40, 64
	size := valueSize + len(v.text)
	if v.more == nil {
		return size
	}
	if v.more.digits != nil {
		size += v.more.digits.BitLen() / 8
	}
	return size + moreSize + SizeOf(v.more.items)
}

// SizeOf adds up the sizes of values.
func SizeOf(values []Value) (size int) {
	for _, v := range values {
		size += v.Size()
	}
	return size
}

// Compare orders two numbers, or two scalars of one kind. NULL comes first. Text is in the order of its code points. NaN
// equals itself, and comes last.
func Compare(a, b Value) int {
	switch {
	case a.kind == Null || b.kind == Null:
		return cmp.Compare(a.kind, b.kind)
	case a.isText():
		return strings.Compare(a.text, b.text)
	case a.kind == Double || b.kind == Double:
		return cmp.Compare(-b.Float(), -a.Float()) // cmp puts NaN first
	case a.kind == Decimal || b.kind == Decimal:
		return compareDecimals(a, b)
	}
	return cmp.Or(cmp.Compare(a.n, b.n), cmp.Compare(a.nanos, b.nanos))
}

// Canonical returns the one value that stands for all that equal v in a column of type t, as 7 does for 7.0.
func (v Value) Canonical(t Type) Value {
	if !v.isText() && v.kind.IsScalar() {
		v.text = ""
	}
	switch {
	case v.kind == Decimal && t.Precision == 0:
		return v.trimmed()
	case v.kind == Double && v.Float() == 0:
		return NewDouble(0)
	case v.kind == Double && math.IsNaN(v.Float()):
		return NewDouble(math.NaN())
	}
	return v
}
