package convert

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// The names that Confluent's JsonSchemaConverter uses.
const (
	jsonUnion = "io.confluent.connect.json.OneOf"
	jsonEnum  = "io.confluent.connect.json.Enum"
)

// jsonSchemas implements the format interface. Values have the same form as in JsonConverter, with two exceptions. For
// a union, the data contains only the value of the field that is set. A map whose keys are not strings is an array of
// objects with the fields "key" and "value".
type jsonSchemas struct {
	values *jsonConverter
	// Properties that the "required" keyword does not list are optional fields. Converters write no such keyword, so
	// by default this applies only to schemas from other programs, whose properties have no connect.index.
	optional, foreignOptional bool
	isLiteral                 bool // see LiteralDecoder
}

func newJSONSchemas(config map[string]string) (format, error) {
	values := map[string]string{"schemas.enable": "false"}
	for _, option := range []string{"decimal.format", replaceNullOption, ExactOption} {
		if value, ok := config[option]; ok {
			values[option] = value
		}
	}
	c, err := newJSON(values)
	if err != nil {
		return nil, err
	}
	f := jsonSchemas{values: c.(*jsonConverter)}
	f.values.described = true
	keepNull, err := boolOption(config, ignoreDefaultOption, !f.values.defaultOfNull)
	if err != nil {
		return nil, err
	}
	f.values.defaultOfNull = (f.values.defaultOfNull || f.values.fillsGaps) && !keepNull
	if f.optional, err = boolOption(config, "use.optional.for.nonrequired", false); err != nil {
		return nil, err
	}
	f.foreignOptional, err = boolOption(config, "use.optional.for.nonrequired", true)
	return f, err
}

func (jsonSchemas) name() schema.Format { return schema.JSON }

func (f jsonSchemas) text(s *connect.Schema) (string, error) {
	described, err := f.describe(s, -1)
	if err != nil {
		return "", err
	}
	text, err := json.Marshal(described)
	return string(text), err
}

// jsonTypes maps simple types to JSON types.
var jsonTypes = map[connect.Type]string{
	connect.TypeInt8: "integer", connect.TypeInt16: "integer", connect.TypeInt32: "integer", connect.TypeInt64: "integer", connect.TypeFloat32: "number",
	connect.TypeFloat64: "number", connect.TypeBoolean: "boolean", connect.TypeString: "string", connect.TypeBytes: "string",
}

// connectTypes contains the values of the connect.type property for types that JSON does not have.
var connectTypes = map[connect.Type]string{
	connect.TypeInt8: "int8", connect.TypeInt16: "int16", connect.TypeInt32: "int32", connect.TypeInt64: "int64", connect.TypeFloat32: "float32",
	connect.TypeFloat64: "float64", connect.TypeBytes: "bytes", connect.TypeMap: "map",
}

// describe returns the JSON Schema for s. If s is the schema of a field, index is the field's position in its struct.
// Otherwise, index is -1.
func (f jsonSchemas) describe(s *connect.Schema, index int) (members, error) {
	if s == nil {
		return nil, errors.New("part of the value has no schema")
	}
	m, err := f.describeRequired(s)
	if err != nil {
		return nil, err
	}
	if s.Optional && s.Name != jsonUnion {
		m = members{"oneOf", []members{{"type", "null"}, m}}
	}
	if index >= 0 {
		m = append(m, "connect.index", index)
	}
	return m, nil
}

func (f jsonSchemas) describeRequired(s *connect.Schema) (m members, err error) {
	m = members{"type", jsonTypes[s.Type]}
	switch s.Type {
	case connect.TypeString:
		if _, ok := s.Parameters[jsonEnum]; ok {
			m = append(m, "enum", enumSymbols(s, jsonEnum+"."))
		}
	case connect.TypeBytes:
		if s.Name == connect.DecimalName {
			m[1] = "number"
		}
	case connect.TypeArray:
		items, failed := f.describe(s.Items, -1)
		m, err = members{"type", "array", "items", items}, failed
	case connect.TypeMap:
		m, err = f.describeMap(s)
	case connect.TypeStruct:
		if s.Name == jsonUnion {
			return f.describeUnion(s)
		}
		properties := members{}
		for i, field := range s.Fields {
			inner, err := f.describe(field.Schema, i)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", field.Name, err)
			}
			properties = append(properties, field.Name, inner)
		}
		m = members{"type", "object", "properties", properties}
	}
	if err != nil {
		return nil, err
	}
	if t := connectTypes[s.Type]; t != "" {
		m = append(m, "connect.type", t)
	}
	if s.Name != "" {
		m = append(m, "title", s.Name)
	}
	if s.Version != 0 {
		m = append(m, "connect.version", s.Version)
	}
	if s.Doc != "" {
		m = append(m, "description", s.Doc)
	}
	parameters := maps.Clone(s.Parameters)
	maps.DeleteFunc(parameters, func(key, _ string) bool { return strings.HasPrefix(key, "io.confluent.connect.json.") })
	if len(parameters) > 0 {
		m = append(m, "connect.parameters", parameters)
	}
	if s.Default != nil {
		value, err := f.values.appendValue(nil, s, s.Default)
		if err != nil {
			return nil, fmt.Errorf("invalid default: %w", err)
		}
		m = append(m, "default", json.RawMessage(value))
	}
	return m, nil
}

