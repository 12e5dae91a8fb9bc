package avro

import (
	"errors"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

// Nulls and empty records take no bytes, so a few bytes can claim billions of them. These constants limit the number of
// fields and elements in a value.
const (
	baseItems    = 1 << 16
	itemsPerByte = 16
)

var errTooManyItems = errors.New("the value has too many empty items")

// reader reads one value, and limits the work spent on it.
type reader struct {
	schema.AvroReader
	itemsLeft int
	depth     int // the number of records around the current position
}

func newReader(data []byte) *reader {
	return &reader{AvroReader: schema.AvroReader{Rest: data}, itemsLeft: baseItems + itemsPerByte*len(data)}
}

func (r *reader) count(items int) error {
	r.itemsLeft -= items
	if r.itemsLeft < 0 {
		return errTooManyItems
	}
	return nil
}

// enter begins a record, and leave ends it.
func (r *reader) enter(record *schema.AvroType) error {
	r.depth++
	if r.depth > gotype.MaxDepth {
		return gotype.ErrTooDeep
	}
	return r.count(len(record.Fields()))
}

func (r *reader) leave() { r.depth-- }

// items calls read for each element of an array or a map. The key is nil in an array.
func (r *reader) items(a *schema.AvroType, read func(key []byte) error) error {
	return r.Blocks(func() error {
		var key []byte
		err := r.count(1)
		if err == nil && a.Kind() == "map" {
			key, err = r.Bytes()
		}
		if err != nil {
			return err
		}
		return read(key)
	})
}

func (r *reader) skip(a *schema.AvroType) (err error) {
	switch a.Kind() {
	case "boolean":
		_, err = r.Bool()
	case "int", "long", "enum":
		_, err = r.Long()
	case "float":
		_, err = r.Float()
	case "double":
		_, err = r.Double()
	case "string", "bytes", "fixed":
		_, err = r.Content(a)
	case "array", "map":
		return r.items(a, func([]byte) error { return r.skip(a.Types()[0]) })
	case "union":
		i, err := r.Index(len(a.Types()))
		if err != nil {
			return err
		}
		return r.skip(a.Types()[i])
	case "record":
		if err := r.enter(a); err != nil {
			return err
		}
		for _, field := range a.Fields() {
			if err := r.skip(field.Type()); err != nil {
				return err
			}
		}
		r.leave()
	}
	return err
}
