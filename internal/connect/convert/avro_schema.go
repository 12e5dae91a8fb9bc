package convert

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

func (a avro) open(s *schema.Schema, kept *cost) (coder, error) {
	c := &avroCoder{avro: a, root: s.Avro(), meanings: map[*schema.AvroType]avroMeaning{}}
	var err error
	c.connect, err = c.schemaOf(c.root, nil)
	*kept += c.spent
	return c, err
}

// avroCoder implements coder.
type avroCoder struct {
	avro
	root    *schema.AvroType
	connect *connect.Schema
	spent   cost // the estimated memory use of the schema

	meanings map[*schema.AvroType]avroMeaning // of all types except unions and null
	defaults jsonConverter                    // converts defaults, and adds up their estimated memory use
}

// avroMeaning says how readers interpret the values of a type.
type avroMeaning struct {
	schema           *connect.Schema
	unit             schema.TimeUnit
	decimal          bool
	scale, precision int
}

func (c *avroCoder) record() string          { return c.root.Name() }
func (c *avroCoder) schema() *connect.Schema { return c.connect }

// property reads a property of a type or field, and reports whether it exists.
func (c *avroCoder) property(of interface{ Property(string, any) int }, name string, into any) bool {
	size := of.Property(name, into)
	c.spent += cost(10 * size) // the value may need ten times as much memory as its text
	return size > 0
}

// schemaOf returns the schema for the values of a type. The enclosing types are in outer.
func (c *avroCoder) schemaOf(t *schema.AvroType, outer []*schema.AvroType) (s *connect.Schema, err error) {
	if slices.Contains(outer, t) {
		if c.exact {
			return recursiveSchema(), c.spent.add(partCost)
		}
		return nil, fmt.Errorf("the type %s contains itself, which connectors do not support", t.Name())
	}
	if len(outer) > maxNesting {
		return nil, errNesting
	}
	if err := c.spent.add(partCost * (1 + len(t.Symbols()))); err != nil {
		return nil, err
	}
	outer = append(outer[:len(outer):len(outer)], t)
	s = &connect.Schema{Parameters: map[string]string{}}
	logical := t.Logical()
	switch t.Kind() {
	case "null":
		return nil, errors.New("a type whose values are all null is not supported")
	case "boolean":
		s.Type = connect.TypeBoolean
	case "int":
		s.Type = connect.TypeInt32
		small := ""
		c.property(t, "connect.type", &small)
		switch {
		case logical.Name == "date":
			s = connect.DateSchema()
		case logical.Name == "time-millis":
			s = connect.TimeSchema()
		case small == "int8":
			s.Type = connect.TypeInt8
		case small == "int16":
			s.Type = connect.TypeInt16
		}
	case "long":
		s.Type = connect.TypeInt64
		if logical.Name == "timestamp-millis" {
			s = connect.TimestampSchema()
		} else if c.exact {
			s = exactLong(logical.Name)
		}
	case "float":
		s.Type = connect.TypeFloat32
	case "double":
		s.Type = connect.TypeFloat64
	case "string":
		s.Type = connect.TypeString
	case "enum":
		s.Type, s.Name = connect.TypeString, t.Name()
		s.Parameters[avroEnum] = t.Name()
		for _, symbol := range t.Symbols() {
			s.Parameters[avroEnum+"."+symbol] = symbol
		}
	case "bytes", "fixed":
		s.Type = connect.TypeBytes
		if logical.Name == "decimal" {
			if s = connect.DecimalSchema(logical.Scale); logical.Precision != 0 && logical.Precision != defaultPrecision {
				s.Parameters[precisionParameter] = strconv.Itoa(logical.Precision)
			}
		}
	case "array":
		items := t.Types()[0]
		if isAvroEntry(items) {
			s.Type = connect.TypeMap
			if s.Keys, err = c.schemaOf(items.Fields()[0].Type(), outer); err == nil {
				s.Items, err = c.schemaOf(items.Fields()[1].Type(), outer)
			}
		} else {
			s.Type = connect.TypeArray
			s.Items, err = c.schemaOf(items, outer)
		}
	case "map":
		s.Type, s.Keys = connect.TypeMap, &connect.Schema{Type: connect.TypeString}
		s.Items, err = c.schemaOf(t.Types()[0], outer)
	case "record":
		s.Type = connect.TypeStruct
		if s.Name = t.Name(); s.Name == avroSpace+"."+avroStruct {
			s.Name = ""
		}
		err = c.fieldsOf(t, s, outer)
	case "union":
		return c.unionOf(t, outer)
	}
	if err != nil {
		return nil, err
	}
	scale := s.Parameters[connect.ScaleParameter]
	c.readAnnotations(t, s)
	if s.Type == connect.TypeStruct && len(outer) > 1 { // all uses of a named record share its properties; see fieldsOf
		s.Default = nil
	}
	m := avroMeaning{schema: s, unit: cmp.Or(logical.Unit, timeUnits[s.Name])}
	if logical.Name == "decimal" && s.Type == connect.TypeBytes { // Avro's own properties take precedence
		s.Name, s.Parameters[connect.ScaleParameter] = connect.DecimalName, scale
	}
	if m.decimal = s.Name == connect.DecimalName; m.decimal {
		m.scale, _ = scaleOf(s) // without a valid scale, reading fails
		m.precision = precisionOf(s)
		c.property(t, "precision", &m.precision)
	}
	c.meanings[t] = m
	if len(s.Parameters) == 0 {
		s.Parameters = nil
	}
	return s, nil
}