func (f jsonSchemas) describeMap(s *connect.Schema) (members, error) {
	values, err := f.describe(s.Items, -1)
	if err != nil {
		return nil, err
	}
	if s.Keys == nil || s.Keys.Type == connect.TypeString {
		return members{"type", "object", "additionalProperties", values}, nil
	}
	keys, err := f.describe(s.Keys, 0)
	return members{"type", "array", "items", members{"type", "object", "properties", members{"key", keys, "value", append(values, "connect.index", 1)}}}, err
}

func (f jsonSchemas) describeUnion(s *connect.Schema) (members, error) {
	var branches []members
	if s.Optional {
		branches = append(branches, members{"type", "null"})
	}
	for i, field := range s.Fields {
		branch, err := f.describeRequired(field.Schema)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", field.Name, err)
		}
		branches = append(branches, append(branch, "connect.index", i))
	}
	return members{"oneOf", branches}, nil
}

// jsonSchemaNode is a part of a JSON Schema.
type jsonSchemaNode struct {
	Type                 any                        `json:"type"`
	Format               any                        `json:"format"`
	Properties           map[string]*jsonSchemaNode `json:"properties"`
	AdditionalProperties *jsonSchemaPart            `json:"additionalProperties"`
	Required             []string                   `json:"required"`
	Items                *jsonSchemaPart            `json:"items"`
	Enum                 []any                      `json:"enum"`
	OneOf                []*jsonSchemaNode          `json:"oneOf"`
	AnyOf                []*jsonSchemaNode          `json:"anyOf"`
	AllOf                []*jsonSchemaNode          `json:"allOf"`
	Ref                  string                     `json:"$ref"`
	Definitions          map[string]*jsonSchemaNode `json:"definitions"`
	Defs                 map[string]*jsonSchemaNode `json:"$defs"`
	Title                string                     `json:"title"`
	Description          string                     `json:"description"`
	Default              json.RawMessage            `json:"default"`
	ConnectType          string                     `json:"connect.type"`
	Index                *int                       `json:"connect.index"`
	Version              int                        `json:"connect.version"`
	Parameters           map[string]string          `json:"connect.parameters"`
}

// jsonSchemaPart is a value that may or may not be a schema. For example, it can be the boolean true.
type jsonSchemaPart struct {
	text json.RawMessage
	node *jsonSchemaNode // parsed on first use
}

// UnmarshalJSON implements json.Unmarshaler.
func (p *jsonSchemaPart) UnmarshalJSON(text []byte) error {
	p.text = slices.Clone(text)
	return nil
}

// schema parses the part as a schema. It returns nil if the part is missing. If the part is some other kind of value,
// it returns an empty schema, which has no type.
func (p *jsonSchemaPart) schema() *jsonSchemaNode {
	if p != nil && p.node == nil {
		p.node = new(jsonSchemaNode)
		if json.Unmarshal(p.text, p.node) != nil {
			p.node = new(jsonSchemaNode)
		}
	}
	if p == nil {
		return nil
	}
	return p.node
}

// jsonSchemaCoder implements coder.
type jsonSchemaCoder struct {
	jsonSchemas
	root    *jsonSchemaNode
	connect *connect.Schema
	spent   cost // the cost of the schema
	foreign bool // the schema was not derived from the values that the coder writes

	variants    map[string]*connect.Schema // see variant
	hasAnyValue bool                       // see anyValue
}

func (f jsonSchemas) open(s *schema.Schema, kept *cost) (coder, error) {
	c := &jsonSchemaCoder{jsonSchemas: f, root: new(jsonSchemaNode)}
	err := json.Unmarshal([]byte(s.Canonical()), c.root)
	if err != nil && !(f.values.exact && isBooleanSchema(err)) {
		return nil, fmt.Errorf("the JSON Schema does not describe a value with a fixed structure: %w", err)
	}
	f.values.spent = 0 // reset the cost before the defaults are converted
	c.connect, err = c.schemaOf(c.root, 0)
	if err == nil && c.connect.Name == anyValueName { // such a record would have no columns
		err = errNoType
	}
	*kept += c.spent
	return c, err
}

