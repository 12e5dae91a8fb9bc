package convert

import (
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/connect"
)

// Plain converts values for external systems that do not use schemas. Its methods must not be used concurrently.
type Plain struct{ json *jsonConverter }

// NewPlain returns a Plain that writes decimal numbers as JSON numbers.
func NewPlain() Plain {
	return Plain{&jsonConverter{encoded: map[*connect.Schema][]byte{}, decoded: map[string]*connect.Schema{}, numeric: true, defaultOfNull: true}}
}

// Encode returns strings and bytes unchanged, and everything else as JSON.
func (p Plain) Encode(schema *connect.Schema, value any) ([]byte, error) {
	switch v := value.(type) {
	case string:
		return []byte(v), nil
	case []byte:
		return v, nil
	}
	return p.json.Encode(schema, value)
}

var (
	errNoKey        = errors.New("the record has no key")
	errCompositeKey = errors.New("the record key has several fields or elements; choose one with the ExtractField$Key transformation")
)

// KeyText returns a key as a string. If the key has a single field, like the primary key of most tables, KeyText
// returns that field's value as a string.
func KeyText(key any) (string, error) {
	switch k := key.(type) {
	case nil:
		return "", errNoKey
	case string:
		return k, nil
	case []byte:
		return string(k), nil
	case *connect.Struct:
		if len(k.Values) == 1 {
			return KeyText(k.Values[0])
		}
	case map[string]any:
		for _, value := range k {
			if len(k) == 1 {
				return KeyText(value)
			}
		}
	case []any, map[any]any:
	default:
		return fmt.Sprint(k), nil
	}
	return "", errCompositeKey
}
