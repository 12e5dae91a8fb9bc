package convert

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/decimal"
	"github.com/gregorhq/gregor/internal/service/schema"
)

var errNoPresence = errors.New("the value is null, which this Protobuf field cannot express; " +
	"use another converter, or set optional.for.nullables=false to write zeros and empty values instead")

func (c *protobufCoder) encode(b []byte, s *connect.Schema, value any) ([]byte, error) {
	v, err := c.toMessage(c.main, value)
	if err != nil {
		return nil, err
	}
	b = schema.AppendMessagePath(b, c.main)
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(b, v.Interface())
}

// toMessage converts a value to a message of type m. The value is either a struct or a map that has no schema.
func (c *protobufCoder) toMessage(m protoreflect.MessageDescriptor, value any) (protoreflect.Message, error) {
	message := dynamicpb.NewMessage(m)
	set := func(name string, s *connect.Schema, value any) error {
		if value == nil && s != nil && !(c.keepNull && s.Optional) {
			value = s.Default
		}
		f := m.Fields().ByName(protoreflect.Name(c.valid(name)))
		if value == nil {
			if f != nil && !f.HasPresence() && c.noZero {
				return fmt.Errorf("%s: %w", name, errNoPresence)
			}
			return nil
		}
		if f == nil {
			return fmt.Errorf("the message %s has no field %q", m.FullName(), name)
		}
		if err := c.setField(message, f, s, value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		return nil
	}
	switch v := value.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if err := set(name, nil, v[name]); err != nil {
				return nil, err
			}
		}
		return message, nil
	case *connect.Struct:
		for i, f := range v.Schema.Fields {
			union, isUnion := v.Values[i].(*connect.Struct)
			if isUnion && strings.HasPrefix(union.Schema.Name, protobufUnion) {
				for j, branch := range union.Schema.Fields {
					if err := set(branch.Name, nil, union.Values[j]); err != nil {
						return nil, err
					}
				}
				continue
			}
			if v.Values[i] == nil && f.Name == "extensions" && strings.HasPrefix(v.Schema.Name, "io.debezium.data.geometry.") {
				continue // null in every geometry, and means the same as an empty map
			}
			if err := set(f.Name, f.Schema, v.Values[i]); err != nil {
				return nil, err
			}
		}
		return message, nil
	}
	return nil, fmt.Errorf("a value of type %T does not match the message %s", value, m.FullName())
}

func (c *protobufCoder) setField(message protoreflect.Message, f protoreflect.FieldDescriptor, s *connect.Schema, value any) error {
	switch v := value.(type) {
	case []any:
		if f.IsList() {
			list := message.Mutable(f).List()
			for i, item := range v {
				converted, err := c.toField(f, itemsOf(s), item)
				if err != nil {
					return fmt.Errorf("[%d]: %w", i, err)
				}
				list.Append(converted)
			}
			return nil
		}
	case map[string]any, map[any]any:
		if f.IsMap() {
			entries := message.Mutable(f).Map()
			for _, key := range reflect.ValueOf(v).MapKeys() {
				k, err := c.toField(f.MapKey(), nil, key.Interface())
				if err != nil {
					return err
				}
				item, err := c.toField(f.MapValue(), itemsOf(s), reflect.ValueOf(v).MapIndex(key).Interface())
				if err != nil {
					return fmt.Errorf("%v: %w", key, err)
				}
				entries.Set(k.MapKey(), item)
			}
			return nil
		}
	}
	if f.IsList() || f.IsMap() {
		return fmt.Errorf("a value of type %T does not match a repeated field", value)
	}
	converted, err := c.toField(f, s, value)
	if err == nil {
		message.Set(f, converted)
	}
	return err
}