func isAvroEntry(t *schema.AvroType) bool {
	internal := ""
	t.Property("connect.internal.type", &internal)
	return t.Kind() == "record" && (t.Name() == avroSpace+"."+avroEntry || internal == avroEntry) && len(t.Fields()) == 2
}

func (c *avroCoder) fieldsOf(t *schema.AvroType, s *connect.Schema, outer []*schema.AvroType) error {
	doc := ""
	if c.metadata && c.property(t, "doc", &doc) {
		s.Parameters[avroSpace+".record.doc"] = doc
	}
	s.Fields = []connect.Field{}
	for _, f := range t.Fields() {
		inner, err := c.schemaOf(f.Type(), outer)
		if err != nil {
			return fmt.Errorf("%s: %w", f.Name(), err)
		}
		if c.metadata && c.property(f, "doc", &doc) {
			s.Parameters[avroSpace+".field.doc."+f.Name()] = doc
		}
		var value json.RawMessage
		if inner.Type == connect.TypeStruct && inner.Name != avroUnion && c.metadata && c.property(f, "default", &value) {
			inner.Default = c.defaultOf(inner, value) // each field has a default of its own
		}
		if f.Type().Kind() != "union" && c.property(f, "default", &value) {
			annotated := inner.Default != nil
			if inner.Default = c.defaultOf(inner, value); !annotated && inner.Default != nil {
				if inner.Parameters == nil {
					inner.Parameters = map[string]string{}
				}
				inner.Parameters[avroDefault] = "true"
			}
		}
		s.Fields = append(s.Fields, connect.Field{Name: f.Name(), Schema: inner})
	}
	return nil
}

// unionOf returns an optional schema for a union of null and another type. Any other union becomes a struct with an optional
// field for each type.
func (c *avroCoder) unionOf(t *schema.AvroType, outer []*schema.AvroType) (*connect.Schema, error) {
	s := &connect.Schema{Type: connect.TypeStruct, Name: avroUnion, Fields: []connect.Field{}}
	for _, branch := range t.Types() {
		if branch.Kind() == "null" {
			s.Optional = true
			continue
		}
		inner, err := c.schemaOf(branch, outer)
		if err != nil {
			return nil, err
		}
		inner.Optional = true
		s.Fields = append(s.Fields, connect.Field{Name: c.branchName(branch), Schema: inner})
	}
	if s.Optional && len(s.Fields) == 1 {
		return s.Fields[0].Schema, nil
	}
	return s, nil
}

// branchName returns the name of the field for a union branch.
func (c *avroCoder) branchName(t *schema.AvroType) string {
	_, short := splitName(t.Name())
	switch {
	case t.Kind() != "record" && t.Kind() != "enum":
		return t.Kind()
	case c.enhanced:
		return t.Name()
	}
	return short
}

func (c *avroCoder) readAnnotations(t *schema.AvroType, s *connect.Schema) {
	c.property(t, "connect.version", &s.Version)
	c.property(t, "connect.name", &s.Name)
	if !c.metadata {
		return
	}
	c.property(t, "connect.doc", &s.Doc)
	parameters := map[string]string{}
	if c.property(t, "connect.parameters", &parameters) {
		if s.Parameters == nil {
			s.Parameters = map[string]string{}
		}
		maps.Copy(s.Parameters, parameters)
	}
	var value json.RawMessage
	if c.property(t, "connect.default", &value) {
		s.Default = c.defaultOf(s, value)
	}
}

// defaultOf converts a default value from an Avro schema. It returns nil for defaults that it does not understand.
func (c *avroCoder) defaultOf(s *connect.Schema, text json.RawMessage) any {
	parsed, err := parseJSON(text)
	if err != nil {
		return nil
	}
	result, err := c.defaults.valueOf(s, withBase64(s, parsed))
	if err != nil {
		return nil
	}
	return result
}

// withBase64 rewrites the bytes in a parsed default, in place. Avro uses one character per byte, and JsonConverter uses
// base64.
func withBase64(s *connect.Schema, value any) any {
	if s == nil {
		return value
	}
	switch v := value.(type) {
	case string:
		if s.Type == connect.TypeBytes {
			var b []byte
			for _, r := range v {
				b = append(b, byte(r))
			}
			return base64.StdEncoding.EncodeToString(b)
		}
	case []any:
		for i := range v {
			v[i] = withBase64(s.Items, v[i])
		}
	case map[string]any:
		for name := range v {
			inner := s.Items
			if i := s.Field(name); i >= 0 {
				inner = s.Fields[i].Schema
			}
			v[name] = withBase64(inner, v[name])
		}
	}
	return value
}
