package convert

// A Connect schema lacks what relates the versions of a registered schema: aliases, field numbers, the defaults of all types, and
// the format's own names for types. An outline has these, at every depth, in a tree that has the shape of the Connect schema.

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// The kinds of outlines that have parts or symbols. Other kinds have the name that their format gives them.
const (
	RecordKind = "record"
	ArrayKind  = "array"
	MapKind    = "map"
	UnionKind  = "union" // of more than null and one type
	EnumKind   = "enum"

	opaqueKind = "opaque" // a record that is read as one value, such as a timestamp of Protobuf, or a type within itself
)

// Outline describes a type of Avro or Protobuf. It is immutable.
type Outline struct {
	Format schema.Format
	Kind   string
	Schema *connect.Schema // of its values
	Names  []string        // a named type's name and aliases, without their namespaces or packages
	Fields []*OutlineField
	Parts  []*Outline // the items of an array or a map; the branches of a union, as its struct has them
	// IsConverted means that a converter of Kafka Connect has written the Avro record.
	IsConverted bool

	byName, byAlias map[string]*OutlineField
	byNumber        map[int]*OutlineField
	numbers         map[string]int32 // of an enum's symbols
	symbols         map[int32]string // only in Protobuf
	fallback        string           // only in Avro
}

// OutlineField is a field of a record or message. Those of a oneof belong to its message.
type OutlineField struct {
	Name    string
	Aliases []string
	Number  int // only in Protobuf
	Type    *Outline
	// CanBeUnset means that a Protobuf field is nil if a message lacks it.
	CanBeUnset bool
	// Default returns what a reader gets for a field that the data lacks. It is nil if that is null.
	Default func() (any, error)

	index, inOneof int // in the struct, and in that of its oneof, or -1
}

// Field returns the field with a name, or nil.
func (o *Outline) Field(name string) *OutlineField { return o.byName[name] }

// Aliased returns a field with an alias, or nil.
func (o *Outline) Aliased(alias string) *OutlineField { return o.byAlias[alias] }

// Numbered returns the field with a number, or nil.
func (o *Outline) Numbered(number int) *OutlineField { return o.byNumber[number] }

// IsKin reports whether two named types are versions of each other.
func (o *Outline) IsKin(other *Outline) bool {
	return o.Format == other.Format && slices.ContainsFunc(o.Names, func(name string) bool { return slices.Contains(other.Names, name) })
}

// In returns the field's value in a struct of its record.
func (f *OutlineField) In(s *connect.Struct) any {
	v := s.Values[f.index]
	if oneof, isSet := v.(*connect.Struct); isSet && f.inOneof >= 0 {
		return oneof.Values[f.inOneof]
	}
	return v
}

// IsUnwritten reports whether a value of a singular Protobuf field is the one that takes no bytes.
func (f *OutlineField) IsUnwritten(v any) bool {
	if v == nil || f.CanBeUnset || f.Default == nil {
		return v == nil
	}
	zero, err := f.Default()
	return err == nil && fmt.Sprint(v) == fmt.Sprint(zero)
}

func (o *Outline) add(f *OutlineField) {
	if o.byName == nil {
		o.byName, o.byAlias, o.byNumber = map[string]*OutlineField{}, map[string]*OutlineField{}, map[int]*OutlineField{}
	}
	o.Fields, o.byName[f.Name] = append(o.Fields, f), f
	for _, alias := range f.Aliases {
		o.byAlias[alias] = f
	}
	if f.Number != 0 {
		o.byNumber[f.Number] = f
	}
}

