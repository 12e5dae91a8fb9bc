// Package serde encodes and decodes the keys and values of Kafka records.
//
// The built-in serdes write the same bytes as those of Java's Kafka Streams. [JSON], [Proto] and [Binary] use common
// formats. [New] makes a serde from two functions. The subpackages avro, protobuf and jsonschema use a schema registry.
//
// Serdes are not called for nulls. To handle nulls in a topology, use [Nullable].
package serde

import (
	"encoding/binary"
	"fmt"
	"math"
	"unicode/utf8"
)

// A Serde encodes and decodes values of one type (Java's Serde).
//
// Encode appends the encoding of v to dst and returns the extended slice. Decode must not keep a reference to b.
type Serde[T any] interface {
	Encode(dst []byte, v T) ([]byte, error)
	Decode(b []byte) (T, error)
}

// The built-in serdes, with their Java counterparts.
var (
	String  Serde[string]   = stringSerde{}     // Serdes.String: UTF-8
	Bytes   Serde[[]byte]   = bytesSerde{}      // Serdes.ByteArray: the bytes themselves
	Int32   Serde[int32]    = fixed[int32]{4}   // Serdes.Integer: 4 bytes, big-endian
	Int64   Serde[int64]    = fixed[int64]{8}   // Serdes.Long: 8 bytes, big-endian
	Float32 Serde[float32]  = fixed[float32]{4} // Serdes.Float: IEEE 754, big-endian
	Float64 Serde[float64]  = fixed[float64]{8} // Serdes.Double: IEEE 754, big-endian
	Void    Serde[struct{}] = voidSerde{}       // Serdes.Void: no bytes
)

type stringSerde struct{}

func (stringSerde) Encode(dst []byte, v string) ([]byte, error) { return append(dst, v...), nil }

// Decode returns an error for invalid UTF-8. Java silently replaces the invalid bytes. If Decode kept them, Go and Java
// programs would get different strings from the same record.
func (stringSerde) Decode(b []byte) (string, error) {
	if !utf8.Valid(b) {
		return "", fmt.Errorf("serde: string of %d bytes is not valid UTF-8", len(b))
	}
	return string(b), nil
}

type bytesSerde struct{}

func (bytesSerde) Encode(dst []byte, v []byte) ([]byte, error) { return append(dst, v...), nil }
func (bytesSerde) Decode(b []byte) ([]byte, error)             { return append([]byte{}, b...), nil }

type voidSerde struct{}

func (voidSerde) Encode(dst []byte, _ struct{}) ([]byte, error) { return dst, nil }
func (voidSerde) Decode([]byte) (struct{}, error)               { return struct{}{}, nil }

type fixed[T int32 | int64 | float32 | float64] struct{ width int }

func (f fixed[T]) Encode(dst []byte, v T) ([]byte, error) {
	switch v := any(v).(type) {
	case int32:
		return binary.BigEndian.AppendUint32(dst, uint32(v)), nil
	case int64:
		return binary.BigEndian.AppendUint64(dst, uint64(v)), nil
	case float32:
		return binary.BigEndian.AppendUint32(dst, math.Float32bits(v)), nil
	case float64:
		return binary.BigEndian.AppendUint64(dst, math.Float64bits(v)), nil
	}
	panic("unreachable: the constraint names every type")
}

func (f fixed[T]) Decode(b []byte) (v T, err error) {
	if len(b) != f.width {
		return v, fmt.Errorf("serde: %T needs %d bytes, got %d", v, f.width, len(b))
	}
	switch p := any(&v).(type) {
	case *int32:
		*p = int32(binary.BigEndian.Uint32(b))
	case *int64:
		*p = int64(binary.BigEndian.Uint64(b))
	case *float32:
		*p = math.Float32frombits(binary.BigEndian.Uint32(b))
	case *float64:
		*p = math.Float64frombits(binary.BigEndian.Uint64(b))
	}
	return v, nil
}

// Nullable returns a serde for pointers that maps nil to null. With this serde, the functions you pass to operators
// also receive null values.
func Nullable[T any](s Serde[T]) Serde[*T] {
	if remote, ok := s.(Remote[T]); ok {
		return nullableRemote[T]{nullable[T]{s}, remote}
	}
	return nullable[T]{s}
}

type nullable[T any] struct{ of Serde[T] }

func (n nullable[T]) Encode(dst []byte, v *T) ([]byte, error) {
	if v == nil {
		return nil, fmt.Errorf("serde: cannot encode a nil pointer")
	}
	return n.of.Encode(dst, *v)
}

func (n nullable[T]) Decode(b []byte) (*T, error) {
	v, err := n.of.Decode(b)
	if err != nil {
		return nil, err
	}
	return &v, nil
}

// New returns a serde that uses the given functions.
func New[T any](encode func(dst []byte, v T) ([]byte, error), decode func(b []byte) (T, error)) Serde[T] {
	return pair[T]{encode, decode}
}

type pair[T any] struct {
	encode func([]byte, T) ([]byte, error)
	decode func([]byte) (T, error)
}

func (p pair[T]) Encode(dst []byte, v T) ([]byte, error) { return p.encode(dst, v) }
func (p pair[T]) Decode(b []byte) (T, error)             { return p.decode(b) }
