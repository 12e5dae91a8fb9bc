package convert

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/service/schema/protoplan"
)

func (p protobuf) open(s *schema.Schema, kept *cost) (coder, error) {
	file, err := s.Protobuf()
	if err != nil {
		return nil, err
	}
	if file.Messages().Len() == 0 {
		return nil, errors.New("the Protobuf schema has no message")
	}
	c := &protobufCoder{protobuf: p, file: file, kept: kept, schemas: map[protoreflect.FullName]*connect.Schema{}}
	c.plans = protoplan.New(protoregistry.GlobalTypes)
	c.main = file.Messages().Get(0)
	c.connect, err = c.schemaOfMain(c.main)
	return c, err
}

// protobufCoder implements coder.
type protobufCoder struct {
	protobuf
	file    protoreflect.FileDescriptor
	main    protoreflect.MessageDescriptor // the message for the values that the converter writes
	connect *connect.Schema                // the schema of the last value read; initially that of main
	schemas map[protoreflect.FullName]*connect.Schema
	plans   *protoplan.Plans
	plan    *protoplan.Plan // of the last value read, or nil
	spent   cost            // the estimated memory use of the schema that is being created
	kept    *cost           // the estimated memory use of all schemas that the converter caches
}

func (c *protobufCoder) record() string          { return string(c.main.FullName()) }
func (c *protobufCoder) schema() *connect.Schema { return c.connect }

// schemaOfMain returns the schema for a value's top-level message.
func (c *protobufCoder) schemaOfMain(m protoreflect.MessageDescriptor) (*connect.Schema, error) {
	if s := c.schemas[m.FullName()]; s != nil {
		return s, nil
	}
	c.spent = 0
	s, err := c.schemaOf(m, nil)
	*c.kept += c.spent
	if err == nil {
		c.schemas[m.FullName()] = s
	}
	return s, err
}

// schemaOf returns the schema for a message. outer lists the names of the enclosing messages.
func (c *protobufCoder) schemaOf(m protoreflect.MessageDescriptor, outer []protoreflect.FullName) (*connect.Schema, error) {
	if slices.Contains(outer, m.FullName()) {
		return nil, fmt.Errorf("the message %s contains itself, which connectors do not support", m.FullName())
	}
	if len(outer) > maxNesting {
		return nil, errNesting
	}
	outer = append(outer[:len(outer):len(outer)], m.FullName())
	s := &connect.Schema{Type: connect.TypeStruct, Name: string(m.Name()), Fields: []connect.Field{}}
	if c.enhanced {
		s.Name = string(m.FullName())
	}
	meta, size := metaOf(m)
	if err := c.spent.add(size); err != nil {
		return nil, err
	}
	if _, isLogical := messageTypes[meta[metaName]]; meta[metaName] != "" && !isLogical {
		s.Name = meta[metaName]
	}
	for i := range m.Oneofs().Len() {
		union := m.Oneofs().Get(i)
		if union.IsSynthetic() {
			continue
		}
		inner := &connect.Schema{Type: connect.TypeStruct, Name: protobufUnion + string(union.Name()), Optional: true}
		for j := range union.Fields().Len() {
			f, err := c.fieldOf(union.Fields().Get(j), outer)
			if err != nil {
				return nil, err
			}
			inner.Fields = append(inner.Fields, f)
		}
		s.Fields = append(s.Fields, connect.Field{Name: unionField(union), Schema: inner})
	}
	for i := range m.Fields().Len() {
		if f := m.Fields().Get(i); realOneof(f) == nil {
			field, err := c.fieldOf(f, outer)
			if err != nil {
				return nil, err
			}
			s.Fields = append(s.Fields, field)
		}
	}
	return s, nil
}

// realOneof returns the oneof that a field belongs to, or nil. It ignores the synthetic oneofs that Protobuf creates
// for optional fields.
func realOneof(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if union := f.ContainingOneof(); union != nil && !union.IsSynthetic() {
		return union
	}
	return nil
}

// unionField returns the name of the struct field that represents a oneof.
func unionField(union protoreflect.OneofDescriptor) string {
	return string(union.Name()) + "_" + strconv.Itoa(union.Index())
}

func (c *protobufCoder) fieldOf(f protoreflect.FieldDescriptor, outer []protoreflect.FullName) (connect.Field, error) {
	s, err := c.typeOfField(f, f, outer)
	if err != nil {
		return connect.Field{}, fmt.Errorf("%s: %w", f.Name(), err)
	}
	if f.IsList() {
		s.Optional = true
		s = &connect.Schema{Type: connect.TypeArray, Items: s}
	}
	s.Optional = !c.optional || f.HasPresence() || f.IsList()
	if s.Parameters == nil {
		s.Parameters = map[string]string{}
	}
	s.Parameters[protobufTag] = strconv.Itoa(int(f.Number()))
	return connect.Field{Name: string(f.Name()), Schema: s}, nil
}

