package rows

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

var errNoSchema = errors.New("the record has no schema, which this format needs; use a converter with schemas, for example JsonConverter with value.converter.schemas.enable=true")

// ArchiveSchema holds a file's schema and maps its fields to those of records with other schemas.
type ArchiveSchema struct {
	schema *connect.Schema
	mixed  bool                         // whether records may have other schemas
	known  map[*connect.Schema]bool     // caches whether the file accepts a schema
	places map[[2]*connect.Schema][]int // caches each file field's index in a record's struct, or -1 if missing
}

// NewArchiveSchema returns an error if the schema is not a struct schema.
func NewArchiveSchema(schema *connect.Schema, mixed bool) (*ArchiveSchema, error) {
	if schema == nil {
		return nil, errNoSchema
	}
	if schema.Type != connect.TypeStruct {
		return nil, errors.New("the record has no fields, which this format needs; use the HoistField transformation to wrap the value in a field")
	}
	return &ArchiveSchema{schema, mixed, map[*connect.Schema]bool{schema: true}, map[[2]*connect.Schema][]int{}}, nil
}

// Accepts reports whether the file can contain a value with this schema.
func (c *ArchiveSchema) Accepts(schema *connect.Schema) bool {
	fits, ok := c.known[schema]
	if !ok {
		fits = FitsInto(c.schema, schema, c.mixed)
		c.known[schema] = fits
	}
	return fits
}

// values returns a struct's values in the field order of schema, which is the file's schema or one nested in it.
func (c *ArchiveSchema) values(schema *connect.Schema, value any) ([]any, error) {
	s, ok := value.(*connect.Struct)
	if !ok {
		return nil, fmt.Errorf("a value of type %T is not a struct", value)
	}
	if s.Schema == schema {
		return s.Values, nil
	}
	pair := [2]*connect.Schema{schema, s.Schema}
	places, ok := c.places[pair]
	if !ok {
		for _, f := range schema.Fields {
			places = append(places, s.Schema.Field(f.Name))
		}
		c.places[pair] = places
	}
	values := make([]any, len(places))
	for i, place := range places {
		if place >= 0 {
			values[i] = s.Values[place]
		}
	}
	return values, nil
}

// orDefault returns the value, or the schema's default if the value is nil and the schema is not optional.
func orDefault(schema *connect.Schema, value any) (any, error) {
	if value == nil && !schema.Optional {
		if schema.Default == nil {
			return nil, errors.New("a required value is missing")
		}
		return schema.Default, nil
	}
	return value, nil
}

// widths ranks the numeric types in two groups: integers are below 10 and floating-point types are above 10. A type can
// hold the values of the smaller types in its group.
var widths = map[connect.Type]int{
	connect.TypeInt8: 1, connect.TypeInt16: 2, connect.TypeInt32: 3, connect.TypeInt64: 4, connect.TypeFloat32: 11, connect.TypeFloat64: 12,
}

// FitsInto reports whether a file with the schema "to" can also contain values with the schema "from". If mixed is
// false, the schemas have to be the same. Otherwise, they may differ if the file can hold each value without losing
// data.
func FitsInto(to, from *connect.Schema, mixed bool) bool {
	if to == from || to == nil || from == nil {
		return to == from
	}
	if to.Name != from.Name || !parametersFit(to, from, mixed) {
		return false
	}
	if to.Type != from.Type || to.Optional != from.Optional {
		wider := widths[to.Type]/10 == widths[from.Type]/10 && widths[to.Type] > widths[from.Type] && widths[from.Type] > 0
		if !mixed || to.Type != from.Type && !wider || from.Optional && !to.Optional {
			return false
		}
	}
	if !FitsInto(to.Keys, from.Keys, mixed) || !FitsInto(to.Items, from.Items, mixed) {
		return false
	}
	if !mixed && len(to.Fields) != len(from.Fields) {
		return false
	}
	for i, f := range from.Fields {
		place := to.Field(f.Name)
		if place < 0 || !mixed && place != i || !FitsInto(to.Fields[place].Schema, f.Schema, mixed) {
			return false
		}
	}
	for _, f := range to.Fields {
		if from.Field(f.Name) < 0 && !f.Schema.Optional && f.Schema.Default == nil {
			return false
		}
	}
	return true
}

// parametersFit is the part of FitsInto that compares the parameters that limit a type's values: the scale and
// precision of decimals, and the symbols of enums.
func parametersFit(to, from *connect.Schema, mixed bool) bool {
	if to.Name == connect.DecimalName {
		has, _ := strconv.Atoi(to.Parameters[precisionParameter]) // 0 if it is not known
		needs, _ := strconv.Atoi(from.Parameters[precisionParameter])
		wide := has == needs || mixed && needs > 0 && has > needs
		return wide && to.Parameters[connect.ScaleParameter] == from.Parameters[connect.ScaleParameter]
	}
	for name := range from.Parameters {
		if _, ok := to.Parameters[name]; !ok && strings.HasPrefix(name, "io.confluent.connect.avro.Enum") {
			return false
		}
	}
	return true
}
