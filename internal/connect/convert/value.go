package convert

import (
	"encoding/json"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// Values translates individual values and schemas between Go and JSON. It uses the same format as Kafka Connect's
// JsonConverter, except that null stays null even if the schema has a default. It must not be used concurrently.
type Values struct{ c jsonConverter }

// NewValues returns an empty Values.
func NewValues() *Values {
	return &Values{jsonConverter{encoded: map[*connect.Schema][]byte{}, decoded: map[string]*connect.Schema{}}}
}

// AppendSchema appends a schema, which can be nil.
func (v *Values) AppendSchema(b []byte, schema *connect.Schema) ([]byte, error) {
	return v.c.appendSchema(b, schema)
}

// Schema parses a schema. It returns the same pointer for the same text.
func (v *Values) Schema(text []byte) (*connect.Schema, error) { return v.c.schemaOf(text) }

// AppendValue appends a value. The schema can be nil.
func (v *Values) AppendValue(b []byte, schema *connect.Schema, value any) ([]byte, error) {
	return v.c.appendValue(b, schema, value)
}

// Value parses a value. The schema can be nil.
func (v *Values) Value(schema *connect.Schema, text []byte) (any, error) {
	v.c.spent = costOf(text)
	parsed, err := parseJSON(text)
	if err != nil {
		return nil, err
	}
	return v.c.valueOf(schema, parsed)
}

// Integers replaces each json.Number in a value with an int64 or a float64. An integer that is too large for an int64
// remains a json.Number, so that it loses no digits.
func Integers(value any) any {
	switch v := value.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		if !strings.ContainsAny(string(v), ".eE") {
			return v
		}
		f, _ := v.Float64()
		return f
	case map[string]any:
		for key := range v {
			v[key] = Integers(v[key])
		}
	case []any:
		for i := range v {
			v[i] = Integers(v[i])
		}
	}
	return value
}
