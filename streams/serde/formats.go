package serde

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"

	"google.golang.org/protobuf/proto"
)

// JSON returns a serde that uses encoding/json.
func JSON[T any]() Serde[T] {
	s := New(
		func(dst []byte, v T) ([]byte, error) {
			b, err := json.Marshal(v)
			if err != nil {
				return nil, fmt.Errorf("serde: encode JSON: %w", err)
			}
			return append(dst, b...), nil
		},
		func(b []byte) (v T, err error) {
			if err = json.Unmarshal(b, &v); err != nil {
				err = fmt.Errorf("serde: decode JSON: %w", err)
			}
			return v, err
		})
	return described[T]{s, func() Format { return Format{Name: "json", Fields: jsonFields(reflect.TypeFor[T](), "", nil)} }}
}

// Proto returns a serde for Protobuf messages. T is a pointer type such as *pb.Order. The encoding is deterministic, so
// that equal keys encode to equal bytes. No schema registry header is written.
func Proto[T proto.Message]() Serde[T] {
	var zero T
	s := New(
		func(dst []byte, v T) ([]byte, error) {
			return proto.MarshalOptions{Deterministic: true}.MarshalAppend(dst, v)
		},
		func(b []byte) (T, error) {
			v := zero.ProtoReflect().New().Interface().(T)
			return v, proto.Unmarshal(b, v)
		})
	return described[T]{s, protoFormatOf[T]}
}

// Binary returns a serde for a type T that implements encoding.BinaryMarshaler, where *T implements
// encoding.BinaryUnmarshaler.
func Binary[T encoding.BinaryMarshaler, P interface {
	*T
	encoding.BinaryUnmarshaler
}]() Serde[T] {
	return New(
		func(dst []byte, v T) ([]byte, error) {
			b, err := v.MarshalBinary()
			return append(dst, b...), err
		},
		func(b []byte) (v T, err error) {
			err = P(&v).UnmarshalBinary(b)
			return v, err
		})
}

// Default returns the default serde for T, which topologies use if none is set. The following types have a default:
// string, []byte, int32, int64, float32, float64, struct{}, pointers to a string or to one of these numbers (see
// [Nullable]), and Protobuf messages.
func Default[T any]() (Serde[T], bool) {
	for _, s := range []any{String, Bytes, Int32, Int64, Float32, Float64, Void,
		Nullable(String), Nullable(Int32), Nullable(Int64), Nullable(Float32), Nullable(Float64)} {
		if s, ok := s.(Serde[T]); ok {
			return s, true
		}
	}
	t := reflect.TypeFor[T]()
	if t.Kind() == reflect.Pointer && t.Implements(reflect.TypeFor[proto.Message]()) {
		s := New(
			func(dst []byte, v T) ([]byte, error) {
				return proto.MarshalOptions{Deterministic: true}.MarshalAppend(dst, any(v).(proto.Message))
			},
			func(b []byte) (T, error) {
				v := reflect.New(t.Elem()).Interface()
				return v.(T), proto.Unmarshal(b, v.(proto.Message))
			})
		return described[T]{s, protoFormatOf[T]}, true
	}
	return nil, false
}
