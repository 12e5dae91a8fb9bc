package protoplan

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// Errors have the library's texts.
var (
	errMalformed = errors.New("proto: cannot parse invalid wire-format data")
	errDepth     = errors.New("proto: exceeded maximum recursion depth")
)

func errNotUTF8(f *Field) error {
	return fmt.Errorf("proto: field %v contains invalid UTF-8", f.Descriptor.FullName())
}

// parse checks the message in t.data[at:end], and adds its values to the tree in the order of the data. The result lacks its Field.
func (t *Tree) parse(p *Plan, at, end, depth int) (Value, error) {
	if depth == 0 {
		return Value{}, errDepth
	}
	base, lastRank, isSettled := len(t.stack), -1, p.required == nil
	for data := t.data[:end]; at < end; {
		tag, size := uint64(data[at]), 1
		if tag >= 0x80 {
			tag, size = protowire.ConsumeVarint(data[at:])
		}
		number, wireType := protowire.DecodeTag(tag)
		if size < 0 || !number.IsValid() {
			return Value{}, errMalformed
		}
		at += size
		f := p.declared(number)
		if f == nil {
			f = p.extension(number)
		}
		var err error
		switch {
		case f.IsMap && depth == 1: // the library counts the level of an entry before it looks at the wire type
			err = errDepth
		case f == unknownField || wireType != f.wireType && !f.isPackedAs(wireType):
			f = unknownField
			t.stack = append(t.stack, Value{Field: f, bits: uint64(number)})
			size = protowire.ConsumeFieldValue(number, wireType, data[at:])
		case f.Message != nil:
			size, err = t.parseMessage(f, at, end, depth-1)
			isSettled = isSettled && err == nil && t.stack[len(t.stack)-1].isSettled
		case wireType != protowire.BytesType:
			size = t.parseNumber(f, data[at:])
		case f.wireType == protowire.BytesType:
			size, err = t.parseBytes(f, at, end)
		default:
			size = t.parsePacked(f, data[at:])
		}
		if err != nil {
			return Value{}, err
		} else if size < 0 {
			return Value{}, errMalformed
		}
		at += size
		if f.rank <= lastRank && (f.rank < lastRank || !f.IsList || f.rank == extensionRank) {
			isSettled = false
		}
		lastRank = f.rank
	}
	v := Value{bits: uint64(len(t.values)), size: uint32(len(t.stack) - base), isSettled: isSettled}
	t.values = append(t.values, t.stack[base:]...)
	t.stack = t.stack[:base]
	return v, nil
}

// isPackedAs reports whether a wire type other than the field's own holds several of its elements.
func (f *Field) isPackedAs(wireType protowire.Type) bool {
	return wireType == protowire.BytesType && f.IsList && f.Message == nil
}

// parseNumber, like the functions below, pushes values on the stack. It returns their size, which is negative if they are malformed.
func (t *Tree) parseNumber(f *Field, data []byte) (size int) {
	var bits uint64
	switch f.wireType {
	case protowire.VarintType:
		bits, size = protowire.ConsumeVarint(data)
	case protowire.Fixed64Type:
		bits, size = protowire.ConsumeFixed64(data)
	default:
		var low uint32
		low, size = protowire.ConsumeFixed32(data)
		bits = uint64(low)
	}
	t.stack = append(t.stack, Value{Field: f, bits: bits})
	return size
}

func (t *Tree) parsePacked(f *Field, data []byte) int {
	content, size := protowire.ConsumeBytes(data)
	for len(content) > 0 {
		n := t.parseNumber(f, content)
		if n < 0 {
			return n
		}
		content = content[n:]
	}
	return size
}

func (t *Tree) parseBytes(f *Field, at, end int) (int, error) {
	content, size := protowire.ConsumeBytes(t.data[at:end])
	if f.checksUTF8 && !utf8.Valid(content) {
		return 0, errNotUTF8(f)
	}
	t.stack = append(t.stack, Value{Field: f, bits: uint64(at + size - len(content)), size: uint32(len(content))})
	return size, nil
}

func (t *Tree) parseMessage(f *Field, at, end, depth int) (size int, err error) {
	var content []byte
	if f.wireType == protowire.StartGroupType {
		content, size = protowire.ConsumeGroup(f.Descriptor.Number(), t.data[at:end])
	} else {
		content, size = protowire.ConsumeBytes(t.data[at:end])
		at += size - len(content)
	}
	if size < 0 {
		return 0, errMalformed
	}
	v, err := t.parse(f.Message, at, at+len(content), depth)
	if err != nil {
		return 0, err
	}
	if f.IsMap {
		v = t.completeEntry(f.Message, v)
	}
	v.Field = f
	t.stack = append(t.stack, v)
	return size, nil
}

// completeEntry returns a map's entry with one key first, then at least one value, and no unknown fields.
func (t *Tree) completeEntry(p *Plan, entry Value) Value {
	key, value := &p.Fields[0], &p.Fields[1]
	parts := t.children(entry)
	if len(parts) == 2 && parts[0].Field == key && parts[1].Field == value {
		return entry
	}
	start := len(t.values)
	t.values = append(t.values, zeroOf(key), zeroOf(value))
	for _, part := range parts {
		switch part.Field {
		case key:
			t.values[start] = part
		case value:
			t.values = append(t.values, part)
		}
	}
	return Value{bits: uint64(start), size: uint32(len(t.values) - start)}
}
