package value

// The compiler keeps a struct in registers only if it has at most four fields and four words. A larger Value goes through memory at each
// call, where reading it whole has to wait for the writes of its parts. So one pointer serves both for text and for what else does not fit.
// Only this file knows the layout.

import (
	"math/big"
	"unsafe"
)

// Value is a value of any type. It is immutable, and the zero value is NULL.
type Value struct {
	head head
	// n is a boolean, an integer, the bits of a double, a decimal's digits if they fit, or a time's seconds. Those count from
	// 1970, or from midnight for a TIME. A DATE or a TIMESTAMP counts as if it were in UTC.
	n int64
	// data is a *more if the head has moreFlag, and otherwise has the bytes of the text.
	data   unsafe.Pointer
	length int // of the text
}

// head has the kind in its lowest byte, moreFlag, the scale of a DECIMAL, which is never negative, and the nanoseconds of a time.
type head struct {
	_    [0]func() // == would compare the addresses of texts
	bits uint64
}

const moreFlag, scaleShift, nanosShift = 1 << 8, 16, 32

type more struct {
	digits *big.Int // of a DECIMAL that does not fit n
	items  []Value  // of an ARRAY or a ROW; a MAP has each key before its value
	text   string
}

func newNumber(k Kind, n int64) Value { return Value{head: head{bits: uint64(k)}, n: n} }

func smallDecimal(digits int64, scale int) Value {
	return Value{head: head{bits: uint64(Decimal) | uint64(scale)<<scaleShift}, n: digits}
}

func newTime(k Kind, seconds int64, nanos int32) Value {
	return Value{head: head{bits: uint64(k) | uint64(nanos)<<nanosShift}, n: seconds}
}

func newText(k Kind, text string) Value {
	return Value{head: head{bits: uint64(k)}, data: unsafe.Pointer(unsafe.StringData(text)), length: len(text)}
}

func newLarge(k Kind, scale int, m *more) Value {
	return Value{head: head{bits: uint64(k) | moreFlag | uint64(scale)<<scaleShift}, data: unsafe.Pointer(m)}
}

// Kind returns the kind of the value's type, or Null.
func (v Value) Kind() Kind { return Kind(v.head.bits) }

func (v Value) scale() int    { return int(uint16(v.head.bits >> scaleShift)) }
func (v Value) nanos() int32  { return int32(v.head.bits >> nanosShift) }
func (v Value) hasMore() bool { return v.head.bits&moreFlag != 0 }

// more returns nil unless the value has that.
func (v Value) more() *more {
	if !v.hasMore() {
		return nil
	}
	return (*more)(v.data)
}

// Text returns the content of a STRING, BYTES or JSON. For other kinds, it is empty, or the JSON that the value was copied from.
func (v Value) Text() string {
	if v.hasMore() {
		return (*more)(v.data).text
	}
	return unsafe.String((*byte)(v.data), v.length)
}

func (v Value) withText(text string) Value {
	if !v.hasMore() {
		v.data, v.length = unsafe.Pointer(unsafe.StringData(text)), len(text)
	} else if m := v.more(); m.text != text {
		v.data = unsafe.Pointer(&more{m.digits, m.items, text})
	}
	return v
}
