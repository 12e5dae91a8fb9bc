package protoplan

import (
	"math"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Tree is a decoded message with all that it contains. It refers to the encoded data, and is not safe for concurrent use.
type Tree struct {
	Root Message

	data   []byte
	values []Value // those of each message are adjacent
	stack  []Value // those of the messages that are being parsed
	text   []byte  // the buffer for JSON
}

// Message has the values that are present, in the order of their fields. A list has one value for each element. A map has one for
// each key, in ascending order, and each of these is a message with two values. Extensions follow, and unknown fields come last.
type Message struct {
	Plan   *Plan
	Values []Value
}

// Value is a scalar or a message in a Tree.
type Value struct {
	Field *Field
	// bits is a number as it was encoded, or the number of an unknown field. Otherwise, bits and size give a range: of Tree.data
	// for a string or bytes, and of Tree.values for a message.
	bits      uint64
	size      uint32
	isSettled bool // of a message; see settle.go
	isDefault bool // a map's entry lacks it
}

var trees = sync.Pool{New: func() any { return new(Tree) }}

// Decode decodes a message that has at most maxDepth levels. Callers must release the tree, and must not change data until then.
func (p *Plan) Decode(data []byte, maxDepth int) (*Tree, error) {
	t := trees.Get().(*Tree)
	t.data = data
	root, err := t.parse(p, 0, len(data), maxDepth)
	if err == nil {
		err = t.settle(p, &root, true)
	}
	if err != nil {
		t.Release()
		return nil, err
	}
	t.Root = Message{p, t.children(root)}
	return t, nil
}

// Release lets a later call of Decode reuse the tree's memory. The tree's messages and values become invalid.
func (t *Tree) Release() {
	const mostKept = 1 << 16 // so that a single large record does not pin its memory
	if max(cap(t.values), cap(t.stack), cap(t.text)) <= mostKept {
		*t = Tree{values: t.values[:0], stack: t.stack[:0], text: t.text}
		trees.Put(t)
	}
}

// Message returns the content of a message, a group or a map's entry.
func (t *Tree) Message(v Value) Message { return Message{v.Field.Message, t.children(v)} }

func (t *Tree) children(v Value) []Value { return t.values[v.bits:][:v.size] }

func (t *Tree) bytes(v Value) []byte { return t.data[v.bits:][:v.size] }

// Scalar returns a copy of a value that is not a message. It has the type that protoreflect.Value.Interface would give it.
func (t *Tree) Scalar(v Value) any {
	switch v.Field.Kind {
	case protoreflect.BoolKind:
		return v.bits != 0
	case protoreflect.EnumKind:
		return protoreflect.EnumNumber(v.bits)
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		return int32(v.signed())
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		return v.signed()
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return uint32(v.bits)
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return v.bits
	case protoreflect.FloatKind:
		return float32(v.float())
	case protoreflect.DoubleKind:
		return v.float()
	case protoreflect.StringKind:
		return string(t.bytes(v))
	}
	if v.isDefault {
		return v.Field.Default
	}
	return append([]byte{}, t.bytes(v)...)
}

// signed returns a signed integer or an enum's number, and 0 for other kinds.
func (v Value) signed() int64 {
	switch v.Field.Kind {
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind, protoreflect.EnumKind:
		return int64(int32(v.bits))
	case protoreflect.Sint32Kind:
		return protowire.DecodeZigZag(v.bits & math.MaxUint32)
	case protoreflect.Int64Kind, protoreflect.Sfixed64Kind:
		return int64(v.bits)
	case protoreflect.Sint64Kind:
		return protowire.DecodeZigZag(v.bits)
	}
	return 0
}

// unsigned returns an unsigned integer, 0 or 1 for a bool, the bits of a float, and 0 for other kinds.
func (v Value) unsigned() uint64 {
	switch v.Field.Kind {
	case protoreflect.BoolKind:
		return min(v.bits, 1)
	case protoreflect.Uint32Kind:
		return v.bits & math.MaxUint32
	case protoreflect.Uint64Kind, protoreflect.Fixed32Kind, protoreflect.Fixed64Kind, protoreflect.FloatKind, protoreflect.DoubleKind:
		return v.bits
	}
	return 0
}

func (v Value) float() float64 {
	if v.Field.Kind == protoreflect.FloatKind {
		return float64(math.Float32frombits(uint32(v.bits)))
	}
	return math.Float64frombits(v.bits)
}

// isPopulated is false for the zero value of a singular field without presence, which means the same as no value.
func (v Value) isPopulated() bool {
	f := v.Field
	return f.HasPresence || f.IsList || f.IsMap || v.size > 0 || v.signed() != 0 || v.unsigned() != 0
}

// zeroOf returns the value that stands for an absent field of a map's entry or a wrapper.
func zeroOf(f *Field) Value {
	number, _ := f.Default.(protoreflect.EnumNumber)
	return Value{Field: f, bits: uint64(number), isDefault: true}
}

// Cut removes the values of a field from the start of the message, and returns them.
func (m *Message) Cut(f *Field) []Value {
	n := 0
	for n < len(m.Values) && m.Values[n].Field == f {
		n++
	}
	values := m.Values[:n]
	m.Values = m.Values[n:]
	return values
}

// Unknown returns the fields that the message's type lacks, or that have another wire type in it, in the order of the data.
func (m Message) Unknown() []Value {
	i := len(m.Values)
	for i > 0 && m.Values[i-1].Field == unknownField {
		i--
	}
	return m.Values[i:]
}

// Number returns the number of the value's field, which can be unknown.
func (v Value) Number() protowire.Number {
	if v.Field == unknownField {
		return protowire.Number(v.bits)
	}
	return v.Field.Descriptor.Number()
}