// typeOfField returns the schema for a field, or for its elements if it is repeated. declared is the field that has
// the options: the map field if f is the value of a map's entry, and otherwise f.
func (c *protobufCoder) typeOfField(f, declared protoreflect.FieldDescriptor, outer []protoreflect.FullName) (*connect.Schema, error) {
	meta, size := metaOf(declared)
	if f.Enum() != nil {
		size += partCost * f.Enum().Values().Len()
	}
	if err := c.spent.add(partCost + size); err != nil {
		return nil, err
	}
	if f.IsMap() {
		keys, err := c.typeOfField(f.MapKey(), f.MapKey(), outer)
		if err != nil {
			return nil, err
		}
		items, err := c.typeOfField(f.MapValue(), f, outer)
		return &connect.Schema{Type: connect.TypeMap, Keys: keys, Items: items}, err
	}
	s, err := c.typeOfValue(f, meta, outer)
	if _, isLogical := messageTypes[meta[metaName]]; err != nil || isLogical || f.Message() != nil {
		return s, err
	}
	s.Name = cmp.Or(meta[metaName], s.Name)
	for key, value := range meta {
		if name, ok := strings.CutPrefix(key, metaParameter); ok {
			if s.Parameters == nil {
				s.Parameters = map[string]string{}
			}
			s.Parameters[name] = value
		}
	}
	return s, nil
}

// typeOfValue returns the schema for one value of a field that is not a map. meta is the result of metaOf.
func (c *protobufCoder) typeOfValue(f protoreflect.FieldDescriptor, meta map[string]string, outer []protoreflect.FullName) (*connect.Schema, error) {
	switch f.Kind() {
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		for _, t := range []connect.Type{connect.TypeInt8, connect.TypeInt16} {
			if meta["connect.type"] == typeNames[t] {
				return &connect.Schema{Type: t}, nil
			}
		}
		return &connect.Schema{Type: connect.TypeInt32}, nil
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		if c.exact {
			return unsignedSchema(), nil
		}
	case protoreflect.FloatKind:
		return &connect.Schema{Type: connect.TypeFloat32}, nil
	case protoreflect.DoubleKind:
		return &connect.Schema{Type: connect.TypeFloat64}, nil
	case protoreflect.BoolKind:
		return &connect.Schema{Type: connect.TypeBoolean}, nil
	case protoreflect.StringKind:
		return &connect.Schema{Type: connect.TypeString}, nil
	case protoreflect.BytesKind:
		return &connect.Schema{Type: connect.TypeBytes}, nil
	case protoreflect.EnumKind:
		name := string(f.Enum().Name())
		s := &connect.Schema{Type: connect.TypeString, Name: name, Parameters: map[string]string{protobufEnum: name}}
		for i := range f.Enum().Values().Len() {
			symbol := f.Enum().Values().Get(i)
			s.Parameters[protobufEnum+"."+string(symbol.Name())] = strconv.Itoa(int(symbol.Number()))
		}
		return s, nil
	case protoreflect.MessageKind, protoreflect.GroupKind:
		switch string(f.Message().FullName()) {
		case messageTypes[connect.DecimalName][0]:
			scale, _ := strconv.Atoi(meta["scale"])
			s := connect.DecimalSchema(scale)
			if c.isReader && meta["scale"] == "" { // each value has its own
				delete(s.Parameters, connect.ScaleParameter)
			}
			if meta["precision"] != "" {
				s.Parameters[precisionParameter] = meta["precision"]
			}
			return s, nil
		case messageTypes[connect.DateName][0]:
			return connect.DateSchema(), nil
		case messageTypes[connect.TimeName][0]:
			return connect.TimeSchema(), nil
		case messageTypes[connect.TimestampName][0]:
			if c.exact {
				return fineTimestamp("nanos"), nil
			}
			return connect.TimestampSchema(), nil
		}
		if c.exact && (isJSONMessage(f.Message()) || slices.Contains(outer, f.Message().FullName())) {
			return recursiveSchema(), nil
		}
		return c.schemaOf(f.Message(), outer)
	}
	return &connect.Schema{Type: connect.TypeInt64}, nil
}

// metaOf returns the parameters in the confluent.field_meta or confluent.message_meta option, and the size of all options.
func metaOf(f protoreflect.Descriptor) (params map[string]string, size int) {
	options, err := proto.Marshal(f.Options())
	if err != nil || len(options) == 0 {
		return nil, 0
	}
	params = map[string]string{}
	eachBytes(options, fieldMeta, func(meta []byte) {
		eachBytes(meta, metaParams, func(entry []byte) {
			var pair [3]string
			for i := range pair {
				eachBytes(entry, protowire.Number(i), func(text []byte) { pair[i] = string(text) })
			}
			params[pair[1]] = pair[2]
		})
	})
	return params, len(options)
}

// eachBytes calls visit with the content of each field that has the given number and is length-delimited (bytes, a
// string or a message).
func eachBytes(message []byte, number protowire.Number, visit func([]byte)) {
	for len(message) > 0 {
		n, t, size := protowire.ConsumeTag(message)
		if size < 0 {
			return
		}
		message = message[size:]
		if size = protowire.ConsumeFieldValue(n, t, message); size < 0 {
			return
		}
		if n == number && t == protowire.BytesType {
			content, _ := protowire.ConsumeBytes(message)
			visit(content)
		}
		message = message[size:]
	}
}
