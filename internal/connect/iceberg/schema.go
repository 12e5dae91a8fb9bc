package iceberg

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/connect/rows"
)

// tableSchema is one of a table's schemas.
type tableSchema struct {
	id          int
	identifiers []int // the columns that identify a row
	text        json.RawMessage
	parsed      func() (*rows.Schema, error) // most schemas are old, and never needed
}

func newTableSchema(id int, schema *rows.Schema, identifiers []int) *tableSchema {
	o := object{"type": "struct", "schema-id": id, "fields": fieldsToJSON(schema.Columns)}
	if len(identifiers) > 0 {
		o["identifier-field-ids"] = identifiers
	}
	return &tableSchema{id: id, identifiers: identifiers, text: toJSON(o), parsed: func() (*rows.Schema, error) { return schema, nil }}
}

func (s *tableSchema) MarshalJSON() ([]byte, error) { return s.text, nil }

func (s *tableSchema) UnmarshalJSON(text []byte) error {
	var head struct {
		ID          int   `json:"schema-id"`
		Identifiers []int `json:"identifier-field-ids"`
	}
	err := json.Unmarshal(text, &head)
	s.id, s.identifiers, s.text = head.ID, head.Identifiers, slices.Clone(text)
	s.parsed = sync.OnceValues(func() (*rows.Schema, error) {
		t, err := typeFromJSON(s.text)
		return &rows.Schema{Columns: t.Fields}, err
	})
	return err
}

type fieldJSON struct {
	ID       int             `json:"id"`
	Name     string          `json:"name"`
	Required bool            `json:"required"`
	Type     json.RawMessage `json:"type"`
	Doc      string          `json:"doc,omitempty"`
}

func fieldsToJSON(columns []rows.Column) []fieldJSON {
	fields := make([]fieldJSON, len(columns))
	for i, c := range columns {
		fields[i] = fieldJSON{ID: c.ID, Name: c.Name, Required: c.Required, Type: toJSON(typeToJSON(c.Type)), Doc: c.Doc}
	}
	return fields
}

func typeToJSON(t rows.Type) any {
	switch t.Kind {
	case rows.Struct:
		return object{"type": "struct", "fields": fieldsToJSON(t.Fields)}
	case rows.List:
		element := t.Fields[0]
		return object{"type": "list", "element-id": element.ID, "element": typeToJSON(element.Type), "element-required": element.Required}
	case rows.Map:
		key, value := t.Fields[0], t.Fields[1]
		return object{"type": "map", "key-id": key.ID, "key": typeToJSON(key.Type),
			"value-id": value.ID, "value": typeToJSON(value.Type), "value-required": value.Required}
	}
	return t.String()
}

type nestedJSON struct {
	Type                string
	Fields              []fieldJSON
	Element, Key, Value json.RawMessage
	ElementID           int  `json:"element-id"`
	KeyID               int  `json:"key-id"`
	ValueID             int  `json:"value-id"`
	ElementRequired     bool `json:"element-required"`
	ValueRequired       bool `json:"value-required"`
}

func typeFromJSON(text json.RawMessage) (rows.Type, error) {
	var name string
	if json.Unmarshal(text, &name) == nil {
		return rows.ParseType(name)
	}
	var n nestedJSON
	if err := json.Unmarshal(text, &n); err != nil {
		return rows.Type{}, err
	}
	switch n.Type {
	case "struct":
		return nestedType(rows.Struct, n.Fields...)
	case "list":
		return nestedType(rows.List, fieldJSON{ID: n.ElementID, Name: "element", Required: n.ElementRequired, Type: n.Element})
	case "map":
		return nestedType(rows.Map, fieldJSON{ID: n.KeyID, Name: "key", Required: true, Type: n.Key},
			fieldJSON{ID: n.ValueID, Name: "value", Required: n.ValueRequired, Type: n.Value})
	}
	return rows.Type{}, fmt.Errorf("unknown type %q", n.Type)
}

func nestedType(kind rows.Kind, fields ...fieldJSON) (rows.Type, error) {
	t := rows.Type{Kind: kind}
	for _, f := range fields {
		fieldType, err := typeFromJSON(f.Type)
		if err != nil {
			return rows.Type{}, fmt.Errorf("column %q: %w", f.Name, err)
		}
		t.Fields = append(t.Fields, rows.Column{ID: f.ID, Name: f.Name, Required: f.Required, Doc: f.Doc, Type: fieldType})
	}
	return t, nil
}

func highestID(columns []rows.Column) (id int) {
	for _, c := range columns {
		id = max(id, c.ID, highestID(c.Type.Fields))
	}
	return id
}

// singleColumns returns the columns that have one plain value in each row. A struct's fields are named STRUCT.FIELD.
func singleColumns(columns []rows.Column) (found []rows.Column) {
	for _, c := range columns {
		if !c.Type.IsNested() {
			found = append(found, c)
		} else if c.Type.Kind == rows.Struct {
			for _, field := range singleColumns(c.Type.Fields) {
				field.Name = c.Name + "." + field.Name
				found = append(found, field)
			}
		}
	}
	return found
}