// outline takes the schema that schemaOf returns for t.
func (c *avroCoder) outline(t *schema.AvroType, s *connect.Schema) *Outline {
	o := &Outline{Format: schema.Avro, Kind: t.Kind(), Schema: s}
	if t.Name() != "" {
		o.Names = t.ShortNames()
	}
	switch {
	case o.Kind == UnionKind:
		branches := slices.DeleteFunc(slices.Clone(t.Types()), func(branch *schema.AvroType) bool { return branch.Kind() == "null" })
		if len(branches) == 1 && len(t.Types()) == 2 {
			return c.outline(branches[0], s)
		}
		for i, branch := range branches {
			o.Parts = append(o.Parts, c.outline(branch, s.Fields[i].Schema))
		}
	case o.Kind == RecordKind && s.Type != connect.TypeStruct:
		o.Kind = opaqueKind
	case o.Kind == RecordKind:
		o.IsConverted = t.Property("connect.name", new(string)) > 0
		for i, f := range t.Fields() {
			o.add(c.outlineField(f, s.Fields[i].Schema, i))
		}
	case o.Kind == ArrayKind && s.Type == connect.TypeMap:
		o.Kind, o.Parts = MapKind, []*Outline{c.outline(t.Types()[0].Fields()[1].Type(), s.Items)}
	case o.Kind == ArrayKind || o.Kind == MapKind:
		o.Parts = []*Outline{c.outline(t.Types()[0], s.Items)}
	case o.Kind == EnumKind:
		o.numbers, o.fallback = map[string]int32{}, t.Fallback()
		for i, symbol := range t.Symbols() {
			o.numbers[symbol] = int32(i)
		}
	}
	return o
}

func (c *avroCoder) outlineField(f schema.AvroField, s *connect.Schema, index int) *OutlineField {
	field := &OutlineField{Name: f.Name(), Aliases: f.Aliases(), Type: c.outline(f.Type(), s), index: index, inOneof: -1}
	if f.HasDefault() {
		field.Default = func() (any, error) {
			data, err := f.Default()
			if err != nil {
				return nil, err
			}
			return c.read(newAvroReader(data), f.Type(), s)
		}
	}
	return field
}

// messageOutline takes the schema that schemaOf returns for m, which has the oneofs first.
func messageOutline(m protoreflect.MessageDescriptor, s *connect.Schema) *Outline {
	name := strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
	o, next := &Outline{Format: schema.Protobuf, Kind: RecordKind, Schema: s, Names: []string{name}}, 0
	for i := range m.Oneofs().Len() {
		if oneof := m.Oneofs().Get(i); !oneof.IsSynthetic() {
			for j := range oneof.Fields().Len() {
				o.add(messageField(oneof.Fields().Get(j), s.Fields[next].Schema.Fields[j].Schema, next, j))
			}
			next++
		}
	}
	for i := range m.Fields().Len() {
		if f := m.Fields().Get(i); realOneof(f) == nil {
			o.add(messageField(f, s.Fields[next].Schema, next, -1))
			next++
		}
	}
	return o
}

func messageField(f protoreflect.FieldDescriptor, s *connect.Schema, index, inOneof int) *OutlineField {
	field := &OutlineField{Name: string(f.Name()), Number: int(f.Number()), CanBeUnset: f.HasPresence(), index: index, inOneof: inOneof}
	var zero any
	var err error
	switch {
	case f.IsMap():
		field.Type = &Outline{Format: schema.Protobuf, Kind: MapKind, Schema: s, Parts: []*Outline{valueOutline(f.MapValue(), s.Items)}}
		zero = map[string]any{}
	case f.IsList():
		field.Type = &Outline{Format: schema.Protobuf, Kind: ArrayKind, Schema: s, Parts: []*Outline{valueOutline(f, s.Items)}}
		zero = []any{}
	default:
		field.Type = valueOutline(f, s)
		if isDeclared := f.HasDefault() && inOneof < 0; isDeclared || !f.HasPresence() {
			zero, err = connectScalar(f.Default().Interface(), s)
			if number, isEnum := zero.(protoreflect.EnumNumber); isEnum {
				zero = field.Type.symbols[int32(number)]
			}
		}
	}
	if zero != nil {
		field.Default = func() (any, error) { return zero, err }
	}
	return field
}

// valueOutline describes a singular field, or an element.
func valueOutline(f protoreflect.FieldDescriptor, s *connect.Schema) *Outline {
	o := &Outline{Format: schema.Protobuf, Kind: f.Kind().String(), Schema: s}
	switch {
	case f.Message() != nil && s.Type == connect.TypeStruct:
		return messageOutline(f.Message(), s)
	case f.Message() != nil:
		o.Kind = opaqueKind
	case f.Enum() != nil:
		o.numbers, o.symbols = map[string]int32{}, map[int32]string{}
		for i := f.Enum().Values().Len() - 1; i >= 0; i-- { // the first of several names counts
			symbol := f.Enum().Values().Get(i)
			o.numbers[string(symbol.Name())], o.symbols[int32(symbol.Number())] = int32(symbol.Number()), string(symbol.Name())
		}
	}
	return o
}
