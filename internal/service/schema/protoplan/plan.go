// Package protoplan decodes Protobuf messages whose types are known only at run time.
//
// The library does that with dynamicpb, which asks a descriptor about each field that it meets, and puts the value in a map. That
// costs several times as much as parsing JSON. This package asks once, and keeps the answers in a Plan for each message type. It
// decodes into a Tree, which refers to the encoded data and allocates nothing. Callers convert the tree, or write it as JSON.
//
// The library defines the results. The same data gives the same values or the same error as in proto.Unmarshal, and the same text
// as in protojson.
package protoplan

import (
	"encoding/json/jsontext"
	"math"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// Resolver finds extensions, and the types that a google.protobuf.Any can hold.
type Resolver interface {
	protoregistry.ExtensionTypeResolver
	protoregistry.MessageTypeResolver
}

// Plans makes and keeps the plans of one schema. It is safe for concurrent use.
type Plans struct {
	resolver Resolver

	mu         sync.Mutex
	messages   map[protoreflect.MessageDescriptor]*Plan
	enums      map[protoreflect.EnumDescriptor]map[protoreflect.EnumNumber]string
	extensions map[extensionKey]*Field
}

type extensionKey struct {
	of     *Plan
	number protowire.Number
}

// Plan describes a message type. It is immutable.
type Plan struct {
	Descriptor protoreflect.MessageDescriptor
	Fields     []Field // in the order of their declarations
	Oneofs     int     // without the synthetic ones of optional fields

	plans        *Plans
	dense        []*Field // by number, for the low numbers
	sparse       map[protowire.Number]*Field
	required     []*Field
	isExtendable bool
	form         form
}

// Field describes a field of a message type. It is immutable.
type Field struct {
	Kind                       protoreflect.Kind
	IsList, IsMap, HasPresence bool
	checksUTF8                 bool
	wireType                   protowire.Type // of a single value
	// rank is the field's index, or for a field of a oneof, that of the oneof's first field. So values of equal rank replace each other.
	rank int

	Message *Plan // of a message, a group or a map's entry; otherwise nil
	// Oneof is the index of the field's oneof, or -1. InOneof is the field's index in it.
	Oneof, InOneof int
	// Default is the value of an absent scalar, with the type that Tree.Scalar gives it.
	Default    any
	Descriptor protoreflect.FieldDescriptor

	symbols            map[protoreflect.EnumNumber]string
	isNull             bool   // its type is google.protobuf.NullValue
	jsonName, textName string // quoted, and followed by a colon
}

// Extensions come after the declared fields, and unknown fields last.
const extensionRank, unknownRank = math.MaxInt32 - 1, math.MaxInt32

// unknownField stands for all that a message type lacks.
var unknownField = &Field{rank: unknownRank, IsList: true, Oneof: -1}

// New returns an empty set of plans. The descriptors must not change while it is in use.
func New(resolver Resolver) *Plans {
	return &Plans{
		resolver:   resolver,
		messages:   map[protoreflect.MessageDescriptor]*Plan{},
		enums:      map[protoreflect.EnumDescriptor]map[protoreflect.EnumNumber]string{},
		extensions: map[extensionKey]*Field{},
	}
}

// Of returns the plan for a message type.
func (all *Plans) Of(m protoreflect.MessageDescriptor) *Plan {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.plan(m)
}

func (all *Plans) plan(m protoreflect.MessageDescriptor) *Plan {
	if known := all.messages[m]; known != nil {
		return known
	}
	fields := m.Fields()
	p := &Plan{Descriptor: m, Fields: make([]Field, fields.Len()), plans: all, isExtendable: m.ExtensionRanges().Len() > 0}
	all.messages[m] = p // before its fields, which can refer to it
	p.dense = make([]*Field, 2*fields.Len()+16)
	p.sparse = map[protowire.Number]*Field{}
	for i := range p.Fields {
		f := &p.Fields[i]
		*f = all.field(fields.Get(i))
		if number := f.Descriptor.Number(); int(number) < len(p.dense) {
			p.dense[number] = f
		} else {
			p.sparse[number] = f
		}
		p.Oneofs = max(p.Oneofs, f.Oneof+1)
	}
	required := m.RequiredNumbers()
	for i := range required.Len() {
		p.required = append(p.required, p.declared(required.Get(i)))
	}
	p.form = formOf(p)
	return p
}

func (all *Plans) field(d protoreflect.FieldDescriptor) Field {
	f := Field{Descriptor: d, Kind: d.Kind(), IsList: d.IsList(), IsMap: d.IsMap(), HasPresence: d.HasPresence(), Oneof: -1}
	f.rank = d.Index()
	f.wireType = wireTypeOf(f.Kind)
	f.checksUTF8 = f.Kind == protoreflect.StringKind && requiresUTF8(d)
	f.jsonName, f.textName = memberName(d.JSONName()), memberName(d.TextName())
	if oneof := d.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
		f.rank = oneof.Fields().Get(0).Index()
		f.Oneof, f.InOneof = oneof.Index(), d.Index()-f.rank
	}
	if d.Enum() != nil {
		f.symbols = all.symbols(d.Enum())
		f.isNull = d.Enum().FullName() == "google.protobuf.NullValue"
	}
	if d.Message() != nil {
		f.Message = all.plan(d.Message())
	} else {
		f.Default = d.Default().Interface()
	}
	return f
}

func wireTypeOf(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}

func requiresUTF8(d protoreflect.FieldDescriptor) bool {
	if feature, ok := d.(interface{ EnforceUTF8() bool }); ok && d.Syntax() == protoreflect.Editions {
		return feature.EnforceUTF8()
	}
	return d.Syntax() == protoreflect.Proto3
}

// memberName returns "" for a name that is not UTF-8, which the option json_name can give.
func memberName(name string) string {
	quoted, err := jsontext.AppendQuote(nil, name)
	if err != nil {
		return ""
	}
	return string(quoted) + ":"
}

func (all *Plans) symbols(enum protoreflect.EnumDescriptor) map[protoreflect.EnumNumber]string {
	if known := all.enums[enum]; known != nil {
		return known
	}
	symbols := map[protoreflect.EnumNumber]string{}
	for i := enum.Values().Len() - 1; i >= 0; i-- { // the first of several names counts
		symbol := enum.Values().Get(i)
		symbols[symbol.Number()] = string(symbol.Name())
	}
	all.enums[enum] = symbols
	return symbols
}

// Symbol returns the name of a number in the field's enum, or "".
func (f *Field) Symbol(number protoreflect.EnumNumber) string { return f.symbols[number] }

// declared returns the field with a number, or nil.
func (p *Plan) declared(number protowire.Number) *Field {
	if int(number) < len(p.dense) {
		return p.dense[number]
	}
	return p.sparse[number]
}

// extension returns the extension with a number, or unknownField.
func (p *Plan) extension(number protowire.Number) *Field {
	if !p.isExtendable || !p.Descriptor.ExtensionRanges().Has(number) {
		return unknownField
	}
	all, key := p.plans, extensionKey{p, number}
	all.mu.Lock()
	defer all.mu.Unlock()
	if known := all.extensions[key]; known != nil {
		return known
	}
	found, err := all.resolver.FindExtensionByNumber(p.Descriptor.FullName(), number)
	if err != nil {
		return unknownField
	}
	f := all.field(found.TypeDescriptor())
	f.rank = extensionRank
	all.extensions[key] = &f
	return &f
}
