package protoplan

// Protobuf's well-known types have their own forms in JSON. A schema can define other fields under the names of these types, so
// nothing here relies on a field's existence or kind.

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// form is how JSON shows a message type.
type form byte

const (
	objectForm  form = iota
	wrapperForm      // as its field number 1
	valueForm
	timestampForm
	durationForm
	fieldMaskForm
	anyForm
)

var forms = map[protoreflect.Name]form{
	"BoolValue": wrapperForm, "Int32Value": wrapperForm, "Int64Value": wrapperForm, "UInt32Value": wrapperForm,
	"UInt64Value": wrapperForm, "FloatValue": wrapperForm, "DoubleValue": wrapperForm, "StringValue": wrapperForm,
	"BytesValue": wrapperForm, "Struct": wrapperForm, "ListValue": wrapperForm,
	"Value": valueForm, "Timestamp": timestampForm, "Duration": durationForm, "FieldMask": fieldMaskForm, "Any": anyForm,
}

func formOf(p *Plan) form {
	name, first := p.Descriptor.FullName(), p.declared(1)
	if name.Parent() != "google.protobuf" || first == nil {
		return objectForm
	}
	if first.Message != nil && !first.IsList && !first.IsMap { // a wrapper of itself would have no end
		return objectForm
	}
	return forms[name.Name()]
}

// numbered returns the values of a declared field.
func (m Message) numbered(number protowire.Number) []Value {
	f := m.Plan.declared(number)
	i := slices.IndexFunc(m.Values, func(v Value) bool { return v.Field == f })
	if i < 0 {
		return nil
	}
	m.Values = m.Values[i:]
	return m.Cut(f)
}

// integer returns 0 unless the message has a signed integer with the field number.
func (m Message) integer(number protowire.Number) int64 {
	if values := m.numbered(number); values != nil {
		return values[0].signed()
	}
	return 0
}

// span returns an empty value unless the message has a string or bytes with the field number.
func (m Message) span(number protowire.Number) Value {
	if values := m.numbered(number); values != nil && values[0].Field.isSpan() {
		return values[0]
	}
	return Value{}
}

func (f *Field) isSpan() bool {
	return f.Kind == protoreflect.StringKind || f.Kind == protoreflect.BytesKind
}

func (w *jsonWriter) wellKnown(m Message) {
	switch m.Plan.form {
	case wrapperForm:
		w.field(m.Plan.declared(1), m.numbered(1))
	case valueForm:
		w.value(m)
	case timestampForm:
		w.timestamp(m.integer(1), m.integer(2))
	case durationForm:
		w.duration(m.integer(1), m.integer(2))
	case fieldMaskForm:
		w.fieldMask(m.numbered(1))
	case anyForm:
		w.any(m.Plan.plans, m.span(1), m.span(2))
	}
}

// reject fails with an error of the library about a well-known type.
func (w *jsonWriter) reject(format string, args ...any) {
	w.fail(fmt.Errorf("proto: google.protobuf."+format, args...))
}

func (w *jsonWriter) value(m Message) {
	if len(m.Values) == len(m.Unknown()) {
		w.reject("Value: none of the oneof fields is set")
		return
	}
	v := m.Values[0]
	if f := v.float(); v.Field.Kind == protoreflect.DoubleKind && (math.IsNaN(f) || math.IsInf(f, 0)) {
		w.reject("Value.number_value: invalid %v value", f)
	}
	w.single(v)
}

const maxNanos = 999_999_999

func (w *jsonWriter) timestamp(seconds, nanos int64) {
	const first, last = -62_135_596_800, 253_402_300_799 // of the years 1 to 9999
	switch {
	case seconds < first || seconds > last:
		w.reject("Timestamp: seconds out of range %v", seconds)
	case nanos < 0 || nanos > maxNanos:
		w.reject("Timestamp: nanos out of range %v", nanos)
	default:
		w.b = append(w.b, '"')
		w.b = time.Unix(seconds, 0).UTC().AppendFormat(w.b, time.RFC3339)
		w.b = appendFraction(w.b[:len(w.b)-len("Z")], nanos)
		w.b = append(w.b, `Z"`...)
	}
}