// toField converts a value for a field, or for an element of a repeated field.
func (c *protobufCoder) toField(f protoreflect.FieldDescriptor, s *connect.Schema, value any) (none protoreflect.Value, err error) {
	switch v := value.(type) {
	case nil:
		return none, errors.New("a Protobuf list or map cannot contain null; use another converter")
	case connect.Decimal, time.Time:
		if f.Message() != nil {
			return c.toLogicalMessage(f.Message(), s, v)
		}
		if d, ok := v.(connect.Decimal); ok && (f.Kind() == protoreflect.Uint64Kind || f.Kind() == protoreflect.Fixed64Kind) {
			if whole, exact := Rescale(d, 0); exact && whole.Unscaled.IsUint64() {
				return protoreflect.ValueOfUint64(whole.Unscaled.Uint64()), nil
			}
		}
	case int8, int16, int32, int64:
		n := reflect.ValueOf(v).Int()
		switch f.Kind() {
		case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
			if n == int64(int32(n)) {
				return protoreflect.ValueOfInt32(int32(n)), nil
			}
		case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
			return protoreflect.ValueOfInt64(n), nil
		case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
			if n == int64(uint32(n)) {
				return protoreflect.ValueOfUint32(uint32(n)), nil
			}
		case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
			if n >= 0 {
				return protoreflect.ValueOfUint64(uint64(n)), nil
			}
		}
	case float32:
		switch f.Kind() {
		case protoreflect.FloatKind:
			return protoreflect.ValueOfFloat32(v), nil
		case protoreflect.DoubleKind:
			return protoreflect.ValueOfFloat64(float64(v)), nil
		}
	case float64:
		if f.Kind() == protoreflect.DoubleKind {
			return protoreflect.ValueOfFloat64(v), nil
		}
	case bool:
		if f.Kind() == protoreflect.BoolKind {
			return protoreflect.ValueOfBool(v), nil
		}
	case string:
		switch f.Kind() {
		case protoreflect.StringKind:
			return protoreflect.ValueOfString(v), CheckUTF8(v)
		case protoreflect.EnumKind:
			symbol := f.Enum().Values().ByName(protoreflect.Name(v))
			if symbol == nil {
				return none, fmt.Errorf("%q is not a value of the enum %s", v, f.Enum().FullName())
			}
			return protoreflect.ValueOfEnum(symbol.Number()), nil
		}
	case []byte:
		if f.Kind() == protoreflect.BytesKind {
			return protoreflect.ValueOfBytes(v), nil
		}
	case *connect.Struct, map[string]any:
		if f.Message() != nil {
			message, err := c.toMessage(f.Message(), v)
			if err != nil {
				return none, err
			}
			return protoreflect.ValueOfMessage(message), nil
		}
	}
	return none, fmt.Errorf("the value %.100v of type %T does not match the Protobuf type %s", value, value, f.Kind())
}

// toLogicalMessage converts a decimal number, a date or a time.
func (c *protobufCoder) toLogicalMessage(m protoreflect.MessageDescriptor, s *connect.Schema, value any) (none protoreflect.Value, err error) {
	fields := make([]schema.Field, 0, 4)
	switch v := value.(type) {
	case connect.Decimal:
		fields = schema.AppendDecimalFields(fields, decimal.Number(v))
	case time.Time:
		for name, message := range messageTypes { // the value must be valid in its own type and in the message's
			if message[0] == string(m.FullName()) || s != nil && s.Name == name {
				if _, _, err := epochValue(&connect.Schema{Name: name}, v); err != nil {
					return none, err
				}
			}
		}
		fields = schema.AppendTimeFields(fields, m.FullName(), v)
	}
	message := dynamicpb.NewMessage(m)
	for _, field := range fields {
		f := m.Fields().ByName(protoreflect.Name(field.Name))
		if f == nil {
			return none, fmt.Errorf("a value of type %T does not match the message %s", value, m.FullName())
		}
		if err := c.setField(message, f, nil, field.Value); err != nil {
			return none, err
		}
	}
	return protoreflect.ValueOfMessage(message), nil
}
