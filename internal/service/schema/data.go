package schema

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// Form is a way to write data as JSON.
type Form byte

const (
	// Readable is for people. Decimals are exact numbers, and times, durations and UUIDs are text. A union's value names
	// its type only if it would otherwise belong to another branch. Bytes that are not a value of their type, such as a
	// string that is not UTF-8, are {"raw": BYTES}. A Protobuf message that is not the first in its file has its name in
	// "@type". As input, a time can also be the stored number.
	Readable Form = iota
	// Standard is the JSON encoding that Avro and Protobuf specify, which Confluent's REST proxy uses. It ignores logical
	// types, and a union's value names its type, as in {"string": "a"}. As input, the name can be left out.
	Standard
	// Bare is Readable without the objects that name a union's type or hold raw bytes, so the path to a field does not
	// depend on its value. It is only for output, because it does not always say which bytes are stored.
	Bare
)

// rawKey is the name of the only member of the object that holds bytes in the Readable form.
const rawKey = "raw"

// maxDecoded limits the size of a record's JSON. A few bytes can encode billions of empty elements.
const maxDecoded = 16 << 20

// Decode returns data that a serializer wrote with this schema as JSON. The data begins after the schema id.
func (s *Schema) Decode(data []byte, form Form) ([]byte, error) { return s.rules.decode(data, form) }

// Encode converts JSON to the data that a serializer writes after the schema id. It is the inverse of Decode. Missing
// Avro record fields take their defaults. If the JSON does not match the schema, the error names the field.
func (s *Schema) Encode(text []byte, form Form) ([]byte, error) { return s.rules.encode(text, form) }

func (*jsonSchema) decode(data []byte, _ Form) ([]byte, error) {
	if !json.Valid(data) {
		return nil, ErrMismatch
	}
	return data, nil
}

// parseData parses JSON that is data, not a schema.
func parseData(text []byte) (*value, error) {
	v, err := jsonParser{exact: true}.parse(string(text))
	if errors.Is(err, ErrTooLarge) {
		return nil, fmt.Errorf("the JSON is nested more than %d levels deep", maxDepth)
	}
	return v, err
}

// fieldError is an error at a specific location in the data. Validation often tries many schemas and discards their
// errors, so Error formats the message on demand.
type fieldError struct {
	at     *path
	format string // for the text after the field name
	args   []any
}

func (e *fieldError) Error() string {
	return fmt.Sprintf("field %v"+e.format, append([]any{e.at}, e.args...)...)
}

func failure(at *path, format string, args ...any) error { return &fieldError{at, format, args} }

// preview formats the beginning of a value.
type preview struct{ *value }

func (p preview) String() string {
	shown := p.start(nil)
	if len(shown) > maxPreview {
		shown = append(shown[:maxPreview:maxPreview], "…"...)
	}
	return strings.ToValidUTF8(string(shown), "")
}

// maxPreview is the number of bytes in a preview.
const maxPreview = 40

// start appends the value like appendTo, but may stop after maxPreview bytes.
func (v *value) start(b []byte) []byte {
	if v.kind == text && len(v.text) > 2*maxPreview {
		return appendString(b, strings.ToValidUTF8(v.text[:2*maxPreview], ""))
	} else if v.kind != array && v.kind != object {
		return v.appendTo(b, false)
	}
	brackets := map[kind]string{array: "[]", object: "{}"}[v.kind]
	b = append(b, brackets[0])
	for i, item := range v.items {
		if len(b) > maxPreview {
			return b
		}
		if b = comma(b, i); v.kind == object {
			b = append((&value{kind: text, text: v.keys[i]}).start(b), ':')
		}
		b = item.start(b)
	}
	return append(b, brackets[1])
}

// mismatch returns the error for a value whose type does not match what the schema expects at the given path.
func mismatch(at *path, want any, v *value) error {
	return failure(at, ": expected %v, got %v", want, preview{v})
}
