package jsonschema

// Connectors write a time as a bare number, and a decimal as base64, which can look like digits. Only the title in the
// writer's schema says what they mean. Connectors write no "$ref", so this file follows none.

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

// subschema is a part of the writer's schema. It is nil if nothing is known about a value.
type subschema map[string]any

func parseSubschema(text string) (subschema, error) {
	parser := json.NewDecoder(strings.NewReader(text))
	parser.UseNumber()
	var root any
	err := parser.Decode(&root)
	return withoutNull(root), err
}

func (s subschema) child(name string) subschema { return withoutNull(s[name]) }

// withoutNull returns the other branch of a nullable schema, and any other schema unchanged.
func withoutNull(value any) subschema {
	s, _ := value.(object)
	branches, _ := s["oneOf"].([]any)
	if len(branches) != 2 {
		return s
	}
	first, _ := branches[0].(object)
	second, _ := branches[1].(object)
	switch {
	case first["type"] == "null":
		return second
	case second["type"] == "null":
		return first
	}
	return s
}

// decodeLogical decodes a time or a decimal. It reports false for other values.
func decodeLogical(data []byte, writer subschema, v reflect.Value) (isLogical bool, err error) {
	title, _ := writer["title"].(string)
	takesAnything := v.Kind() == reflect.Interface || v.Type() == reflect.TypeFor[json.RawMessage]()
	switch {
	case takesAnything:
	case gotype.Units[title].IsTime() && data[0] != '"':
		var n int64
		if err := json.Unmarshal(data, &n); err != nil {
			return true, err
		}
		return true, gotype.SetTime(v, n, gotype.Units[title])
	case title == gotype.ZonedTimestamp && v.Type() == gotype.Time:
		return true, gotype.ParseTime(v, strings.Trim(string(data), `"`))
	case title == gotype.ConnectDecimal && data[0] == '"':
		return true, decodeBase64Decimal(data, writer, v)
	case title == gotype.VariableDecimal:
		var parts struct {
			Scale int64
			Value []byte
		}
		if err := json.Unmarshal(data, &parts); err != nil {
			return true, err
		}
		return true, gotype.SetDecimal(v, parts.Value, parts.Scale)
	case v.Type() == gotype.Decimal:
		return true, gotype.ParseDecimal(v, strings.Trim(string(data), `"`))
	}
	return false, nil
}

func decodeBase64Decimal(data []byte, writer subschema, v reflect.Value) error {
	parameter, _ := writer.child("connect.parameters")["scale"].(string)
	scale, err := strconv.ParseInt(parameter, 10, 32)
	if err != nil {
		return fmt.Errorf("the schema has the invalid scale %.40q", parameter)
	}
	var unscaled []byte
	if err := json.Unmarshal(data, &unscaled); err != nil {
		return err
	}
	return gotype.SetDecimal(v, unscaled, scale)
}