func (c *jsonSchemaCoder) record() string          { return c.root.Title }
func (c *jsonSchemaCoder) schema() *connect.Schema { return c.connect }

func (c *jsonSchemaCoder) encode(b []byte, s *connect.Schema, value any) ([]byte, error) {
	result, err := c.values.appendValue(b, s, value)
	if err != nil || !c.foreign {
		return result, err
	}
	c.values.checking = true
	_, err = c.decode(result[len(b):])
	c.values.checking = false
	if err != nil {
		return nil, fmt.Errorf("the value does not fit the registered schema: %w", err)
	}
	return result, nil
}

// expect prepares the coder for values whose own schema s is not the registered one.
func (c *jsonSchemaCoder) expect(s *connect.Schema) error {
	c.foreign = true
	return sameMeaning(c.connect, s, c.values.numeric)
}

func (c *jsonSchemaCoder) decode(data []byte) (any, error) {
	if err := CheckJSONText(data); err != nil {
		return nil, err
	}
	parsed, err := parseJSON(data)
	if err != nil {
		return nil, err
	}
	c.values.spent = costOf(data)
	value, err := c.values.valueOf(c.connect, parsed)
	object, isObject := parsed.(map[string]any)
	isRecord := isObject && c.connect.Type == connect.TypeStruct && !IsUnion(c.connect)
	if err != nil && c.values.exact && isRecord {
		return c.decodePartly(object, costOf(data))
	}
	return value, err
}

// schemaOf returns the schema for the values that a JSON Schema describes.
func (c *jsonSchemaCoder) schemaOf(n *jsonSchemaNode, depth int) (s *connect.Schema, err error) {
	if n == nil {
		return c.anyValue()
	}
	if depth > maxNesting {
		return nil, errNesting
	}
	if err := c.spent.add(partCost); err != nil {
		return nil, err
	}
	depth++
	if n.Ref != "" {
		target, err := c.resolve(n.Ref)
		if err != nil {
			return nil, err
		}
		return c.schemaOf(target, depth)
	}
	if branches := slices.Concat(n.OneOf, n.AnyOf); len(branches) > 0 {
		return c.unionOf(branches, depth)
	}
	if len(n.AllOf) > 0 {
		merged, err := c.merge(n, depth)
		if err != nil {
			return nil, err
		}
		if merged != n {
			return c.schemaOf(merged, depth)
		}
	}
	kind, isText := n.Type.(string)
	if list, ok := n.Type.([]any); ok {
		return c.listOf(n, list, depth)
	} else if !isText && n.Enum != nil {
		kind = kindOf(n.Enum)
	}
	s = &connect.Schema{Name: n.Title, Version: n.Version, Doc: n.Description, Parameters: n.Parameters}
	for t, name := range connectTypes {
		if name == n.ConnectType {
			s.Type = t
		}
	}
	switch kind {
	case "boolean":
		s.Type = connect.TypeBoolean
	case "integer":
		if s.Type < connect.TypeInt8 || s.Type > connect.TypeInt64 {
			s.Type = connect.TypeInt64
		}
	case "number":
		if c.isLiteral && s.Type == 0 {
			s.Type, s.Name, s.Parameters = connect.TypeBytes, connect.DecimalName, nil
		} else if s.Type == 0 || s.Type > connect.TypeFloat64 && s.Type != connect.TypeBytes {
			s.Type = connect.TypeFloat64
		}
	case "string":
		if s.Type != connect.TypeBytes {
			s.Type = connect.TypeString
		}
		if format, isText := n.Format.(string); isText && c.isLiteral && s.Type == connect.TypeString {
			s.Name = cmp.Or(timeFormats[format], s.Name)
		}
		if n.Enum != nil {
			s.Parameters = map[string]string{jsonEnum: ""}
			maps.Copy(s.Parameters, n.Parameters)
			for _, value := range n.Enum {
				symbol := fmt.Sprint(value)
				if err := c.spent.add(partCost + 2*len(symbol)); err != nil {
					return nil, err
				}
				s.Parameters[jsonEnum+"."+symbol] = symbol
			}
		}
	case "array":
		err = c.itemsOf(n, s, depth)
	case "object":
		err = c.propertiesOf(n, s, depth)
	case "":
		return c.anyValue()
	default:
		return nil, fmt.Errorf("the schema has the unknown type %q", kind)
	}
	if err == nil && n.Default != nil {
		c.spent += cost(10 * len(n.Default))
		if parsed, err := parseJSON(n.Default); err == nil {
			s.Default, _ = c.values.valueOf(s, parsed) // a default of the wrong type is ignored
		}
	}
	return s, err
}

