package schema

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Kinds is a set of kinds of values in the Readable form.
type Kinds uint16

// The kinds of values. Those from KindDate to KindInstant are strings in ISO 8601.
const (
	KindNull Kinds = 1 << iota
	KindText
	KindBoolean
	KindInteger
	KindNumber
	KindDate
	KindClock
	KindLocalTime // a date and a time without a time zone
	KindInstant   // a date and a time with a time zone
	KindNested    // an array or an object
	KindSymbol    // beside KindText: the text is never empty, such as an enum's or a UUID's
)

// Shape says what a value accepts, for callers that make JSON from untyped text. It does not have all constraints:
// Encode checks those.
type Shape struct {
	Name     string // of a field
	Kinds    Kinds
	Widths   Widths
	Optional bool    // the field can be left out
	Zero     bool    // if it is left out, readers see a zero, not a default or a null
	Fields   []Shape // only at the top level
	Open     bool    // the value can have other fields too
}

// Widths says what limits the digits of a number that can become a float or a double.
type Widths struct {
	Float   int  // the bits of the widest floating-point type; 0 for none
	Integer int  // the bits of the widest integer type in the same union; 0 for none
	Decimal bool // the union has a decimal type
}

// Shape returns the shape of the schema's values, and of their fields.
func (s *Schema) Shape() Shape {
	switch rules := s.rules.(type) {
	case *avroSchema:
		return rules.root.shape()
	case *jsonSchema:
		shape := Shape{Kinds: rules.root.kinds(map[*jsonNode]Kinds{}), Open: true}
		rules.root.addFields(&shape, map[*jsonNode]bool{})
		return shape
	case *protobufFile:
		return rules.shape()
	}
	return Shape{}
}

func (t *avroType) shape() Shape {
	if i := t.only(); t.kind == "union" && i >= 0 {
		t = t.types[i]
	}
	shape := Shape{Kinds: t.kinds(), Widths: t.widths()}
	for _, f := range t.fields {
		optional := f.other.get("default") != nil
		shape.Fields = append(shape.Fields, Shape{Name: f.name, Kinds: f.typ.kinds(), Widths: f.typ.widths(), Optional: optional})
	}
	return shape
}

func (t *avroType) widths() (w Widths) {
	branches := []*avroType{t}
	if t.kind == "union" {
		branches = t.types
	}
	for _, branch := range branches {
		switch kinds := branch.kinds(); {
		case kinds == KindInteger:
			w.Integer = max(w.Integer, branch.bits())
		case branch.kind == "float" || branch.kind == "double":
			w.Float = max(w.Float, branch.bits())
		case kinds == KindNumber:
			w.Decimal = true
		}
	}
	return w
}

func (t *avroType) kinds() (kinds Kinds) {
	if l := &t.logical; l.valid {
		switch {
		case strings.HasSuffix(l.Name, "decimal"):
			return KindNumber
		case !l.Unit.IsTime():
			return KindText | KindSymbol
		case l.Unit == Days:
			return KindDate
		case l.Unit.clock:
			return KindClock
		case l.local():
			return KindLocalTime
		}
		return KindInstant
	}
	switch t.kind {
	case "null":
		return KindNull
	case "boolean":
		return KindBoolean
	case "int", "long":
		return KindInteger
	case "float", "double":
		return KindNumber
	case "string", "bytes":
		return KindText
	case "fixed", "enum":
		return KindText | KindSymbol
	case "union":
		for _, branch := range t.types {
			kinds |= branch.kinds()
		}
		return kinds
	}
	return KindNested
}

const (
	timeKinds = KindDate | KindClock | KindLocalTime | KindInstant
	anyKind   = KindNull | KindText | KindBoolean | KindInteger | KindNumber | timeKinds | KindNested
)

