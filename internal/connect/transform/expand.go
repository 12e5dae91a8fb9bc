package transform

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// expander turns JSON objects into structs, for table.expand.json.payload.
type expander struct {
	keepNulls bool // a field that is null becomes optional bytes, instead of being left out
	// schemas are the schemas of earlier objects, by shape.signature. Converters work faster with a schema that they
	// have seen before.
	schemas map[string]*connect.Schema
}

func newExpander(keepNulls bool) *expander { return &expander{keepNulls, map[string]*connect.Schema{}} }

// shape is the type of the JSON values at one place in a document. The elements of an array share a place.
type shape struct {
	kind   connect.Type // 0 as long as all values are null
	null   bool
	names  []string // of an object's fields, in the order of their first appearance
	fields map[string]*shape
	items  *shape
}

// maxDepth limits the nesting of a document that is expanded.
const maxDepth = 100

var errNoShape = errors.New("no schema can hold the document")

// expand returns the struct for a JSON object. It returns nil for any other text, and if no struct can hold the exact
// values.
func (e *expander) expand(name, text string) *connect.Struct {
	if !json.Valid([]byte(text)) {
		return nil
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	root := &shape{}
	value, err := root.read(d, 0)
	if err != nil || root.kind != connect.TypeStruct {
		return nil
	}
	signature := string(root.signature(nil))
	schema := e.schemas[signature]
	if schema == nil {
		schema = e.schema(root, name)
		remember(e.schemas, signature, schema)
	}
	return fill(schema, value).(*connect.Struct)
}

// read reads a value, and makes s describe it too.
func (s *shape) read(d *json.Decoder, depth int) (value any, err error) {
	if value, err = d.Token(); err != nil {
		return nil, err
	}
	kind := connect.TypeString
	switch v := value.(type) {
	case nil:
		s.null = true
		return nil, nil
	case bool:
		kind = connect.TypeBoolean
	case json.Number:
		kind, value, err = number(string(v))
	case json.Delim:
		if depth == maxDepth {
			return nil, errNoShape
		} else if v == '{' {
			kind = connect.TypeStruct
			value, err = s.readObject(d, depth+1)
		} else {
			kind = connect.TypeArray
			value, err = s.readArray(d, depth+1)
		}
	}
	if err != nil || s.kind != 0 && s.kind != kind {
		return nil, errNoShape
	}
	s.kind = kind
	return value, nil
}

func (s *shape) readObject(d *json.Decoder, depth int) (any, error) {
	object := map[string]any{}
	if s.fields == nil {
		s.fields = map[string]*shape{}
	}
	for d.More() {
		key, _ := d.Token() // the document is valid
		name := key.(string)
		if s.fields[name] == nil {
			s.names, s.fields[name] = append(s.names, name), &shape{}
		}
		value, err := s.fields[name].read(d, depth)
		if err == nil {
			err = putOnce(object, name, value)
		}
		if err != nil {
			return nil, err
		}
	}
	_, err := d.Token()
	return object, err
}

func (s *shape) readArray(d *json.Decoder, depth int) (any, error) {
	list := []any{}
	if s.items == nil {
		s.items = &shape{}
	}
	for d.More() {
		value, err := s.items.read(d, depth)
		if err != nil {
			return nil, err
		}
		list = append(list, value)
	}
	_, err := d.Token()
	return list, err
}

// number returns the smallest type that holds a JSON number without changing its digits.
func number(text string) (connect.Type, any, error) {
	if !strings.ContainsAny(text, ".eE") {
		n, err := strconv.ParseInt(text, 10, 64)
		if n == int64(int32(n)) {
			return connect.TypeInt32, int32(n), err
		}
		return connect.TypeInt64, n, err
	}
	digits := func(text string) string {
		mantissa, _, _ := strings.Cut(strings.ToLower(text), "e")
		return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil || digits(text) != digits(strconv.FormatFloat(f, 'e', -1, 64)) {
		return 0, nil, errNoShape
	}
	return connect.TypeFloat64, f, nil
}

// signature appends a text that is equal for equal shapes.
func (s *shape) signature(b []byte) []byte {
	b = strconv.AppendBool(append(b, byte(s.kind)), s.null)
	for _, name := range s.names {
		b = s.fields[name].signature(strconv.AppendQuote(b, name))
	}
	if s.items != nil {
		b = s.items.signature(b)
	}
	return append(b, ';')
}

// schema returns the schema for a shape. A struct is named after its path.
func (e *expander) schema(s *shape, path string) *connect.Schema {
	schema := &connect.Schema{Type: s.kind, Optional: true}
	switch s.kind {
	case 0:
		schema.Type = connect.TypeBytes
	case connect.TypeArray:
		schema.Items = e.schema(s.items, path)
		schema.Items.Optional = s.items.kind != connect.TypeStruct || s.items.null
	case connect.TypeStruct:
		schema.Name = path
		for _, name := range s.names {
			if field := s.fields[name]; field.kind != 0 || e.keepNulls {
				schema.Fields = append(schema.Fields, connect.Field{Name: name, Schema: e.schema(field, path+"."+name)})
			}
		}
	}
	return schema
}

// fill replaces the maps in a value with structs.
func fill(schema *connect.Schema, value any) any {
	switch v := value.(type) {
	case map[string]any:
		s := connect.NewStruct(schema)
		for i, f := range schema.Fields {
			s.Values[i] = fill(f.Schema, v[f.Name])
		}
		return s
	case []any:
		for i := range v {
			v[i] = fill(schema.Items, v[i])
		}
	}
	return value
}
