package value

import (
	"cmp"
	"math"
	"strings"
	"time"
)

// NewBoolean returns a BOOLEAN.
func NewBoolean(b bool) Value {
	if b {
		return newNumber(Boolean, 1)
	}
	return newNumber(Boolean, 0)
}

// NewBigint returns a BIGINT.
func NewBigint(n int64) Value { return newNumber(Bigint, n) }

// NewDouble returns a DOUBLE.
func NewDouble(f float64) Value { return newNumber(Double, int64(math.Float64bits(f))) }

// NewString returns a STRING. The text must be valid UTF-8.
func NewString(text string) Value { return newText(String, text) }

// NewBytes returns BYTES.
func NewBytes(content string) Value { return newText(Bytes, content) }

// NewJSON returns a value of the type JSON. The text must be valid.
func NewJSON(text string) Value { return newText(JSON, text) }

// NewNested returns an ARRAY, a MAP or a ROW.
func NewNested(k Kind, items []Value) Value { return newLarge(k, 0, &more{items: items}) }

// NewTime returns a value of a time kind. Except for TIMESTAMP_LTZ, t is the reading of a clock in UTC.
func NewTime(k Kind, t time.Time) Value { return newTime(k, t.Unix(), int32(t.Nanosecond())) }

// Copied returns the value with the JSON that it was read from, which AppendJSON then writes unchanged.
func (v Value) Copied(json []byte) Value {
	if v.IsNull() || v.isText() {
		return v
	}
	return v.withText(string(json))
}

func (v Value) isText() bool { return v.Kind() == String || v.Kind() == Bytes || v.Kind() == JSON }

// IsNull reports whether the value is NULL.
func (v Value) IsNull() bool { return v.Kind() == Null }

// IsTrue reports whether the value is TRUE, and so neither FALSE nor NULL.
func (v Value) IsTrue() bool { return v.Kind() == Boolean && v.n != 0 }

// Int returns a BIGINT.
func (v Value) Int() int64 { return v.n }

// Items returns the parts of an ARRAY or a ROW, or the keys and values of a MAP in turn. The caller must not change them.
func (v Value) Items() []Value { return v.more().items }

// Time returns a value of a time kind, in UTC.
func (v Value) Time() time.Time { return time.Unix(v.n, int64(v.nanos())).UTC() }

// Millis returns a time in milliseconds since 1970, rounded down.
func (v Value) Millis() int64 { return v.n*1000 + int64(v.nanos())/1e6 }

// Size estimates the bytes that a value keeps in memory.
func (v Value) Size() int {
	const valueSize, moreSize = 32, 80
	size := valueSize + len(v.Text())
	if !v.hasMore() {
		return size
	}
	if v.more().digits != nil {
		size += v.more().digits.BitLen() / 8
	}
	return size + moreSize + SizeOf(v.more().items)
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
	case a.Kind() == Null || b.Kind() == Null:
		return cmp.Compare(a.Kind(), b.Kind())
	case a.isText():
		return strings.Compare(a.Text(), b.Text())
	case a.Kind() == Double || b.Kind() == Double:
		return cmp.Compare(-b.Float(), -a.Float()) // cmp puts NaN first
	case a.Kind() == Decimal || b.Kind() == Decimal:
		return compareDecimals(a, b)
	}
	return cmp.Or(cmp.Compare(a.n, b.n), cmp.Compare(a.nanos(), b.nanos()))
}

// Canonical returns the one value that stands for all that equal v in a column of type t, as 7 does for 7.0.
func (v Value) Canonical(t Type) Value {
	if !v.isText() && v.Kind().IsScalar() {
		v = v.withText("")
	}
	switch {
	case v.Kind() == Decimal && t.Precision == 0:
		return v.trimmed()
	case v.Kind() == Double && v.Float() == 0:
		return NewDouble(0)
	case v.Kind() == Double && math.IsNaN(v.Float()):
		return NewDouble(math.NaN())
	}
	return v
}
