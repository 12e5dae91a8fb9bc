package convert

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/gregorhq/gregor/connect"
)

func (c *jsonConverter) Decode(data []byte) (*connect.Schema, any, error) {
	if data == nil {
		return nil, nil, nil
	}
	if err := CheckJSONText(data); err != nil {
		return nil, nil, err
	}
	c.spent = costOf(data)
	if !c.schemas || c.content != nil {
		if len(data) == 0 {
			return c.content, nil, nil
		}
		parsed, err := parseJSON(data)
		if err != nil {
			return nil, nil, err
		}
		value, err := c.valueOf(c.content, parsed)
		return c.content, value, err
	}
	if rest, same := bytes.CutPrefix(data, c.start); same && c.start != nil && bytes.HasSuffix(rest, []byte("}")) {
		if parsed, ok := parseQuickly(rest[:len(rest)-1]); ok {
			value, err := c.valueOf(c.last, parsed)
			return c.last, value, err
		}
	}
	var envelope map[string]json.RawMessage
	if err := json.Unmarshal(data, &envelope); err != nil && !json.Valid(data) {
		return nil, nil, fmt.Errorf("invalid JSON: %w", err)
	}
	text, hasSchema := envelope["schema"]
	payload, hasPayload := envelope["payload"]
	if !hasSchema || !hasPayload || len(envelope) != 2 {
		return nil, nil, errNoEnvelope
	}
	schema, err := c.schemaOf(text)
	if err != nil {
		return nil, nil, fmt.Errorf("invalid schema: %w", err)
	}
	c.start, c.last = fmt.Appendf(c.start[:0], `{"schema":%s,"payload":`, []byte(text)), schema
	parsed, err := parseJSON(payload)
	if err != nil {
		return nil, nil, err
	}
	value, err := c.valueOf(schema, parsed)
	return schema, value, err
}

// schemaOf parses a schema. It returns the same pointer for the same text, so that transformations can cache what they
// derive from the schema.
func (c *jsonConverter) schemaOf(text []byte) (*connect.Schema, error) {
	schema, ok := c.decoded[string(text)]
	if ok {
		return schema, nil
	}
	schema, err := ParseSchema(text)
	if err != nil {
		return nil, err
	}
	if len(c.decoded) >= maxSchemas || c.kept.add(10*len(text)) != nil {
		clear(c.decoded)
		c.kept = 0
	}
	c.decoded[string(text)] = schema
	return schema, nil
}

// valueOf converts a result of parseJSON to the type that schema describes. schema may be nil.
func (c *jsonConverter) valueOf(schema *connect.Schema, value any) (any, error) {
	if schema == nil || c.exact && IsUntyped(schema) {
		return c.plainValue(value), nil
	}
	if err := c.spent.add(fieldCost); err != nil {
		return nil, err
	}
	if value == nil {
		needsDefault := (c.exact || c.fillsGaps) && !schema.Optional
		if (c.defaultOfNull || needsDefault) && schema.Default != nil {
			return schema.Default, nil
		}
		if !schema.Optional {
			return nil, errNull
		}
		return nil, nil
	}
	if c.spelled && schema.Name != "" {
		if result, ok, err := spelledValue(schema, value); ok {
			return result, err
		}
	}
	if c.exact && schema.Name == anyValueName {
		return anyValueText(value)
	}
	switch schema.Type {
	case connect.TypeArray:
		items, ok := value.([]any)
		if !ok {
			return nil, jsonMismatch(schema, value)
		}
		result := make([]any, len(items))
		for i, item := range items {
			var err error
			if result[i], err = c.valueOf(schema.Items, item); err != nil {
				return nil, fmt.Errorf("[%d]: %w", i, err)
			}
		}
		return result, nil
	case connect.TypeMap:
		return c.mapOf(schema, value)
	case connect.TypeStruct:
		if c.described && schema.Name == jsonUnion {
			return c.branchOf(schema, value)
		}
		object, ok := value.(map[string]any)
		if !ok {
			return nil, jsonMismatch(schema, value)
		}
		return c.structOf(schema, object)
	case connect.TypeInt64:
		if n, ok := value.(json.Number); ok && c.exact && c.checking && isWhole(n) { // see decodePartly
			return n, nil
		}
	case connect.TypeFloat64:
		// In a JSON Schema, a number can have any number of digits.
		if n, ok := value.(json.Number); ok && c.described && !c.checking {
			_, fits := floatOf(n)
			if !fits && c.exact {
				return ExactNumber(n), nil
			}
			if !fits {
				return nil, fmt.Errorf("the number %.100s does not fit into a double", n)
			}
		}
	}
	return scalarOf(schema, value)
}

