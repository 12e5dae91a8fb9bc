package convert

// A part of a JSON Schema that has no type, such as {} or true, allows any value. With ExactOption, that value becomes JSON text.

import (
	"encoding/json"
	"errors"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

const anyValueName = "gregor.AnyJSON"

var errNoType = errors.New("the schema does not specify a value's type")

func (c *jsonSchemaCoder) anyValue() (*connect.Schema, error) {
	if !c.values.exact {
		return nil, errNoType
	}
	c.hasAnyValue = true
	return &connect.Schema{Type: connect.TypeString, Name: anyValueName, Optional: true}, nil
}

// isBooleanSchema reports whether json.Unmarshal has met true or false for a schema. It leaves that node empty, and continues.
func isBooleanSchema(err error) bool {
	wrong, isWrongType := errors.AsType[*json.UnmarshalTypeError](err)
	return isWrongType && wrong.Value == "bool"
}

// anyValueText returns the text for a result of parseJSON.
func anyValueText(value any) (string, error) {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(value)
	return strings.TrimSuffix(text.String(), "\n"), err
}
