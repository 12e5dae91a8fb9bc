package iceberg

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/gregorhq/gregor/internal/connect/avrofile"
	"github.com/gregorhq/gregor/internal/service/schema"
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
	d := newAvroDecoder(a.data)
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
	recordType, err := avroSchemaOf(file.Schema)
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
		d := newAvroDecoder(block)
		for range count {
			r := d.value(recordType).(record)
			if d.err != nil {
				return d.err
			}
			if err := each(r); err != nil {
				return err
			}
		}
		if len(d.Rest) > 0 {
			return errCorrupt
		}
	}
}

var errCorrupt = errors.New("it is corrupt")

// avroDecoder reads values by their field ids. It returns zero values after its first error.
type avroDecoder struct {
	schema.AvroReader
	err error
}

func newAvroDecoder(data []byte) avroDecoder {
	return avroDecoder{AvroReader: schema.AvroReader{Rest: data}}
}

func (d *avroDecoder) check(err error) {
	if err != nil {
		d.Rest, d.err = nil, errCorrupt
	}
}

func (d *avroDecoder) number() int64 {
	n, err := d.Long()
	d.check(err)
	return n
}

func (d *avroDecoder) take(size int64) []byte {
	taken, err := d.Fixed(size)
	d.check(err)
	return taken
}

func (d *avroDecoder) double() float64 {
	f, err := d.Double()
	d.check(err)
	return f
}

func (d *avroDecoder) array(item func()) {
	d.check(d.Blocks(func() error {
		before := len(d.Rest)
		item()
		if len(d.Rest) == before { // no array of Iceberg has empty items
			return errCorrupt
		}
		return nil
	}))
}

func (d *avroDecoder) value(t *avroType) any {
	switch t.kind {
	case "boolean":
		b, err := d.Bool()
		d.check(err)
		return b
	case "int", "long", "enum":
		return d.number()
	case "float":
		f, err := d.Float()
		d.check(err)
		return float64(f)
	case "double":
		return d.double()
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
		branch, err := d.Index(len(t.parts))
		if d.check(err); err == nil {
			return d.value(t.parts[branch])
		}
	case "array":
		start := d.Rest
		d.array(func() { d.skip(t.parts[0]) })
		return encodedArray{t.parts[0], start[:len(start)-len(d.Rest)]}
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
