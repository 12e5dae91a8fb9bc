package convert

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/connect"
)

// AppendSchema appends the JSON form of a schema. A nil schema becomes null.
func AppendSchema(b []byte, schema *connect.Schema) ([]byte, error) {
	if schema == nil {
		return append(b, "null"...), nil
	}
	b, err := appendSchemaFields(append(b, '{'), schema)
	return append(b, '}'), err
}

func appendSchemaFields(b []byte, s *connect.Schema) ([]byte, error) {
	b = append(append(append(b, `"type":"`...), typeNames[s.Type]...), '"')
	var err error
	switch s.Type {
	case connect.TypeArray:
		b, err = AppendSchema(append(b, `,"items":`...), s.Items)
	case connect.TypeMap:
		if b, err = AppendSchema(append(b, `,"keys":`...), s.Keys); err == nil {
			b, err = AppendSchema(append(b, `,"values":`...), s.Items)
		}
	case connect.TypeStruct:
		b = append(b, `,"fields":[`...)
		for i, f := range s.Fields {
			if i > 0 {
				b = append(b, ',')
			}
			if b, err = appendSchemaFields(append(b, '{'), f.Schema); err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name, err)
			}
			b = append(appendString(append(b, `,"field":`...), f.Name), '}')
		}
		b = append(b, ']')
	}
	if err != nil {
		return nil, err
	}
	b = strconv.AppendBool(append(b, `,"optional":`...), s.Optional)
	if s.Name != "" {
		b = appendString(append(b, `,"name":`...), s.Name)
	}
	if s.Version != 0 {
		b = strconv.AppendInt(append(b, `,"version":`...), int64(s.Version), 10)
	}
	if s.Doc != "" {
		b = appendString(append(b, `,"doc":`...), s.Doc)
	}
	if len(s.Parameters) > 0 {
		b = append(b, `,"parameters":{`...)
		for i, name := range slices.Sorted(maps.Keys(s.Parameters)) {
			if i > 0 {
				b = append(b, ',')
			}
			b = appendString(append(appendString(b, name), ':'), s.Parameters[name])
		}
		b = append(b, '}')
	}
	if s.Default != nil {
		if b, err = new(jsonConverter).appendValue(append(b, `,"default":`...), s, s.Default); err != nil {
			return nil, fmt.Errorf("invalid default: %w", err)
		}
	}
	return b, nil
}

// ParseSchema parses the JSON form of a schema. It returns nil for null.
func ParseSchema(text []byte) (*connect.Schema, error) {
	var s *jsonSchema
	if err := json.Unmarshal(text, &s); err != nil {
		return nil, err
	}
	return s.schema(new(jsonConverter))
}

// jsonSchema is the JSON form of a schema, or of a struct field.
type jsonSchema struct {
	Type       string            `json:"type"`
	Items      *jsonSchema       `json:"items"`
	Keys       *jsonSchema       `json:"keys"`
	Values     *jsonSchema       `json:"values"`
	Fields     []*jsonSchema     `json:"fields"`
	Optional   bool              `json:"optional"`
	Name       string            `json:"name"`
	Version    int               `json:"version"`
	Doc        string            `json:"doc"`
	Parameters map[string]string `json:"parameters"`
	Default    json.RawMessage   `json:"default"`
	Field      string            `json:"field"`
}

// schema returns the schema that j describes. It converts defaults with c.
func (j *jsonSchema) schema(c *jsonConverter) (*connect.Schema, error) {
	if j == nil {
		return nil, nil
	}
	s := &connect.Schema{Optional: j.Optional, Name: j.Name, Version: j.Version, Doc: j.Doc, Parameters: j.Parameters}
	for t, name := range typeNames {
		if name == j.Type {
			s.Type = t
		}
	}
	var err error
	switch s.Type {
	case 0:
		return nil, fmt.Errorf("unknown type %q", j.Type)
	case connect.TypeArray:
		s.Items, err = j.Items.schema(c)
	case connect.TypeMap:
		if s.Keys, err = j.Keys.schema(c); err == nil {
			s.Items, err = j.Values.schema(c)
		}
	case connect.TypeStruct:
		s.Fields = make([]connect.Field, len(j.Fields))
		for i, f := range j.Fields {
			field, err := f.schema(c)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", f.Field, err)
			}
			if field == nil || f.Field == "" {
				return nil, errors.New("a field has no name")
			}
			s.Fields[i] = connect.Field{Name: f.Field, Schema: field}
		}
	}
	if err != nil {
		return nil, err
	}
	if s.Name == connect.DecimalName {
		if _, err := scaleOf(s); err != nil {
			return nil, err
		}
	}
	if j.Default != nil && string(j.Default) != "null" {
		value, err := parseJSON(j.Default)
		if err == nil {
			s.Default, err = c.valueOf(s, value)
		}
		if err != nil {
			return nil, fmt.Errorf("invalid default: %w", err)
		}
	}
	return s, nil
}

// ValueText returns a value in the form that a default has in JsonConverter's schemas.
func ValueText(s *connect.Schema, value any) (string, error) {
	text, err := new(jsonConverter).appendValue(nil, s, value)
	return string(text), err
}

// ParseValue undoes ValueText.
func ParseValue(s *connect.Schema, text string) (any, error) {
	value, err := parseJSON([]byte(text))
	if err != nil {
		return nil, err
	}
	return new(jsonConverter).valueOf(s, value)
}
