package convert

import (
	"encoding/base64"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
)

// Plain converts values for external systems that do not use schemas. Its methods must not be used concurrently.
type Plain struct{ json *jsonConverter }

// NewPlain returns a Plain that writes decimal numbers as JSON numbers. It keeps null even if the schema has a default,
// because the record's converter has already made that choice.
func NewPlain() Plain {
	return Plain{&jsonConverter{encoded: map[*connect.Schema][]byte{}, decoded: map[string]*connect.Schema{}, numeric: true, plain: true}}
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
// returns that field's value as a string. The result contains the bytes of a binary key unchanged; see KeyUTF8.
func KeyText(key any) (string, error) {
	switch k := key.(type) {
	case nil:
		return "", errNoKey
	case string:
		return k, nil
	case []byte:
		return string(k), nil
	case *connect.Struct:
		if d, ok := variableDecimal(k); ok {
			return d.String(), nil
		}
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

// binaryKey is the prefix of the text form of a key that is not UTF-8.
const binaryKey = "base64:"

// KeyUTF8 is like KeyText, for systems that accept only text. A key that is not valid UTF-8 becomes "base64:" and its
// bytes in URL-safe base64 without padding. All other keys stay as they are.
func KeyUTF8(key any) (string, error) {
	text, err := KeyText(key)
	if err != nil || utf8.ValidString(text) {
		return text, err
	}
	return BinaryKey(text), nil
}

// BinaryKey returns the text that KeyUTF8 makes of a key that is not UTF-8.
func BinaryKey(key string) string {
	return binaryKey + base64.RawURLEncoding.EncodeToString([]byte(key))
}

const variableDecimalName = "io.debezium.data.VariableScaleDecimal"

// variableDecimal returns the number in a struct, if the struct is Debezium's form of a decimal without a fixed scale.
func variableDecimal(s *connect.Struct) (d connect.Decimal, ok bool) {
	if s.Schema.Name != variableDecimalName {
		return d, false
	}
	scale, hasScale := s.Get("scale").(int32)
	unscaled, hasValue := s.Get("value").([]byte)
	return DecimalOf(unscaled, int(scale)), hasScale && hasValue
}

// TextKeys returns a map whose keys are the result of KeyUTF8, for systems whose objects have only strings as keys.
func TextKeys(entries map[any]any) (map[string]any, error) {
	object := make(map[string]any, len(entries))
	for key, item := range entries {
		text, err := KeyUTF8(key)
		if _, taken := object[text]; err != nil || taken {
			return nil, fmt.Errorf("the map key %v cannot become the name of a field", key)
		}
		object[text] = item
	}
	return object, nil
}
