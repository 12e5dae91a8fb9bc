package serde

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/streams/serde/internal/protofield"
)

// A Format describes the bytes that a serde writes. An application records the formats of its stores, and refuses to
// start with serdes that would misread them. A serde declares its format with the method Format() Format.
type Format struct {
	// Name is the encoding, such as "json". It is empty if the serde does not declare one.
	Name string `json:"name,omitempty"`
	// Type is the kind of Go value, such as "integer" or "object". It is all that is known of a serde without a Name.
	Type string `json:"type,omitempty"`
	// Fields has the form "PATH TYPE" or "PATH TYPE,OPTIONS" for each field, in the order in which they are written.
	Fields []string `json:"fields,omitempty"`
	// Traits have the form "PATH TRAIT", and say what else decides whether a field can be read: "required" if it has no
	// default, "nullable", "omitted" if a zero is not written, "repeated", "alias=OLD", and in Protobuf "name=NAME" and
	// "type=TYPE".
	Traits []string `json:"traits,omitempty"`
}

// FormatOf returns the format of a serde.
func FormatOf[T any](s Serde[T]) (f Format) {
	if declared, ok := s.(interface{ Format() Format }); ok {
		f = declared.Format()
	}
	f.Type = cmp.Or(f.Type, kindOf(reflect.TypeFor[T]()))
	return f
}

// WithFormat declares the format of a serde of your own. Change its Name when the serde can no longer read what it wrote
// before.
func WithFormat[T any](s Serde[T], f Format) Serde[T] {
	return described[T]{s, func() Format { return f }}
}

type described[T any] struct {
	Serde[T]
	format func() Format
}

func (d described[T]) Format() Format { return d.format() }
func (n nullable[T]) Format() Format  { return FormatOf(n.of) }
func (stringSerde) Format() Format    { return Format{Name: "string"} }
func (bytesSerde) Format() Format     { return Format{Name: "bytes"} }
func (voidSerde) Format() Format      { return Format{Name: "void"} }
func (fixed[T]) Format() Format       { return Format{Name: reflect.TypeFor[T]().String()} }

func pointee(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// kindOf names a type without the details that a program can change freely, such as its name.
func kindOf(t reflect.Type) string {
	t = pointee(t)
	zero := reflect.Zero(t)
	switch {
	case t.Kind() == reflect.Interface, reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()):
		return "any"
	case reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		return "string"
	case zero.CanInt(), zero.CanUint():
		return "integer"
	case zero.CanFloat():
		return "number"
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return "bytes"
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		return "array"
	case t.Kind() == reflect.Struct, t.Kind() == reflect.Map:
		return "object"
	}
	return t.Kind().String()
}

// maxFieldDepth limits how deep a format describes nested fields. Their number can grow exponentially.
const maxFieldDepth = 4

// jsonFields returns the fields inside a type, which is itself inside the types of outer.
func jsonFields(t reflect.Type, path string, outer []reflect.Type) (fields []string) {
	t = pointee(t)
	hasFields := kindOf(t) == "object" || kindOf(t) == "array"
	if !hasFields || len(outer) == maxFieldDepth || slices.Contains(outer, t) {
		return nil
	}
	outer = append(slices.Clip(outer), t)
	add := func(path string, of reflect.Type, options string) {
		fields = append(fields, strings.TrimSuffix(path+" "+kindOf(of)+","+options, ","))
		fields = append(fields, jsonFields(of, path, outer)...)
	}
	if t.Kind() != reflect.Struct {
		add(path+"[]", t.Elem(), "")
		return fields
	}
	for field := range t.Fields() {
		tag := field.Tag.Get("json")
		name, options, _ := strings.Cut(tag, ",")
		switch {
		case tag == "-":
		case field.Anonymous && name == "" && pointee(field.Type).Kind() == reflect.Struct:
			fields = append(fields, jsonFields(field.Type, path, outer)...)
		case !field.IsExported():
		case slices.Contains(strings.Split(options, ","), "string"):
			add(path+"."+cmp.Or(name, field.Name), reflect.TypeFor[string](), options)
		default:
			add(path+"."+cmp.Or(name, field.Name), field.Type, options)
		}
	}
	return fields
}

// protoFormatOf names fields by their numbers, because their names are not written.
func protoFormatOf[T any]() Format {
	message, isConcrete := any(*new(T)).(protoreflect.ProtoMessage)
	if !isConcrete {
		return Format{Name: "protobuf"}
	}
	fields := protoFields(message.ProtoReflect().Descriptor(), "", maxFieldDepth-1)
	slices.Sort(fields)
	return Format{Name: "protobuf", Fields: fields, Traits: protofield.Traits(message.ProtoReflect().Descriptor())}
}

func protoFields(message protoreflect.MessageDescriptor, path string, depth int) (fields []string) {
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		own := fmt.Sprintf("%s.%d", path, field.Number())
		fields = append(fields, own+" "+field.Kind().String())
		if field.Message() != nil && depth > 1 {
			fields = append(fields, protoFields(field.Message(), own, depth-1)...)
		}
	}
	return fields
}
