package convert

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

func (c *avroCoder) decode(data []byte) (any, error) {
	if c.root.Kind() == "bytes" {
		return logical(c.connect, data)
	}
	r := newAvroReader(data)
	value, err := c.read(r, c.root, c.connect)
	if err == nil && len(r.Rest) > 0 {
		err = fmt.Errorf("%d trailing bytes after the value", len(r.Rest))
	}
	return value, err
}

// avroReader reads one value, and adds up the memory that the value needs.
type avroReader struct {
	schema.AvroReader
	spent cost
}

func newAvroReader(data []byte) *avroReader {
	return &avroReader{schema.AvroReader{Rest: data}, costOf(data)}
}

// blocks calls item for each element of an array or a map.
func (r *avroReader) blocks(item func() error) error {
	return r.Blocks(func() error {
		if err := r.spent.add(fieldCost); err != nil {
			return err
		}
		return item()
	})
}

// read reads a value. s must be the schema that schemaOf returns for t.
func (c *avroCoder) read(r *avroReader, t *schema.AvroType, s *connect.Schema) (value any, err error) {
	switch t.Kind() {
	case "null":
		return nil, nil
	case "boolean":
		return r.Bool()
	case "int", "long":
		n, err := r.Long()
		if err != nil {
			return nil, err
		}
		if err := checkRange(s, n); err != nil {
			return nil, err
		}
		switch s.Type {
		case connect.TypeInt8:
			return int8(n), nil
		case connect.TypeInt16:
			return int16(n), nil
		case connect.TypeInt32:
			return logical(s, int32(n))
		}
		return logical(s, n)
	case "float":
		return r.Float()
	case "double":
		return r.Double()
	case "string":
		b, err := r.Bytes()
		if err != nil {
			return nil, err
		}
		text := string(b)
		return text, CheckUTF8(text)
	case "enum":
		i, err := r.Index(len(t.Symbols()))
		if err != nil {
			return nil, err
		}
		return t.Symbols()[i], nil
	case "bytes", "fixed":
		b, err := r.Content(t)
		if err != nil {
			return nil, err
		}
		return logical(s, b)
	case "record":
		if s.Type == connect.TypeString { // see recursiveName
			text, err := r.JSON(t)
			return string(text), cmp.Or(err, r.spent.add(len(text)))
		}
		if err := r.spent.add(fieldCost * (1 + len(s.Fields))); err != nil {
			return nil, err
		}
		result := connect.NewStruct(s)
		for i, f := range t.Fields() {
			if result.Values[i], err = c.read(r, f.Type(), s.Fields[i].Schema); err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name(), err)
			}
		}
		return result, nil
	case "union":
		return c.readBranch(r, t, s)
	}
	return c.readItems(r, t, s)
}

func (c *avroCoder) readBranch(r *avroReader, t *schema.AvroType, s *connect.Schema) (any, error) {
	i, err := r.Index(len(t.Types()))
	if err != nil {
		return nil, err
	}
	branch := t.Types()[i]
	if branch.Kind() == "null" {
		return nil, nil
	}
	field, others := 0, 0 // the branch's index among the non-null branches, and how many of those there are
	for j, other := range t.Types() {
		if other.Kind() != "null" {
			others++
			if j < i {
				field++
			}
		}
	}
	if others == 1 && len(t.Types()) == 2 {
		return c.read(r, branch, s)
	}
	if err := r.spent.add(fieldCost * others); err != nil {
		return nil, err
	}
	result := connect.NewStruct(s)
	result.Values[field], err = c.read(r, branch, s.Fields[field].Schema)
	return result, err
}

// readItems reads an array or a map.
func (c *avroCoder) readItems(r *avroReader, t *schema.AvroType, s *connect.Schema) (any, error) {
	items := t.Types()[0]
	if s.Type == connect.TypeArray {
		list := []any{}
		err := r.blocks(func() error {
			item, err := c.read(r, items, s.Items)
			list = append(list, item)
			return err
		})
		return list, err
	}
	entries := map[any]any{}
	err := r.blocks(func() (err error) {
		key, values := any(nil), items
		if t.Kind() == "map" {
			var name []byte
			name, err = r.Bytes()
			if key = string(name); err == nil {
				err = CheckUTF8(key.(string))
			}
		} else {
			values = items.Fields()[1].Type()
			key, err = c.read(r, items.Fields()[0].Type(), s.Keys)
		}
		if err == nil && (key == nil || !reflect.TypeOf(key).Comparable()) {
			err = fmt.Errorf("a key of type %T is not supported", key)
		}
		if err == nil {
			entries[key], err = c.read(r, values, s.Items)
		}
		return err
	})
	if err != nil || s.Keys.Type != connect.TypeString {
		return entries, err
	}
	object := make(map[string]any, len(entries))
	for key, value := range entries {
		object[key.(string)] = value
	}
	return object, nil
}
