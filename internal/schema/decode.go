package schema

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"math"
	"strconv"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// maxDecoded limits the size of a record's JSON. A few bytes can encode billions of empty elements.
const maxDecoded = 16 << 20

var errMismatch = errors.New("the data does not match the schema")

// Decode returns the JSON form of data that a serializer wrote with this schema. The data begins after the schema id.
func (s *Schema) Decode(data []byte) ([]byte, error) { return s.rules.decode(data, false) }

// DecodeTagged is like Decode, but uses Avro's JSON encoding for unions: a non-null value becomes an object keyed by
// its type name, such as {"string": "a"}.
func (s *Schema) DecodeTagged(data []byte) ([]byte, error) { return s.rules.decode(data, true) }

func (*jsonSchema) decode(data []byte, _ bool) ([]byte, error) {
	if !json.Valid(data) {
		return nil, errMismatch
	}
	return data, nil
}

// decode reads the message indexes, which locate the message type in the file, and then the message.
func (f *protobufFile) decode(data []byte, _ bool) ([]byte, error) {
	count, n := binary.Varint(data)
	if n <= 0 || count < 0 || count > maxDepth {
		return nil, errMismatch
	}
	data = data[n:]
	var message protoreflect.MessageDescriptor
	messages := f.Messages()
	for range max(count, 1) { // a count of 0 is shorthand for the first message type in the file
		index := int64(0)
		if count > 0 {
			if index, n = binary.Varint(data); n <= 0 {
				return nil, errMismatch
			}
			data = data[n:]
		}
		if index < 0 || index >= int64(messages.Len()) {
			return nil, errMismatch
		}
		message = messages.Get(int(index))
		messages = message.Messages()
	}
	decoded := dynamicpb.NewMessage(message)
	if err := (proto.UnmarshalOptions{RecursionLimit: maxDepth}).Unmarshal(data, decoded); err != nil {
		return nil, err
	}
	text, err := protojson.Marshal(decoded)
	if err != nil {
		return nil, err
	}
	var compact bytes.Buffer // protojson adds white space at random
	err = json.Compact(&compact, text)
	return compact.Bytes(), err
}

func (s *avroSchema) decode(data []byte, tagged bool) ([]byte, error) {
	if s.root.kind == "bytes" { // serializers write top-level bytes without a length prefix
		return appendBytes(nil, data), nil
	}
	r := avroReader{rest: data, tagged: tagged}
	if err := r.read(s.root, 0); err != nil {
		return nil, err
	}
	if len(r.rest) > 0 {
		return nil, errMismatch
	}
	return r.out, nil
}

// avroReader converts binary Avro to JSON. Bytes become strings with one character for each byte.
type avroReader struct {
	rest, out []byte
	tagged    bool // whether union values are tagged with their type names
}

func (r *avroReader) read(t *avroType, depth int) error {
	if depth > maxDepth || len(r.out) > maxDecoded {
		return errors.New("the data is too large or too deeply nested to convert to JSON")
	}
	switch t.kind {
	case "null":
		r.out = append(r.out, "null"...)
		return nil
	case "boolean":
		b, err := r.take(1)
		if err == nil {
			r.out = strconv.AppendBool(r.out, b[0] != 0)
		}
		return err
	case "int", "long":
		n, err := r.long()
		r.out = strconv.AppendInt(r.out, n, 10)
		return err
	case "float":
		b, err := r.take(4)
		if err == nil {
			r.float(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
		}
		return err
	case "double":
		b, err := r.take(8)
		if err == nil {
			r.float(math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
		}
		return err
	case "string", "bytes":
		n, err := r.long()
		if err != nil {
			return err
		}
		b, err := r.take(n)
		if t.kind == "bytes" {
			r.out = appendBytes(r.out, b)
		} else {
			r.out = appendString(r.out, string(b))
		}
		return err
	case "fixed":
		size, _ := strconv.ParseInt(t.size, 10, 32) // the parser has checked the size
		b, err := r.take(size)
		r.out = appendBytes(r.out, b)
		return err
	case "enum":
		n, err := r.index(len(t.symbols))
		if err == nil {
			r.out = appendString(r.out, t.symbols[n])
		}
		return err
	case "union":
		n, err := r.index(len(t.types))
		if err != nil {
			return err
		}
		branch := t.types[n]
		if !r.tagged || branch.kind == "null" {
			return r.read(branch, depth+1)
		}
		r.out = appendKey(append(r.out, '{'), branch.tag())
		err = r.read(branch, depth+1)
		r.out = append(r.out, '}')
		return err
	case "array", "map":
		return r.blocks(t, depth)
	}
	r.out = append(r.out, '{')
	for i, f := range t.fields {
		r.out = appendKey(comma(r.out, i), f.name)
		if err := r.read(f.typ, depth+1); err != nil {
			return err
		}
	}
	r.out = append(r.out, '}')
	return nil
}

// blocks reads the elements of an array or map. Each block begins with its element count. If the count is negative, the
// block's size in bytes follows.
func (r *avroReader) blocks(t *avroType, depth int) error {
	brackets := "[]"
	if t.kind == "map" {
		brackets = "{}"
	}
	r.out = append(r.out, brackets[0])
	for i := 0; ; {
		n, err := r.long()
		if err == nil && n < 0 {
			n = -n
			_, err = r.long()
		}
		if err != nil {
			return err
		}
		if n == 0 {
			break
		}
		for ; n != 0; n-- {
			r.out = comma(r.out, i)
			if t.kind == "map" {
				if err := r.read(&avroType{kind: "string"}, depth+1); err != nil {
					return err
				}
				r.out = append(r.out, ':')
			}
			if err := r.read(t.types[0], depth+1); err != nil {
				return err
			}
			i++
		}
	}
	r.out = append(r.out, brackets[1])
	return nil
}

func (r *avroReader) take(n int64) ([]byte, error) {
	if n < 0 || n > int64(len(r.rest)) {
		return nil, errMismatch
	}
	b := r.rest[:n]
	r.rest = r.rest[n:]
	return b, nil
}

func (r *avroReader) long() (int64, error) {
	v, n := binary.Varint(r.rest)
	if n <= 0 {
		return 0, errMismatch
	}
	r.rest = r.rest[n:]
	return v, nil
}

func (r *avroReader) index(length int) (int64, error) {
	n, err := r.long()
	if err == nil && (n < 0 || n >= int64(length)) {
		err = errMismatch
	}
	return n, err
}

// float appends a number. JSON cannot represent NaN or infinity, so those become strings.
func (r *avroReader) float(f float64, bits int) {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		r.out = appendString(r.out, strconv.FormatFloat(f, 'g', -1, bits))
		return
	}
	r.out = strconv.AppendFloat(r.out, f, 'g', -1, bits)
}

func appendBytes(to, b []byte) []byte {
	characters := make([]rune, len(b))
	for i, c := range b {
		characters[i] = rune(c)
	}
	return appendString(to, string(characters))
}
