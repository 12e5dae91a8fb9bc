package records

// A packed value is a tag for its Go type, and its content. Reading it back needs no parser, and gives exactly the types that the
// decoder chose. Schemas and the names of an object's fields stay in memory, and the packed form has their numbers. So only the
// process that packed a value can unpack it, and it trusts the bytes.

import (
	"encoding/binary"
	"math"
	"time"
	"unsafe"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

const (
	tagNull byte = iota
	tagFalse
	tagTrue
	tagInt8
	tagInt16
	tagInt32
	tagInt64
	tagFloat32
	tagFloat64
	tagDecimal
	tagTime
	tagString
	tagBytes
	tagJSON
	tagList
	tagStringMap
	tagMap
	tagStruct
	tagObject
)

// maxNumbered limits the items of a numbering, which records choose.
const maxNumbered = 1000

// numbering gives each distinct item its index.
type numbering[T comparable] struct {
	items   []T
	indexes map[T]int
	next    int // follows the last result; a record's fields usually have the order of the first record
}

// index reports false for a new item if there are too many.
func (n *numbering[T]) index(item T) (_ int64, ok bool) {
	index := n.next
	if ok = index < len(n.items) && n.items[index] == item; !ok {
		index, ok = n.indexes[item]
	}
	if !ok && len(n.items) < maxNumbered {
		index, ok = n.add(item), true
	}
	n.next = index + 1
	return int64(index), ok
}

func (n *numbering[T]) add(item T) (index int) {
	if n.indexes == nil {
		n.indexes = map[T]int{}
	}
	n.indexes[item] = len(n.items)
	n.items = append(n.items, item)
	return len(n.items) - 1
}

// tables hold what packed values refer to.
type tables struct {
	schemas numbering[*connect.Schema]
	names   numbering[string]
}

// packer appends to packed. If a method reports false, it may have appended a part.
type packer struct {
	tables
	packed []byte
	limit  int // of the length of packed after a value
}

func (p *packer) tag(tag byte) { p.packed = append(p.packed, tag) }

func (p *packer) number(n int64) { p.packed = binary.AppendVarint(p.packed, n) }

func (p *packer) tagged(tag byte, n int64) { p.packed = binary.AppendVarint(append(p.packed, tag), n) }

func (p *packer) text(text string) {
	p.number(int64(len(text)))
	p.packed = append(p.packed, text...)
}

func (p *packer) bytes(b []byte) {
	if b == nil {
		p.number(-1)
		return
	}
	p.number(int64(len(b)))
	p.packed = append(p.packed, b...)
}

func (p *packer) schema(s *connect.Schema) (ok bool) {
	index, ok := p.schemas.index(s)
	p.number(index)
	return ok
}

// value reports false if a value has a rare type, or exceeds a limit.
func (p *packer) value(value any) (ok bool) {
	ok = true
	switch v := value.(type) {
	case nil:
		p.tag(tagNull)
	case bool:
		if v {
			p.tag(tagTrue)
		} else {
			p.tag(tagFalse)
		}
	case int8:
		p.tagged(tagInt8, int64(v))
	case int16:
		p.tagged(tagInt16, int64(v))
	case int32:
		p.tagged(tagInt32, int64(v))
	case int64:
		p.tagged(tagInt64, v)
	case float32:
		p.tag(tagFloat32)
		p.packed = binary.LittleEndian.AppendUint32(p.packed, math.Float32bits(v))
	case float64:
		p.tag(tagFloat64)
		p.packed = binary.LittleEndian.AppendUint64(p.packed, math.Float64bits(v))
	case connect.Decimal:
		p.tagged(tagDecimal, int64(v.Scale))
		p.bytes(convert.DecimalBytes(v))
	case time.Time:
		p.tagged(tagTime, v.Unix())
		p.number(int64(v.Nanosecond()))
		ok = v.Location() == time.UTC
	case string:
		p.tag(tagString)
		p.text(v)
	case []byte:
		p.tag(tagBytes)
		p.bytes(v)
	case rows.NestedJSON:
		p.tag(tagJSON)
		p.bytes(v)
	default:
		ok = p.composite(value)
	}
	return ok && len(p.packed) <= p.limit
}

func (p *packer) composite(value any) (ok bool) {
	ok = true
	switch v := value.(type) {
	case []any:
		p.tag(tagList)
		ok = p.values(v)
	case *connect.Struct:
		p.tag(tagStruct)
		ok = p.schema(v.Schema) && p.values(v.Values)
	case map[string]any:
		p.tagged(tagStringMap, int64(len(v)))
		for key, item := range v {
			p.text(key)
			ok = ok && p.value(item)
		}
	case map[any]any:
		p.tagged(tagMap, int64(len(v)))
		for key, item := range v {
			ok = ok && p.value(key) && p.value(item)
		}
	case *rows.Object:
		p.tagged(tagObject, int64(len(v.Fields)))
		for _, field := range v.Fields {
			index, isNumbered := p.names.index(field.Name)
			p.number(index)
			ok = ok && isNumbered && p.value(field.Value)
		}
	default:
		return false
	}
	return ok
}

func (p *packer) values(values []any) (ok bool) {
	p.number(int64(len(values)))
	for _, value := range values {
		if !p.value(value) {
			return false
		}
	}
	return true
}

// unpacker reads from the start of rest. Its values share those bytes, except for the keys of a map[string]any, which a mapper may keep.
type unpacker struct {
	*tables
	rest   []byte
	object rows.Object // is reused, since a record has at most one
}

func (u *unpacker) take(size int64) []byte {
	taken := u.rest[:size:size]
	u.rest = u.rest[size:]
	return taken
}

func (u *unpacker) number() int64 {
	n, size := binary.Varint(u.rest)
	u.rest = u.rest[size:]
	return n
}

func (u *unpacker) bytes() []byte {
	size := u.number()
	if size < 0 {
		return nil
	}
	return u.take(size)
}

func (u *unpacker) schema() *connect.Schema { return u.schemas.items[u.number()] }

func (u *unpacker) value() any {
	switch tag := u.take(1)[0]; tag {
	case tagNull:
		return nil
	case tagFalse, tagTrue:
		return tag == tagTrue
	case tagInt8:
		return int8(u.number())
	case tagInt16:
		return int16(u.number())
	case tagInt32:
		return int32(u.number())
	case tagInt64:
		return u.number()
	case tagFloat32:
		return math.Float32frombits(binary.LittleEndian.Uint32(u.take(4)))
	case tagFloat64:
		return math.Float64frombits(binary.LittleEndian.Uint64(u.take(8)))
	case tagDecimal:
		scale := int(u.number())
		return convert.DecimalOf(u.bytes(), scale)
	case tagTime:
		return time.Unix(u.number(), u.number()).UTC()
	case tagString:
		text := u.bytes()
		return unsafe.String(unsafe.SliceData(text), len(text))
	case tagBytes:
		return u.bytes()
	case tagJSON:
		return rows.NestedJSON(u.bytes())
	default:
		return u.composite(tag)
	}
}

func (u *unpacker) composite(tag byte) any {
	switch tag {
	case tagList:
		return u.values()
	case tagStruct:
		return &connect.Struct{Schema: u.schema(), Values: u.values()}
	case tagStringMap:
		count := u.number()
		entries := make(map[string]any, count)
		for range count {
			key := string(u.bytes())
			entries[key] = u.value()
		}
		return entries
	case tagMap:
		count := u.number()
		entries := make(map[any]any, count)
		for range count {
			key := u.value()
			entries[key] = u.value()
		}
		return entries
	}
	u.object.Fields = u.object.Fields[:0]
	for range u.number() {
		name := u.names.items[u.number()]
		u.object.Fields = append(u.object.Fields, rows.Field{Name: name, Value: u.value()})
	}
	return &u.object
}

func (u *unpacker) values() []any {
	values := make([]any, u.number())
	for i := range values {
		values[i] = u.value()
	}
	return values
}