// kindOf returns the JSON type of an enum's values, for schemas that do not specify a type. It returns "string" if the
// types are mixed.
func kindOf(values []any) string {
	kinds := map[string]bool{}
	for _, v := range values {
		switch v := v.(type) {
		case bool:
			kinds["boolean"] = true
		case float64:
			kinds["number"] = true
			if v != math.Trunc(v) {
				kinds["fraction"] = true
			}
		default:
			return "string"
		}
	}
	switch {
	case len(kinds) == 1 && kinds["number"]:
		return "integer"
	case kinds["number"] && !kinds["boolean"]:
		return "number"
	case len(kinds) == 1:
		return "boolean"
	}
	return "string"
}

// resolve returns the part of the schema that a reference points to.
func (c *jsonSchemaCoder) resolve(ref string) (*jsonSchemaNode, error) {
	if ref == "#" {
		return c.root, nil
	}
	for prefix, all := range map[string]map[string]*jsonSchemaNode{"#/definitions/": c.root.Definitions, "#/$defs/": c.root.Defs} {
		if name, ok := strings.CutPrefix(ref, prefix); ok && all[name] != nil {
			return all[name], nil
		}
	}
	return nil, fmt.Errorf("the reference %q does not point to a definition in the same schema", ref)
}

// listOf returns the schema for values that have one of several types.
func (c *jsonSchemaCoder) listOf(n *jsonSchemaNode, kinds []any, depth int) (*connect.Schema, error) {
	var branches []*jsonSchemaNode
	for _, kind := range kinds {
		branch := *n
		branch.Type = kind
		branches = append(branches, &branch)
	}
	return c.unionOf(branches, depth)
}

// unionOf returns an optional schema for a union of null and one other type. Other unions become a struct with an
// optional field for each type.
func (c *jsonSchemaCoder) unionOf(branches []*jsonSchemaNode, depth int) (*connect.Schema, error) {
	s := &connect.Schema{Type: connect.TypeStruct, Name: jsonUnion, Fields: []connect.Field{}}
	for _, branch := range branches {
		if branch != nil && branch.Type == "null" {
			s.Optional = true
			continue
		}
		inner, err := c.schemaOf(branch, depth)
		if err != nil || inner.Name == anyValueName {
			return inner, err
		}
		optional := *inner
		optional.Optional = true
		s.Fields = append(s.Fields, connect.Field{Name: jsonUnion + ".field." + strconv.Itoa(len(s.Fields)), Schema: &optional})
	}
	if len(branches) == 2 && s.Optional && len(s.Fields) == 1 {
		return s.Fields[0].Schema, nil
	}
	return s, nil
}

func (c *jsonSchemaCoder) itemsOf(n *jsonSchemaNode, s *connect.Schema, depth int) error {
	items := n.Items.schema()
	if s.Type == connect.TypeMap && items != nil {
		var err error
		if s.Keys, err = c.schemaOf(items.Properties["key"], depth); err == nil {
			s.Items, err = c.schemaOf(items.Properties["value"], depth)
		}
		return err
	}
	s.Type = connect.TypeArray
	var err error
	s.Items, err = c.schemaOf(items, depth)
	return err
}

func (c *jsonSchemaCoder) propertiesOf(n *jsonSchemaNode, s *connect.Schema, depth int) (err error) {
	if s.Type == connect.TypeMap {
		s.Keys = &connect.Schema{Type: connect.TypeString}
		s.Items, err = c.schemaOf(n.AdditionalProperties.schema(), depth)
		return err
	}
	more := n.AdditionalProperties
	if len(n.Properties) == 0 && (more == nil && n.Properties == nil || more != nil && string(more.text) != "false") { // any name is allowed
		s.Type, s.Keys = connect.TypeMap, &connect.Schema{Type: connect.TypeString}
		if items := more.schema(); items != nil && (items.Type != nil || items.Ref != "" || len(items.Enum)+len(items.OneOf)+len(items.AnyOf)+len(items.AllOf) > 0) {
			s.Items, err = c.schemaOf(items, depth)
		}
		return err
	}
	s.Type, s.Fields = connect.TypeStruct, []connect.Field{}
	names := slices.SortedFunc(maps.Keys(n.Properties), func(a, b string) int {
		if x, y := n.Properties[a].position(), n.Properties[b].position(); x != y {
			return x - y
		}
		return strings.Compare(a, b)
	})
	for _, name := range names {
		inner, err := c.schemaOf(n.Properties[name], depth)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if (c.optional || c.foreignOptional && n.Properties[name].Index == nil) && !slices.Contains(n.Required, name) {
			optional := *inner
			optional.Optional = true
			inner = &optional
		}
		s.Fields = append(s.Fields, connect.Field{Name: name, Schema: inner})
	}
	return nil
}

// position returns a property's index in its struct. Properties without an index come last.
func (n *jsonSchemaNode) position() int {
	if n == nil || n.Index == nil {
		return 1 << 30
	}
	return *n.Index
}
