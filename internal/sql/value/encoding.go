package value

// Continuous queries keep rows and keys in this encoding, so it never changes. A value is its kind in one byte, and then:
//
//	NULL                     nothing
//	BOOLEAN, BIGINT, DOUBLE  a varint
//	DECIMAL                  the scale and the digits as varints; for large digits, -1 - scale and the digits as a text
//	a time                   the seconds and the nanoseconds as varints
//	STRING, BYTES, JSON      a text, which is its length as a varint, and its bytes
//	ARRAY, MAP, ROW          the number of items as a varint, and the items
//
// A value that has the JSON that it was copied from has copiedFlag in its first byte, and that text after it.

import (
	"encoding/binary"
	"errors"
	"math/big"
)

const copiedFlag = 0x80

// AppendKey appends an encoding of a scalar that is the same for equal values, as for 7 and 7.0. A DOUBLE equals only a DOUBLE.
func AppendKey(b []byte, v Value) []byte {
	if v.Kind() == Bigint {
		v = v.AsDecimal()
	}
	return Append(b, v.Canonical(Type{}))
}

// Append appends an encoding that keeps all of a value.
func Append(b []byte, v Value) []byte {
	if v.isText() {
		return appendString(append(b, byte(v.Kind())), v.Text())
	}
	if v.Text() == "" {
		b = append(b, byte(v.Kind()))
	} else {
		b = appendString(append(b, byte(v.Kind())|copiedFlag), v.Text())
	}
	switch {
	case v.Kind() == Null:
		return b
	case v.Kind() == Decimal && v.hasMore():
		return appendString(binary.AppendVarint(b, -1-int64(v.scale())), v.more().digits.String())
	case v.Kind() == Decimal:
		return binary.AppendVarint(binary.AppendVarint(b, int64(v.scale())), v.n)
	case v.Kind().IsTime():
		return binary.AppendVarint(binary.AppendVarint(b, v.n), int64(v.nanos()))
	case !v.Kind().IsScalar():
		return AppendAll(binary.AppendVarint(b, int64(len(v.Items()))), v.Items())
	}
	return binary.AppendVarint(b, v.n)
}

// AppendAll appends one value after the other.
func AppendAll(b []byte, values []Value) []byte {
	for _, v := range values {
		b = Append(b, v)
	}
	return b
}

func appendString(b []byte, text string) []byte {
	return append(binary.AppendVarint(b, int64(len(text))), text...)
}

// ErrCorrupt means that bytes are not an encoding of values.
var ErrCorrupt = errors.New("the stored row is corrupt")

// DecodeAll appends all values of an encoding to values.
func DecodeAll(values []Value, data []byte) ([]Value, error) {
	d := decoder{rest: data}
	for len(d.rest) > 0 {
		values = append(values, d.value(0))
	}
	if d.hasFailed {
		return nil, ErrCorrupt
	}
	return values, nil
}

// Decode returns the first value of an encoding, and the rest of that.
func Decode(data []byte) (v Value, rest []byte, err error) {
	d := decoder{rest: data}
	if v = d.value(0); d.hasFailed {
		return Value{}, nil, ErrCorrupt
	}
	return v, d.rest, nil
}

// decoder returns zero values after its first error.
type decoder struct {
	rest      []byte
	hasFailed bool
}

func (d *decoder) require(holds bool) bool {
	if !holds {
		d.rest, d.hasFailed = nil, true
	}
	return holds
}

func (d *decoder) number() int64 {
	n, size := binary.Varint(d.rest)
	if !d.require(size > 0) {
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

// length reads the number of bytes or items that follow.
func (d *decoder) length() int {
	n := d.number()
	if !d.require(n >= 0 && n <= int64(len(d.rest))) {
		return 0
	}
	return int(n)
}

func (d *decoder) text() string {
	n := d.length()
	text := string(d.rest[:n])
	d.rest = d.rest[n:]
	return text
}

func (d *decoder) value(depth int) Value {
	const maxDepth = 1000
	if !d.require(len(d.rest) > 0 && Kind(d.rest[0]&^copiedFlag) <= JSON && depth < maxDepth) {
		return Value{}
	}
	kind, isCopied := Kind(d.rest[0]&^copiedFlag), d.rest[0]&copiedFlag != 0
	d.rest = d.rest[1:]
	switch {
	case kind == String || kind == Bytes || kind == JSON:
		return newText(kind, d.text())
	case isCopied:
		json := d.text()
		return d.content(kind, depth).withText(json)
	}
	return d.content(kind, depth)
}

// content reads what follows the kind of a value that is no text.
func (d *decoder) content(kind Kind, depth int) Value {
	switch {
	case kind == Null:
		return Value{}
	case kind == Decimal:
		return d.decimal()
	case kind.IsTime():
		return newTime(kind, d.number(), int32(d.number()))
	case kind.IsScalar():
		return newNumber(kind, d.number())
	}
	var items []Value
	for n := d.length(); n > 0 && !d.hasFailed; n-- {
		items = append(items, d.value(depth+1))
	}
	return NewNested(kind, items)
}

func (d *decoder) decimal() Value {
	scale := d.number()
	if !d.require(scale >= -1-MaxDigits && scale <= MaxDigits) {
		return Value{}
	} else if scale >= 0 {
		return smallDecimal(d.number(), int(scale))
	}
	digits, isNumber := new(big.Int).SetString(d.text(), 10)
	if !d.require(isNumber) {
		return Value{}
	}
	return newLarge(Decimal, int(-1-scale), &more{digits: digits})
}
