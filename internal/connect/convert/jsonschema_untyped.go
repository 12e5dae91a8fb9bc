package convert

// A JSON Schema allows more than a struct holds: properties that it does not list, and integers of any size. With ExactOption,
// such a record gets a schema of its own, in which the top-level fields concerned are Untyped.

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/connect"
)

// untypedName is the schema of a field whose value is like that of JSON without a schema.
const untypedName = "gregor.Untyped"

// maxVariants limits the schemas with untyped fields that a coder caches.
const maxVariants = 32

// IsUntyped reports whether a field's value is plain JSON, for which the record's JSON Schema has no type.
func IsUntyped(s *connect.Schema) bool { return s != nil && s.Name == untypedName }

// UntypedSchema is the schema of the results of Untype.
var UntypedSchema = &connect.Schema{Name: untypedName, Optional: true}

// Untype returns what a value becomes on its way through plain JSON, for a reader with ExactOption.
func Untype(s *connect.Schema, value any) (any, error) {
	c := jsonConverter{exact: true}
	if value == nil {
		return nil, nil
	}
	text, err := c.appendValue(nil, s, value)
	if err != nil {
		return nil, err
	}
	parsed, err := parseJSON(text)
	return c.plainValue(parsed), err
}

func hasUntyped(s *connect.Schema) bool {
	return slices.ContainsFunc(s.Fields, func(f connect.Field) bool { return IsUntyped(f.Schema) })
}

func isWhole(n json.Number) bool {
	d, err := connect.ParseDecimal(string(n))
	if err != nil {
		return false
	}
	_, ok := Rescale(d, min(d.Scale, 0))
	return ok
}

// decodePartly converts an object that the coder's struct cannot hold. size is the cost of its text.
func (c *jsonSchemaCoder) decodePartly(object map[string]any, size cost) (any, error) {
	c.values.spent, c.values.checking = size, true
	_, err := c.values.valueOf(c.connect, object)
	c.values.spent, c.values.checking = size, false
	if err != nil {
		return nil, err
	}
	var untyped []string
	for _, name := range slices.Sorted(maps.Keys(object)) {
		if object[name] != nil && !c.holds(name, object[name]) {
			untyped = append(untyped, name)
		}
	}
	c.values.spent = size
	return c.values.valueOf(c.variant(untyped), object)
}

func (c *jsonSchemaCoder) holds(name string, value any) bool {
	i := c.connect.Field(name)
	if i < 0 {
		return false
	}
	_, err := c.values.valueOf(c.connect.Fields[i].Schema, value)
	return err == nil
}

// variant returns the coder's schema with some untyped fields.
func (c *jsonSchemaCoder) variant(names []string) *connect.Schema {
	key := fmt.Sprintf("%q", names)
	if s := c.variants[key]; s != nil {
		return s
	}
	s, untyped := *c.connect, UntypedSchema
	s.Fields = slices.Clone(s.Fields)
	for _, name := range names {
		if i := c.connect.Field(name); i >= 0 {
			s.Fields[i].Schema = untyped
		} else {
			s.Fields = append(s.Fields, connect.Field{Name: name, Schema: untyped})
		}
	}
	if c.variants == nil || len(c.variants) >= maxVariants {
		c.variants = map[string]*connect.Schema{}
	}
	c.variants[key] = &s
	return &s
}
