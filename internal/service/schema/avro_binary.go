package schema

import (
	"encoding/binary"
	"math"
)

// This file is Avro's binary encoding. The JSON forms in this package and the converters of connectors both build on it.

// AvroReader reads the primitive values of Avro's binary encoding. Its methods return ErrMismatch if the data ends too
// early. The bytes that they return are part of the data.
type AvroReader struct {
	Rest []byte // the data that has not been read
}

// Fixed reads n bytes.
func (r *AvroReader) Fixed(n int64) ([]byte, error) {
	if n < 0 || n > int64(len(r.Rest)) {
		return nil, ErrMismatch
	}
	b := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return b, nil
}

// Bool reads a boolean.
func (r *AvroReader) Bool() (bool, error) {
	b, err := r.Fixed(1)
	return err == nil && b[0] != 0, err
}

// Long reads an int or a long.
func (r *AvroReader) Long() (int64, error) {
	v, n := binary.Varint(r.Rest)
	if n <= 0 {
		return 0, ErrMismatch
	}
	r.Rest = r.Rest[n:]
	return v, nil
}

// Index reads the position of an enum's symbol or a union's branch, which must be less than length.
func (r *AvroReader) Index(length int) (int, error) {
	n, err := r.Long()
	if err != nil || n < 0 || n >= int64(length) {
		return 0, ErrMismatch
	}
	return int(n), nil
}

// Float reads a float.
func (r *AvroReader) Float() (float32, error) {
	b, err := r.Fixed(4)
	if err != nil {
		return 0, err
	}
	return math.Float32frombits(binary.LittleEndian.Uint32(b)), nil
}

// Double reads a double.
func (r *AvroReader) Double() (float64, error) {
	b, err := r.Fixed(8)
	if err != nil {
		return 0, err
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(b)), nil
}

// Bytes reads bytes or a string.
func (r *AvroReader) Bytes() ([]byte, error) {
	n, err := r.Long()
	if err != nil {
		return nil, err
	}
	return r.Fixed(n)
}

// Content reads a value of the type bytes, string or fixed.
func (r *AvroReader) Content(t *AvroType) ([]byte, error) {
	if t.kind == "fixed" {
		return r.Fixed(int64(t.size))
	}
	return r.Bytes()
}

// Blocks calls item for each element of an array or a map. The size of the data does not bound the number of calls,
// because some types take no bytes, so item must enforce a limit.
func (r *AvroReader) Blocks(item func() error) error {
	for {
		n, err := r.Long()
		if err == nil && n < 0 { // the size of the block follows
			n = -n
			_, err = r.Long()
		}
		if err != nil || n == 0 {
			return err
		}
		for ; n != 0; n-- {
			if err := item(); err != nil {
				return err
			}
		}
	}
}

// AppendBool appends an Avro boolean.
func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 1)
	}
	return append(b, 0)
}

// AppendLong appends an Avro int or long, or the position of an enum's symbol or a union's branch.
func AppendLong(b []byte, n int64) []byte { return binary.AppendVarint(b, n) }

// AppendFloat appends an Avro float.
func AppendFloat(b []byte, f float32) []byte {
	return binary.LittleEndian.AppendUint32(b, math.Float32bits(f))
}

// AppendDouble appends an Avro double.
func AppendDouble(b []byte, f float64) []byte {
	return binary.LittleEndian.AppendUint64(b, math.Float64bits(f))
}

// AppendBytes appends Avro bytes or an Avro string.
func AppendBytes[T string | []byte](b []byte, content T) []byte {
	return append(AppendLong(b, int64(len(content))), content...)
}

// AppendBlock appends an Avro array or map with n elements. It calls item to append each element.
func AppendBlock(b []byte, n int, item func(b []byte, i int) ([]byte, error)) (_ []byte, err error) {
	if n > 0 {
		b = AppendLong(b, int64(n))
	}
	for i := range n {
		if b, err = item(b, i); err != nil {
			return nil, err
		}
	}
	return append(b, 0), nil
}
