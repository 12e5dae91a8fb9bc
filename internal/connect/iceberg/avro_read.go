package iceberg

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/gregorhq/gregor/internal/connect/avrofile"
)

// record holds the values of an Avro record by their field ids. A value is nil, or a bool, int64, float64, []byte, unscaled,
// record or encodedArray. For writing, it can also be an int, a string or a []any.
type record map[int]any

func (r record) number(id int) int64 {
	n, _ := r[id].(int64)
	return n
}

func (r record) text(id int) string {
	b, _ := r[id].([]byte)
	return string(b)
}

func (r record) child(id int) record {
	child, _ := r[id].(record)
	return child
}

// fill sets a field that has no value.
func (r record) fill(id int, n int64) {
	if r[id] == nil {
		r[id] = n
	}
}

// require returns an error if one of the fields has no value.
func (r record) require(ids ...int) error {
	for _, id := range ids {
		if r[id] == nil {
			return fmt.Errorf("an entry lacks the field with id %d", id)
		}
	}
	return nil
}

// encodedArray is an array that has been checked, but not decoded. Most of a manifest is arrays of statistics, which are only copied.
type encodedArray struct {
	item *avroType
	data []byte
}

func (a encodedArray) items() (items []any) {
	d := avroDecoder{data: a.data}
	d.array(func() { items = append(items, d.value(a.item)) })
	return items
}

// readAvro calls each for the records of a file.
func readAvro(ctx context.Context, s Storage, path string, each func(record) error) error {
	content, err := s.ReadFile(ctx, path)
	if err != nil {
		return err
	}
	if err := decodeAvro(content, each); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

func decodeAvro(content []byte, each func(record) error) error {
	file, err := avrofile.NewReader(bytes.NewReader(content))
	if err != nil {
		return err
	}
	schema, err := avroSchemaOf(file.Schema)
	if err != nil {
		return err
	}
	for {
		block, count, err := file.Next()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		d := avroDecoder{data: block}
		for range count {
			r := d.value(schema).(record)
			if d.err != nil {
				return d.err
			}
			if err := each(r); err != nil {
				return err
			}
		}
		if len(d.data) > 0 {
			return errCorrupt
		}
	}
}

var errCorrupt = errors.New("it is corrupt")

// avroDecoder returns zero values after its first error.
type avroDecoder struct {
	data []byte
	err  error
}

func (d *avroDecoder) fail() { d.data, d.err = nil, errCorrupt }

func (d *avroDecoder) number() int64 {
	n, size := binary.Varint(d.data)
	if size <= 0 {
		d.fail()
		return 0
	}
	d.data = d.data[size:]
	return n
}

func (d *avroDecoder) take(size int64) []byte {
	if size < 0 || size > int64(len(d.data)) {
		d.fail()
		return nil
	}
	taken := d.data[:size:size]
	d.data = d.data[size:]
	return taken
}

// word reads a little-endian number of up to 8 bytes.
func (d *avroDecoder) word(size int64) uint64 {
	var b [8]byte
	copy(b[:], d.take(size))
	return binary.LittleEndian.Uint64(b[:])
}

func (d *avroDecoder) array(item func()) {
	for count := d.number(); count != 0; count = d.number() {
		if count < 0 { // the block's size follows
			count = -count
			d.number()
		}
		for range count {
			before := len(d.data)
			item()
			if len(d.data) == before { // no array of Iceberg has empty items
				d.fail()
				return
			}
		}
	}
}

func (d *avroDecoder) value(t *avroType) any {
	switch t.kind {
	case "boolean":
		return d.word(1) != 0
	case "int", "long", "enum":
		return d.number()
	case "float":
		return float64(math.Float32frombits(uint32(d.word(4))))
	case "double":
		return math.Float64frombits(d.word(8))
	case "string", "bytes", "fixed":
		size := int64(t.size)
		if t.kind != "fixed" {
			size = d.number()
		}
		if t.isDecimal {
			return unscaled(d.take(size)).shortest()
		}
		return d.take(size)
	case "union":
		if branch := d.number(); branch >= 0 && branch < int64(len(t.parts)) {
			return d.value(t.parts[branch])
		}
		d.fail()
	case "array":
		start := d.data
		d.array(func() { d.skip(t.parts[0]) })
		return encodedArray{t.parts[0], start[:len(start)-len(d.data)]}
	case "record":
		r := make(record, len(t.parts))
		for i, part := range t.parts {
			r[t.ids[i]] = d.value(part)
		}
		return r
	}
	return nil
}

// skip is like value, but does not allocate for statistics.
func (d *avroDecoder) skip(t *avroType) {
	switch t.kind {
	case "int", "long":
		d.number()
	case "bytes":
		d.take(d.number())
	case "record":
		for _, part := range t.parts {
			d.skip(part)
		}
	default:
		d.value(t)
	}
}
