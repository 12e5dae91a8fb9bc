package protoplan

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math"
	"strconv"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Names says what the members of a JSON object are called.
type Names byte

const (
	JSONNames  Names = iota // in lower camel case, or as the option json_name says
	ProtoNames              // as the schema spells them
)

// maxJSONDepth is the limit of encoding/json. It also ends a chain of google.protobuf.Any, which Decode does not look into.
const maxJSONDepth = 10_000

var (
	errJSONDepth = fmt.Errorf("the JSON is nested more than %d levels deep", maxJSONDepth)
	errJSONName  = errors.New("proto: invalid UTF-8")
)

// JSON returns a message of the tree in Protobuf's JSON encoding, without white space.
func (t *Tree) JSON(m Message, names Names) ([]byte, error) {
	w := jsonWriter{Tree: t, b: t.text[:0], names: names}
	w.message(m)
	t.text = w.b
	if w.err != nil {
		return nil, w.err
	}
	return bytes.Clone(w.b), nil
}

// jsonWriter keeps its first error, and writes no more messages after it.
type jsonWriter struct {
	*Tree
	b     []byte
	names Names
	depth int
	err   error
}

func (w *jsonWriter) fail(err error) {
	if w.err == nil {
		w.err = err
	}
}

func (w *jsonWriter) open(bracket byte) {
	w.b = append(w.b, bracket)
	w.depth++
	if w.depth > maxJSONDepth {
		w.fail(errJSONDepth)
	}
}

func (w *jsonWriter) close(bracket byte) {
	w.b = append(w.b, bracket)
	w.depth--
}

func (w *jsonWriter) separate() {
	if last := w.b[len(w.b)-1]; last != '[' && last != '{' {
		w.b = append(w.b, ',')
	}
}

func (w *jsonWriter) message(m Message) {
	switch {
	case w.err != nil:
	case m.Plan.form != objectForm:
		w.wellKnown(m)
	default:
		w.open('{')
		w.members(m)
		w.close('}')
	}
}

func (w *jsonWriter) members(m Message) {
	for len(m.Values) > 0 && m.Values[0].Field != unknownField {
		f := m.Values[0].Field
		values := m.Cut(f)
		if !values[0].isPopulated() {
			continue
		}
		name := f.jsonName
		if w.names == ProtoNames {
			name = f.textName
		}
		if name == "" {
			w.fail(errJSONName)
		}
		w.separate()
		w.b = append(w.b, name...)
		w.field(f, values)
	}
}

func (w *jsonWriter) field(f *Field, values []Value) {
	switch {
	case f.IsList:
		w.open('[')
		for _, v := range values {
			w.separate()
			w.single(v)
		}
		w.close(']')
	case f.IsMap:
		w.open('{')
		for _, v := range values {
			entry := w.children(v)
			w.separate()
			w.key(entry[0])
			w.single(entry[1])
		}
		w.close('}')
	case len(values) == 0:
		w.single(zeroOf(f))
	default:
		w.single(values[0])
	}
}

func (w *jsonWriter) key(v Value) {
	if v.Field.Kind == protoreflect.StringKind {
		if !w.quote(v) {
			w.fail(errJSONName)
		}
	} else {
		w.quotedInteger(v)
	}
	w.b = append(w.b, ':')
}

func (w *jsonWriter) single(v Value) {
	switch f := v.Field; f.Kind {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		w.message(w.Message(v))
	case protoreflect.StringKind:
		if !w.quote(v) {
			w.fail(errNotUTF8(f))
		}
	case protoreflect.BytesKind:
		w.b = append(w.b, '"')
		w.b = base64.StdEncoding.AppendEncode(w.b, w.bytes(v))
		w.b = append(w.b, '"')
	case protoreflect.FloatKind:
		w.number(v.float(), 32)
	case protoreflect.DoubleKind:
		w.number(v.float(), 64)
	case protoreflect.EnumKind:
		w.enum(v)
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		w.quotedInteger(v)
	default:
		w.integer(v)
	}
}

// quote writes a string, and reports whether it is UTF-8.
func (w *jsonWriter) quote(v Value) bool {
	var err error
	w.b, err = jsontext.AppendQuote(w.b, w.bytes(v))
	return err == nil
}

// integer also takes a bool.
func (w *jsonWriter) integer(v Value) {
	if v.Field.Kind == protoreflect.BoolKind {
		w.b = strconv.AppendBool(w.b, v.bits != 0)
	} else if n := v.signed(); n != 0 {
		w.b = strconv.AppendInt(w.b, n, 10)
	} else {
		w.b = strconv.AppendUint(w.b, v.unsigned(), 10)
	}
}

func (w *jsonWriter) quotedInteger(v Value) {
	w.b = append(w.b, '"')
	w.integer(v)
	w.b = append(w.b, '"')
}

func (w *jsonWriter) number(f float64, bits int) {
	switch {
	case math.IsNaN(f):
		w.plain("NaN")
	case math.IsInf(f, 1):
		w.plain("Infinity")
	case math.IsInf(f, -1):
		w.plain("-Infinity")
	default:
		w.b = jsontext.AppendFloat(w.b, f, bits)
	}
}

func (w *jsonWriter) enum(v Value) {
	switch symbol := v.Field.Symbol(protoreflect.EnumNumber(v.bits)); {
	case v.Field.isNull:
		w.b = append(w.b, "null"...)
	case symbol == "":
		w.integer(v)
	default:
		w.plain(symbol)
	}
}

// plain writes a string that needs no escaping.
func (w *jsonWriter) plain(text string) {
	w.b = append(w.b, '"')
	w.b = append(w.b, text...)
	w.b = append(w.b, '"')
}