// kinds remembers its results in known, because references can form cycles and share nodes.
func (n *jsonNode) kinds(known map[*jsonNode]Kinds) Kinds {
	kinds, found := known[n]
	if found {
		return kinds
	}
	known[n] = anyKind
	switch n.kind {
	case "null":
		kinds = KindNull
	case "boolean":
		kinds = KindBoolean
	case "integer":
		kinds = KindInteger
	case "number":
		kinds = KindInteger | KindNumber
	case "string":
		format, _ := n.value.str("format")
		if kinds = map[string]Kinds{"date": KindDate, "date-time": KindInstant}[format]; kinds == 0 {
			kinds = KindText | timeKinds
		}
	case "array", "object":
		kinds = KindNested
	case "const":
		kinds = n.value.kinds()
	case "enum":
		for _, item := range n.value.items {
			kinds |= item.kinds()
		}
		if !slices.ContainsFunc(n.value.items, func(item *value) bool { return item.kind == text && item.text == "" }) {
			kinds |= KindSymbol
		}
	case "ref", "anyOf", "oneOf":
		for _, part := range n.parts {
			kinds |= part.kinds(known)
		}
	case "allOf":
		kinds = anyKind
		for _, part := range n.parts {
			kinds &= part.kinds(known)
		}
	default:
		kinds = anyKind
	}
	known[n] = kinds
	return kinds
}

func (v *value) kinds() Kinds {
	switch v.kind {
	case null:
		return KindNull
	case yes, no:
		return KindBoolean
	case number:
		return KindInteger | KindNumber
	case text:
		return KindText | timeKinds
	}
	return KindNested
}

// addFields adds the properties that n and its parts declare.
func (n *jsonNode) addFields(shape *Shape, seen map[*jsonNode]bool) {
	if seen[n] || n.kind == "not" || n.kind == "if" {
		return
	}
	seen[n] = true
	for _, part := range n.parts {
		part.addFields(shape, seen)
	}
	if len(n.properties) == 0 {
		return
	}
	var required []string
	n.value.read("required", &required)
	known := map[*jsonNode]Kinds{}
	for _, name := range n.value.get("properties").keys {
		if property := n.properties[name]; property != nil {
			shape.Fields = append(shape.Fields, Shape{Name: name, Kinds: property.kinds(known), Optional: !slices.Contains(required, name)})
		}
	}
}

func (f *protobufFile) shape() Shape {
	shape := Shape{Kinds: KindNested}
	if f.Messages().Len() == 0 {
		return shape
	}
	fields := f.Messages().Get(0).Fields()
	for i := range fields.Len() {
		field := fields.Get(i)
		kinds := protobufKinds(field)
		optional := field.Cardinality() != protoreflect.Required
		if optional && (field.HasPresence() || field.Cardinality() == protoreflect.Repeated) {
			kinds |= KindNull
		}
		shape.Fields = append(shape.Fields, Shape{
			Name: string(field.Name()), Kinds: kinds, Widths: protobufWidths(field), Optional: optional, Zero: kinds&KindNull == 0,
		})
	}
	return shape
}

func protobufWidths(field protoreflect.FieldDescriptor) Widths {
	if m := field.Message(); m != nil && isWrapperMessage(m) {
		field = m.Fields().Get(0)
	}
	switch field.Kind() {
	case protoreflect.FloatKind:
		return Widths{Float: 32}
	case protoreflect.DoubleKind:
		return Widths{Float: 64}
	}
	return Widths{}
}

func isWrapperMessage(m protoreflect.MessageDescriptor) bool {
	return m.ParentFile().Path() == "google/protobuf/wrappers.proto" && m.Fields().Len() == 1 && m.Fields().Get(0).Message() == nil
}

func protobufKinds(field protoreflect.FieldDescriptor) Kinds {
	if field.Cardinality() == protoreflect.Repeated {
		return KindNested
	}
	switch field.Kind() {
	case protoreflect.BoolKind:
		return KindBoolean
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return KindNumber
	case protoreflect.StringKind, protoreflect.BytesKind:
		return KindText
	case protoreflect.EnumKind:
		return KindText | KindSymbol
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return messageKinds(field.Message())
	}
	return KindInteger
}

func messageKinds(m protoreflect.MessageDescriptor) Kinds {
	switch m.FullName() {
	case DecimalMessage:
		return KindNumber
	case DateMessage:
		return KindDate
	case TimeMessage:
		return KindClock
	case TimestampMessage:
		return KindInstant
	case "google.protobuf.Duration":
		return KindText | KindSymbol
	}
	if isWrapperMessage(m) {
		return protobufKinds(m.Fields().Get(0))
	}
	return KindNested
}
