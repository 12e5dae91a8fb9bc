package schema

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

// Encode converts JSON to the data that a serializer writes after the schema id. It is the inverse of Decode,
// and also accepts what DecodeTagged returns. Missing Avro record fields take their defaults. If the JSON does not
// match the schema, the error names the field.
func (s *Schema) Encode(text []byte) ([]byte, error) { return s.rules.encode(text) }

// parseData parses JSON that is data, not a schema.
func parseData(text []byte) (*value, error) {
	v, err := parseJSON(string(text))
	if errors.Is(err, ErrTooLarge) {
		return nil, fmt.Errorf("the JSON is nested more than %d levels deep", maxDepth)
	}
	return v, err
}

// position matches the prefix of protojson error messages, whose white space varies at random.
var position = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^proto:[ \x{a0}]*(\(line \d+:\d+\): )?`)
})

// encode encodes the data as the file's first message type. The data begins with the index of that type, 0, which
// serializers write as a single zero byte.
func (f *protobufFile) encode(text []byte) ([]byte, error) {
	if f.Messages().Len() == 0 {
		return nil, errors.New("the schema has no message")
	}
	message := dynamicpb.NewMessage(f.Messages().Get(0))
	if err := (protojson.UnmarshalOptions{RecursionLimit: maxDepth}).Unmarshal(text, message); err != nil {
		return nil, errors.New(position().ReplaceAllString(err.Error(), ""))
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend([]byte{0}, message)
}

func (s *avroSchema) encode(text []byte) ([]byte, error) {
	v, err := parseData(text)
	if err != nil {
		return nil, err
	}
	if s.root.kind == "bytes" { // serializers write top-level bytes without a length prefix
		if b, ok := v.bytes(); ok {
			return b, nil
		}
		return nil, mismatch(nil, "bytes", v)
	}
	w := avroWriter{unions: defaults{steps: -10 * len(text)}} // longer input gets a larger step budget
	err = w.write(s.root, v, nil, 0)
	return w.out, err
}

// avroWriter converts JSON to binary Avro.
type avroWriter struct {
	out []byte
	// unions chooses the branch for each union value. Its step limit also applies to writing, because a short input can
	// expand into many nested records whose fields take their defaults. These defaults can be long, so maxDecoded also
	// limits the size of the output.
	unions defaults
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

func (w *avroWriter) write(t *avroType, v *value, at *path, depth int) error {
	if w.unions.steps += 1 + len(t.symbols)/16; w.unions.exhausted() || depth > 2*maxDepth || len(w.out) > maxDecoded {
		return failure(at, ": the data is too large for this schema")
	}
	ok := false
	switch t.kind {
	case "null":
		ok = v.kind == null
	case "boolean":
		ok = v.kind == yes || v.kind == no
		bit := byte(0)
		if v.kind == yes {
			bit = 1
		}
		w.out = append(w.out, bit)
	case "int", "long":
		bits := 64
		if t.kind == "int" {
			bits = 32
		}
		n, err := strconv.ParseInt(v.text, 10, bits)
		ok = err == nil && v.kind == number
		w.out = binary.AppendVarint(w.out, n)
	case "float":
		var n float64
		n, ok = v.decimal(32)
		w.out = binary.LittleEndian.AppendUint32(w.out, math.Float32bits(float32(n)))
	case "double":
		var n float64
		n, ok = v.decimal(64)
		w.out = binary.LittleEndian.AppendUint64(w.out, math.Float64bits(n))
	case "string":
		ok = v.kind == text
		w.out = append(binary.AppendVarint(w.out, int64(len(v.text))), v.text...)
	case "bytes", "fixed":
		var b []byte
		b, ok = v.bytes()
		if t.kind == "bytes" {
			w.out = binary.AppendVarint(w.out, int64(len(b)))
		} else if size, _ := strconv.Atoi(t.size); len(b) != size { // the parser has checked the size
			return mismatch(at, fmt.Sprintf("%d bytes", size), v)
		}
		w.out = append(w.out, b...)
	case "enum":
		i := slices.Index(t.symbols, v.text)
		if ok = v.kind == text && i >= 0; !ok {
			return mismatch(at, "one of "+strings.Join(t.symbols[:min(len(t.symbols), 10)], ", "), v)
		}
		w.out = binary.AppendVarint(w.out, int64(i))
	case "array", "map":
		return w.writeItems(t, v, at, depth)
	case "union":
		return w.writeUnion(t, v, at, depth)
	default:
		return w.writeRecord(t, v, at, depth)
	}
	if !ok {
		return mismatch(at, t.kind, v)
	}
	return nil
}

// decimal parses a floating-point number. NaN and infinity are written as strings, because JSON cannot represent them.
func (v *value) decimal(bits int) (float64, bool) {
	n, err := strconv.ParseFloat(v.text, bits)
	return n, err == nil && (v.kind == number || v.kind == text && (math.IsNaN(n) || math.IsInf(n, 0)))
}

// bytes returns the bytes that a string encodes: one per character.
func (v *value) bytes() ([]byte, bool) {
	b := make([]byte, 0, len(v.text))
	for _, r := range v.text {
		if r > 0xff {
			return nil, false
		}
		b = append(b, byte(r))
	}
	return b, v.kind == text
}

func (w *avroWriter) writeItems(t *avroType, v *value, at *path, depth int) error {
	if t.kind == "array" && v.kind != array || t.kind == "map" && v.kind != object {
		return mismatch(at, map[string]string{"array": "an array", "map": "an object"}[t.kind], v)
	}
	if len(v.items) > 0 {
		w.out = binary.AppendVarint(w.out, int64(len(v.items)))
	}
	for i, item := range v.items {
		name := strconv.Itoa(i)
		if t.kind == "map" {
			name = v.keys[i]
			w.out = append(binary.AppendVarint(w.out, int64(len(name))), name...)
		}
		if err := w.write(t.types[0], item, at.at(name), depth+1); err != nil {
			return err
		}
	}
	w.out = append(w.out, 0)
	return nil
}

func (w *avroWriter) writeUnion(t *avroType, v *value, at *path, depth int) error {
	i, v := w.branch(t, v)
	if i < 0 {
		var names []string
		for _, branch := range t.types {
			names = append(names, branch.tag())
		}
		return mismatch(at, strings.Join(names[:min(len(names), 10)], " or "), v)
	}
	w.out = binary.AppendVarint(w.out, int64(i))
	return w.write(t.types[i], v, at, depth+1)
}

// branch returns the index of the union branch that a value belongs to, or -1, along with the untagged value. The value
// can name its type, as in {"string": "a"}. If it does not, and more than one type is possible, branch chooses the
// first type that accepts the value.
func (w *avroWriter) branch(t *avroType, v *value) (int, *value) {
	possible, first := 0, -1
	for i, branch := range t.types {
		if len(v.keys) == 1 && v.keys[0] == branch.tag() {
			return i, v.items[0]
		}
		if (branch.kind == "null") != (v.kind == null) {
			continue
		}
		if possible++; possible == 1 {
			first = i
		}
	}
	if possible > 1 {
		first = slices.Index(t.types, w.unions.branch(t, v))
	}
	return first, v
}

// tag returns the name of a type in Avro's JSON encoding.
func (t *avroType) tag() string {
	if t.name.short != "" {
		return t.name.String()
	}
	return t.kind
}

func (w *avroWriter) writeRecord(t *avroType, v *value, at *path, depth int) error {
	if v.kind != object {
		return mismatch(at, "an object", v)
	}
	found := 0
	for _, f := range t.fields {
		item := v.get(f.name)
		if item != nil {
			found++
		} else if item = f.other.get("default"); item == nil {
			return failure(at.at(f.name), " is missing")
		}
		if err := w.write(f.typ, item, at.at(f.name), depth+1); err != nil {
			return err
		}
	}
	if found < len(v.keys) {
		known := map[string]bool{}
		for _, f := range t.fields {
			known[f.name] = true
		}
		for _, name := range v.keys {
			if !known[name] {
				return fmt.Errorf("unknown field %v: the schema does not have it", at.at(name))
			}
		}
	}
	return nil
}
