package convert

import (
	"maps"
	"slices"
)

// merge reduces n and the parts of its allOf to one JSON Schema, which describes only the structure of the values. If n
// or any part has properties, the result is a new schema that combines all of these properties. Otherwise, the result
// is a single part or n itself (see typedPart), because the other parts only constrain which values are valid and do
// not affect their structure.
func (c *jsonSchemaCoder) merge(n *jsonSchemaNode, depth int) (*jsonSchemaNode, error) {
	objects, err := c.objectsIn(n, depth)
	if err != nil {
		return nil, err
	}
	if len(objects) == 0 {
		return n.typedPart(), nil
	}
	merged := *n
	if len(objects) == 1 { // for example, n only adds a description to a reference
		merged = *objects[0]
	}
	if merged.Type == nil {
		merged.Type = "object"
	}
	merged.AllOf, merged.Properties = nil, map[string]*jsonSchemaNode{}
	required := map[string]bool{}
	for _, object := range objects {
		for _, name := range object.Required {
			required[name] = true
		}
		for name, property := range object.Properties {
			if first := merged.Properties[name]; first != nil {
				property = &jsonSchemaNode{AllOf: []*jsonSchemaNode{first, property}, Index: first.Index}
			}
			merged.Properties[name] = property
		}
	}
	merged.Required = slices.Collect(maps.Keys(required))
	return &merged, nil
}

// objectsIn searches n and, recursively, the parts of its allOf. It returns the schemas that have properties.
func (c *jsonSchemaCoder) objectsIn(n *jsonSchemaNode, depth int) (objects []*jsonSchemaNode, err error) {
	if n == nil {
		return nil, nil
	}
	if depth > maxNesting {
		return nil, errNesting
	}
	if err := c.spent.add(partCost * (1 + len(n.Properties) + len(n.Required))); err != nil {
		return nil, err
	}
	if n.Ref != "" {
		target, err := c.resolve(n.Ref)
		if err != nil {
			return nil, err
		}
		return c.objectsIn(target, depth+1)
	}
	if len(n.Properties) > 0 {
		objects = append(objects, n)
	}
	for _, part := range n.AllOf {
		inner, err := c.objectsIn(part, depth+1)
		if err != nil {
			return nil, err
		}
		objects = append(objects, inner...)
	}
	return objects, nil
}

// typedPart returns the first part of allOf that has a type or a reference. If there is no such part, and n has neither
// a type nor an enum, it returns the first part with oneOf, anyOf or allOf. Otherwise, it returns n.
func (n *jsonSchemaNode) typedPart() *jsonSchemaNode {
	for _, part := range n.AllOf {
		if part != nil && (part.Type != nil || part.Ref != "") {
			return part
		}
	}
	if n.Type == nil && n.Enum == nil {
		for _, part := range n.AllOf {
			if part != nil && len(part.OneOf)+len(part.AnyOf)+len(part.AllOf) > 0 {
				return part
			}
		}
	}
	return n
}
