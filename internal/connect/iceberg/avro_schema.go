package iceberg

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
)

// maxShape limits the size of a schema. Named types could make it grow exponentially.
const maxShape = 64 << 10

// avroType is a type in the schema of a manifest or a manifest list. Engines name and order fields differently, so only their
// ids count.
type avroType struct {
	kind      string // Avro's name, or "union"
	size      int    // of a fixed
	isDecimal bool
	parts     []*avroType // a record's fields, a union's branches, or the item of an array
	ids       []int       // of a record's fields; -1 for a field without one
	shape     string      // equal for types that encode their values alike
}

// knownSchemas saves most of the time that it takes to read or write a small manifest.
var knownSchemas = struct {
	sync.Mutex
	byText map[string]*avroType
}{byText: map[string]*avroType{}}

const maxKnownSchemas = 16

func avroSchemaOf(text string) (*avroType, error) {
	knownSchemas.Lock()
	defer knownSchemas.Unlock()
	if t := knownSchemas.byText[text]; t != nil {
		return t, nil
	}
	t, err := parseAvroSchema([]byte(text))
	if err != nil || len(text) > maxShape {
		return t, err
	}
	if len(knownSchemas.byText) == maxKnownSchemas {
		clear(knownSchemas.byText)
	}
	knownSchemas.byText[text] = t
	return t, nil
}

func parseAvroSchema(text []byte) (*avroType, error) {
	var tree any
	if err := json.Unmarshal(text, &tree); err != nil {
		return nil, err
	}
	t, err := avroNames{}.parse(tree)
	if err == nil && t.kind != "record" {
		err = errors.New("its schema is not that of a record")
	}
	return t, err
}

// avroNames holds the named types that are complete, so no type can contain itself.
type avroNames map[string]*avroType

func withoutNamespace(name string) string { return name[strings.LastIndexByte(name, '.')+1:] }

func (names avroNames) parse(tree any) (*avroType, error) {
	switch node := tree.(type) {
	case string:
		return names.parseObject(object{"type": node})
	case []any:
		return names.complete(&avroType{kind: "union"}, node)
	case object:
		t, err := names.parseObject(node)
		if name, ok := node["name"].(string); ok {
			names[withoutNamespace(name)] = t
		}
		return t, err
	}
	return nil, fmt.Errorf("invalid Avro type %v", tree)
}

func (names avroNames) parseObject(node object) (*avroType, error) {
	kind, ok := node["type"].(string)
	if !ok {
		return names.parse(node["type"])
	}
	t := &avroType{kind: kind, isDecimal: node["logicalType"] == "decimal"}
	var parts []any
	switch kind {
	case "null", "boolean", "int", "long", "float", "double", "string", "bytes", "enum":
	case "fixed":
		size, _ := node["size"].(float64)
		t.size = int(size)
	case "array":
		parts = []any{node["items"]}
	case "map": // it is encoded like an array of pairs
		t.kind = "array"
		parts = []any{object{"type": "record", "fields": []any{object{"type": "string"}, object{"type": node["values"]}}}}
	case "record":
		fields, _ := node["fields"].([]any)
		for _, item := range fields {
			field, _ := item.(object)
			id, ok := field["field-id"].(float64)
			if !ok {
				id = -1
			}
			t.ids = append(t.ids, int(id))
			parts = append(parts, field["type"])
		}
	default:
		if named := names[withoutNamespace(kind)]; named != nil {
			return named, nil
		}
		return nil, fmt.Errorf("unknown Avro type %q", kind)
	}
	return names.complete(t, parts)
}

func (names avroNames) complete(t *avroType, parts []any) (*avroType, error) {
	shape := fmt.Append(nil, t.kind, t.size, t.ids, "(")
	for _, tree := range parts {
		part, err := names.parse(tree)
		if err != nil {
			return nil, err
		}
		t.parts = append(t.parts, part)
		if shape = append(shape, part.shape...); len(shape) > maxShape {
			return nil, errors.New("its schema is too large")
		}
	}
	t.shape = string(shape) + ")"
	return t, nil
}