// structOf converts an object. It returns an error if the struct has no field for a property whose value is not null.
func (c *jsonConverter) structOf(schema *connect.Schema, object map[string]any) (_ any, err error) {
	s, used := connect.NewStruct(schema), 0
	for i, f := range schema.Fields {
		value, present := object[f.Name]
		if present {
			used++
		} else if f.Schema != nil && f.Schema.Default != nil && (c.described || c.fillsGaps) {
			s.Values[i] = f.Schema.Default
			continue
		}
		if s.Values[i], err = c.valueOf(f.Schema, value); err != nil {
			return nil, fmt.Errorf("%s: %w", f.Name, err)
		}
	}
	if used < len(object) && !c.checking {
		for _, name := range slices.Sorted(maps.Keys(object)) {
			if object[name] != nil && schema.Field(name) < 0 {
				return nil, fmt.Errorf("%s: %w", name, errNoField)
			}
		}
	}
	return s, nil
}

// branchOf returns the struct for a union value. It stores the value in the first field that can hold all of it.
func (c *jsonConverter) branchOf(schema *connect.Schema, value any) (any, error) {
	for i, f := range schema.Fields {
		if v, err := c.valueOf(f.Schema, value); err == nil && v != nil {
			s := connect.NewStruct(schema)
			s.Values[i] = v
			return s, nil
		}
	}
	return nil, jsonMismatch(schema, value)
}

func (c *jsonConverter) mapOf(schema *connect.Schema, value any) (any, error) {
	if schema.Keys == nil || schema.Keys.Type == connect.TypeString {
		object, ok := value.(map[string]any)
		if !ok {
			return nil, jsonMismatch(schema, value)
		}
		result := make(map[string]any, len(object))
		for key, v := range object {
			converted, err := c.valueOf(schema.Items, v)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", key, err)
			}
			result[key] = converted
		}
		return result, nil
	}
	pairs, ok := value.([]any)
	if !ok {
		return nil, jsonMismatch(schema, value)
	}
	result := make(map[any]any, len(pairs))
	for i, p := range pairs {
		pair, ok := p.([]any)
		if entry, isEntry := p.(map[string]any); isEntry && c.described {
			pair, ok = []any{entry["key"], entry["value"]}, true
		}
		if !ok || len(pair) != 2 {
			return nil, fmt.Errorf("[%d]: expected a key and a value", i)
		}
		key, err := c.valueOf(schema.Keys, pair[0])
		if err != nil {
			return nil, fmt.Errorf("key [%d]: %w", i, err)
		}
		if key != nil && !reflect.TypeOf(key).Comparable() {
			return nil, fmt.Errorf("key [%d]: keys of type %s are not supported", i, typeNames[schema.Keys.Type])
		}
		if result[key], err = c.valueOf(schema.Items, pair[1]); err != nil {
			return nil, fmt.Errorf("[%d]: %w", i, err)
		}
	}
	return result, nil
}

func jsonMismatch(schema *connect.Schema, value any) error {
	name := map[reflect.Kind]string{reflect.Map: "an object", reflect.Slice: "an array", reflect.Bool: "a boolean"}[reflect.TypeOf(value).Kind()]
	if n, ok := value.(json.Number); ok {
		name = "the number " + string(n)
	} else if name == "" {
		name = "a string"
	}
	return fmt.Errorf("%s does not match the schema type %s", name, typeNames[schema.Type])
}
