package protobuf

// Protobuf's decoder does not know the writer's schema. If a field has changed its type, the decoder cuts an int64 down
// to an int32, reads a sint32 as another number, or leaves the field zero, all without an error. So if the two schemas
// disagree about any field, the serde first decodes the data with the writer's schema, and checks the values.

import (
	"fmt"
	"math"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/streams/serde/internal/remote"
)

func resolve[T proto.Message](writer *schema.Schema, own protoreflect.MessageType) (remote.Decoder[T], error) {
	file, err := writer.Protobuf()
	if err != nil {
		return nil, err
	}
	name := own.Descriptor().FullName()
	counterpart := findMessage(file.Messages(), name)
	needsCheck := counterpart != nil && hasRetypedField(counterpart, own.Descriptor(), map[pair]bool{})
	return func(data []byte) (v T, err error) {
		written, data, err := schema.CutMessagePath(file, data)
		if err != nil {
			return v, err
		}
		if written.FullName() != name {
			return v, fmt.Errorf("the message is a %s, but the serde reads %s", written.FullName(), name)
		}
		if needsCheck {
			original := dynamicpb.NewMessage(written)
			if err := proto.Unmarshal(data, original); err != nil {
				return v, err
			}
			if err := checkMessage(original, own.Descriptor()); err != nil {
				return v, err
			}
		}
		v = own.New().Interface().(T)
		// Unknown fields would be written again, under a schema that does not describe them.
		return v, proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, v)
	}, nil
}

type pair struct{ writer, own protoreflect.FullName }

func hasRetypedField(writer, own protoreflect.MessageDescriptor, seen map[pair]bool) bool {
	key := pair{writer.FullName(), own.FullName()}
	if seen[key] {
		return false
	}
	seen[key] = true
	for i := range writer.Fields().Len() {
		from := writer.Fields().Get(i)
		to := own.Fields().ByNumber(from.Number())
		switch {
		case to == nil:
		case from.Kind() != to.Kind(), isRepeated(from) && !isRepeated(to):
			return true
		case from.Message() != nil && hasRetypedField(from.Message(), to.Message(), seen):
			return true
		}
	}
	return false
}

func isRepeated(field protoreflect.FieldDescriptor) bool {
	return field.Cardinality() == protoreflect.Repeated
}

func checkMessage(message protoreflect.Message, own protoreflect.MessageDescriptor) error {
	for from, value := range message.Range {
		if err := checkField(from, own, value); err != nil {
			return err
		}
	}
	return nil
}

func checkField(from protoreflect.FieldDescriptor, own protoreflect.MessageDescriptor, value protoreflect.Value) error {
	to := own.Fields().ByNumber(from.Number())
	switch {
	case to == nil:
	case isRepeated(from) && !isRepeated(to):
		return fmt.Errorf("field %s: cannot read a repeated field into a single value", to.FullName())
	case from.IsList():
		for i := range value.List().Len() {
			if err := checkValue(from, to, value.List().Get(i)); err != nil {
				return err
			}
		}
	case from.IsMap() && to.Kind() == protoreflect.MessageKind:
		for key, item := range value.Map().Range {
			if err := checkField(from.MapKey(), to.Message(), key.Value()); err != nil {
				return err
			}
			if err := checkField(from.MapValue(), to.Message(), item); err != nil {
				return err
			}
		}
	default:
		return checkValue(from, to, value)
	}
	return nil
}

// encodings describes the types that share their encoding with others, and the numbers that they hold.
var encodings = map[protoreflect.Kind]struct {
	name string
	min  int64
	max  uint64
}{
	protoreflect.BoolKind:     {"varint", 0, 1},
	protoreflect.EnumKind:     {"varint", math.MinInt32, math.MaxInt32},
	protoreflect.Int32Kind:    {"varint", math.MinInt32, math.MaxInt32},
	protoreflect.Int64Kind:    {"varint", math.MinInt64, math.MaxInt64},
	protoreflect.Uint32Kind:   {"varint", 0, math.MaxUint32},
	protoreflect.Uint64Kind:   {"varint", 0, math.MaxUint64},
	protoreflect.Sint32Kind:   {"zigzag", math.MinInt32, math.MaxInt32},
	protoreflect.Sint64Kind:   {"zigzag", math.MinInt64, math.MaxInt64},
	protoreflect.Fixed32Kind:  {"fixed32", 0, math.MaxUint32},
	protoreflect.Sfixed32Kind: {"fixed32", math.MinInt32, math.MaxInt32},
	protoreflect.Fixed64Kind:  {"fixed64", 0, math.MaxUint64},
	protoreflect.Sfixed64Kind: {"fixed64", math.MinInt64, math.MaxInt64},
	protoreflect.StringKind:   {name: "bytes"},
	protoreflect.BytesKind:    {name: "bytes"},
}

func checkValue(from, to protoreflect.FieldDescriptor, value protoreflect.Value) error {
	target, isShared := encodings[to.Kind()]
	switch {
	case from.Kind() == to.Kind() && from.Message() != nil:
		return checkMessage(value.Message(), to.Message())
	case from.Kind() == to.Kind():
		return nil
	case !isShared || encodings[from.Kind()].name != target.name:
		return fmt.Errorf("field %s: cannot read %v into %v", to.FullName(), from.Kind(), to.Kind())
	}
	holds := func(n int64) bool { return n >= target.min && (n < 0 || uint64(n) <= target.max) }
	fits := true
	switch value.Interface().(type) {
	case int32, int64:
		fits = holds(value.Int())
	case protoreflect.EnumNumber:
		fits = holds(int64(value.Enum()))
	case uint32, uint64:
		fits = value.Uint() <= target.max
	}
	if !fits {
		return fmt.Errorf("field %s: the value %v does not fit %v", to.FullName(), value, to.Kind())
	}
	return nil
}