func (w *jsonWriter) duration(seconds, nanos int64) {
	const maxSeconds = 315_576_000_000 // 10,000 years
	switch {
	case seconds < -maxSeconds || seconds > maxSeconds:
		w.reject("Duration: seconds out of range %v", seconds)
	case nanos < -maxNanos || nanos > maxNanos:
		w.reject("Duration: nanos out of range %v", nanos)
	case seconds > 0 && nanos < 0 || seconds < 0 && nanos > 0:
		w.reject("Duration: signs of seconds and nanos do not match")
	default:
		w.b = append(w.b, '"')
		if seconds < 0 || nanos < 0 {
			w.b = append(w.b, '-')
			seconds, nanos = -seconds, -nanos
		}
		w.b = appendFraction(fmt.Append(w.b, seconds), nanos)
		w.b = append(w.b, `s"`...)
	}
}

// appendFraction appends 0, 3, 6 or 9 decimal places of a second.
func appendFraction(b []byte, nanos int64) []byte {
	if nanos != 0 {
		b = append(b, '.')
	}
	for ; nanos != 0; nanos = nanos % 1e6 * 1e3 {
		digits := nanos / 1e6
		b = append(b, byte('0'+digits/100), byte('0'+digits/10%10), byte('0'+digits%10))
	}
	return b
}

func (w *jsonWriter) fieldMask(values []Value) {
	paths := make([]string, len(values))
	for i, v := range values {
		var path string
		if v.Field.isSpan() {
			path = string(w.bytes(v))
		}
		if !protoreflect.FullName(path).IsValid() {
			w.reject("FieldMask.paths contains invalid path: %q", path)
		}
		var isReversible bool
		if paths[i], isReversible = camelCase(path); !isReversible {
			w.reject("FieldMask.paths contains irreversible value %q", path)
		}
	}
	w.plain(strings.Join(paths, ","))
}

// camelCase converts a path in snake case. It fails if the path could not be told from the result.
func camelCase(path string) (_ string, isReversible bool) {
	words := strings.Split(path, "_")
	for i := 1; i < len(words); i++ {
		word := words[i]
		if word == "" || word[0] < 'a' || word[0] > 'z' {
			return "", false
		}
		words[i] = strings.ToUpper(word[:1]) + word[1:]
	}
	return strings.Join(words, ""), path == strings.ToLower(path)
}

func (w *jsonWriter) any(plans *Plans, url, content Value) {
	w.open('{')
	defer w.close('}')
	if url.size == 0 {
		if content.size > 0 {
			w.reject("Any: type_url is not set")
		}
		return
	}
	name := string(w.bytes(url))
	found, err := plans.resolver.FindMessageByURL(name)
	if err != nil {
		w.reject("Any: unable to resolve %q: %v", name, withoutPrefix(err))
		return
	}
	p := plans.Of(found.Descriptor())
	held, err := w.parse(p, int(content.bits), int(content.bits)+int(content.size), protowire.DefaultRecursionLimit)
	if err == nil {
		err = w.settle(p, &held, false)
	}
	if err != nil {
		w.reject("Any: unable to unmarshal %q: %v", name, withoutPrefix(err))
		return
	}
	w.b = append(w.b, `"@type":`...)
	if !w.quote(url) {
		w.fail(errNotUTF8(url.Field))
	}
	m := Message{p, w.children(held)}
	if p.form == objectForm {
		w.members(m)
		return
	}
	w.b = append(w.b, `,"value":`...)
	w.message(m)
}

// withoutPrefix returns the text of an error for use in another. The library varies the space after its prefix.
func withoutPrefix(err error) string {
	return strings.TrimSpace(strings.TrimPrefix(err.Error(), "proto:"))
}
