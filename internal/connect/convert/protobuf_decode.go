package convert

import (
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/service/schema"
)

func (c *protobufCoder) decode(data []byte) (any, error) {
	m, data, err := schema.CutMessagePath(c.file, data)
	if err != nil {
		return nil, err
	}
	value, _, err := c.decodeMessage(m, data)
	return value, err
}

// decodeMessage also returns the numbers of the fields that it has skipped.
func (c *protobufCoder) decodeMessage(m protoreflect.MessageDescriptor, data []byte) (value any, unknown []int, err error) {
	if c.connect, err = c.schemaOfMain(m); err != nil {
		return nil, nil, err
	}
	message := dynamicpb.NewMessage(m)
	if err := proto.Unmarshal(data, message); err != nil {
		return nil, nil, err
	}
	r := &protobufReader{spent: costOf(data), isReader: c.isReader}
	value, err = r.message(message, c.connect)
	return value, r.unknown, err
}

// protobufReader converts messages to structs.
type protobufReader struct {
	spent    cost
	isReader bool  // see Reader
	unknown  []int // the numbers of skipped fields, at any depth
}

// skip notes the fields that a message's schema lacks.
func (r *protobufReader) skip(fields []byte) {
	const mostUnknown = 64
	for len(fields) > 0 && len(r.unknown) < mostUnknown {
		number, _, size := protowire.ConsumeField(fields)
		if size < 0 {
			return
		}
		if !slices.Contains(r.unknown, int(number)) {
			r.unknown = append(r.unknown, int(number))
		}
		fields = fields[size:]
	}
}

// message returns a struct for a message. The struct's fields are in the order that schemaOf gives them: first the
// oneofs, then the other fields.
func (r *protobufReader) message(message protoreflect.Message, s *connect.Schema) (any, error) {
	if err := r.spent.add(fieldCost * (1 + len(s.Fields))); err != nil {
		return nil, err
	}
	if r.isReader {
		r.skip(message.GetUnknown())
	} else if number, _, size := protowire.ConsumeTag(message.GetUnknown()); size > 0 {
		return nil, fmt.Errorf("field number %d: %w", number, errNoField)
	}
	result := connect.NewStruct(s)
	m := message.Descriptor()
	next := 0
	for i := range m.Oneofs().Len() {
		if m.Oneofs().Get(i).IsSynthetic() {
			continue
		}
		var err error
		if result.Values[next], err = r.union(message, m.Oneofs().Get(i), s.Fields[next].Schema); err != nil {
			return nil, err
		}
		next++
	}
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if realOneof(f) != nil {
			continue
		}
		if !f.HasPresence() || message.Has(f) {
			value, err := r.field(f, message.Get(f), s.Fields[next].Schema)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", f.Name(), err)
			}
			result.Values[next] = value
		}
		next++
	}
	return result, nil
}

// union returns a struct that holds whichever field of the oneof is set, or nil if none is.
func (r *protobufReader) union(message protoreflect.Message, union protoreflect.OneofDescriptor, s *connect.Schema) (any, error) {
	set := message.WhichOneof(union)
	if set == nil {
		return nil, nil
	}
	if err := r.spent.add(fieldCost * (1 + len(s.Fields))); err != nil {
		return nil, err
	}
	result := connect.NewStruct(s)
	for i := range union.Fields().Len() {
		if union.Fields().Get(i) != set {
			continue
		}
		value, err := r.field(set, message.Get(set), s.Fields[i].Schema)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", set.Name(), err)
		}
		result.Values[i] = value
	}
	return result, nil
}

func (r *protobufReader) field(f protoreflect.FieldDescriptor, v protoreflect.Value, s *connect.Schema) (any, error) {
	switch {
	case f.IsList():
		list := make([]any, v.List().Len())
		for i := range list {
			var err error
			if list[i], err = r.single(f, v.List().Get(i), s.Items); err != nil {
				return nil, fmt.Errorf("[%d]: %w", i, err)
			}
		}
		return list, nil
	case f.IsMap():
		object, entries := map[string]any{}, map[any]any{}
		var failure error
		v.Map().Range(func(k protoreflect.MapKey, item protoreflect.Value) bool {
			key, err := r.single(f.MapKey(), k.Value(), s.Keys)
			var value any
			if err == nil {
				value, err = r.single(f.MapValue(), item, s.Items)
			}
			if name, ok := key.(string); ok {
				object[name] = value
			} else {
				entries[key] = value
			}
			failure = err
			return err == nil
		})
		if s.Keys.Type == connect.TypeString {
			return object, failure
		}
		return entries, failure
	}
	return r.single(f, v, s)
}

// single converts the value of a singular field, or one element of a repeated field.
func (r *protobufReader) single(f protoreflect.FieldDescriptor, v protoreflect.Value, s *connect.Schema) (any, error) {
	switch value := v.Interface().(type) {
	case int32:
		switch s.Type {
		case connect.TypeInt8:
			return int8(value), checkRange(s, int64(value))
		case connect.TypeInt16:
			return int16(value), checkRange(s, int64(value))
		}
		return value, nil
	case uint32:
		return int64(value), nil
	case uint64:
		if s.Name == connect.DecimalName {
			return connect.Decimal{Unscaled: new(big.Int).SetUint64(value)}, nil
		}
		if value > math.MaxInt64 {
			return nil, fmt.Errorf("the number %d is out of range for int64, the largest integer type of connectors", value)
		}
		return int64(value), nil
	case protoreflect.EnumNumber:
		if symbol := f.Enum().Values().ByNumber(value); symbol != nil {
			return string(symbol.Name()), nil
		}
		return strconv.Itoa(int(value)), nil // the value was added to the enum in a newer schema
	case protoreflect.Message:
		if s.Type == connect.TypeString { // see recursiveName
			return messageText(value)
		}
		if _, isLogical := messageTypes[s.Name]; isLogical && s.Type != connect.TypeStruct {
			return r.logicalMessage(value, s)
		}
		return r.message(value, s)
	default: // bool, int64, float32, float64, string and []byte
		return value, nil
	}
}

func (r *protobufReader) logicalMessage(message protoreflect.Message, s *connect.Schema) (any, error) {
	numbers := map[string]int{}
	var unscaled []byte
	message.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch value := v.Interface().(type) {
		case int32:
			numbers[string(f.Name())] = int(value)
		case int64:
			numbers[string(f.Name())] = int(value)
		case []byte:
			unscaled = value
		}
		return true
	})
	if s.Name != connect.DecimalName {
		return schema.TimeOf(message.Descriptor().FullName(), numbers)
	}
	d := DecimalOf(unscaled, numbers["scale"])
	if r.isReader {
		if err := r.spent.add(max(d.Scale, -d.Scale)); err != nil { // its text has that many digits
			return nil, err
		}
	}
	scale, err := scaleOf(s)
	if err != nil && r.isReader {
		return d, nil
	} else if err != nil {
		return nil, err
	}
	result, ok := Rescale(d, scale)
	if !ok && r.isReader {
		return d, nil
	} else if !ok {
		return nil, fmt.Errorf("the decimal number %s has more than %d decimal places, which is the scale in the schema", d, scale)
	}
	return result, nil
}
