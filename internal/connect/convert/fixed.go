package convert

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/gregorhq/gregor/connect"
)

// fixed converts values of one simple type. Numbers are big-endian.
type fixed struct{ schema *connect.Schema }

func newFixed(t connect.Type) func(map[string]string) (Converter, error) {
	schema := &connect.Schema{Type: t, Optional: true}
	return func(map[string]string) (Converter, error) { return fixed{schema}, nil }
}

func (c fixed) Encode(schema *connect.Schema, value any) ([]byte, error) {
	if value == nil {
		return nil, nil
	}
	if schema != nil && (schema.Type != c.schema.Type || schema.Name == connect.DecimalName) {
		return nil, fmt.Errorf("this converter needs values of type %s, but got a value with schema type %s",
			typeNames[c.schema.Type], typeText(schema))
	}
	var b []byte
	t := connect.TypeBytes
	switch v := value.(type) {
	case []byte:
		b = v
	case bool:
		t, b = connect.TypeBoolean, []byte{0}
		if v {
			b[0] = 1
		}
	case int16:
		t, b = connect.TypeInt16, binary.BigEndian.AppendUint16(nil, uint16(v))
	case int32:
		t, b = connect.TypeInt32, binary.BigEndian.AppendUint32(nil, uint32(v))
	case int64:
		t, b = connect.TypeInt64, binary.BigEndian.AppendUint64(nil, uint64(v))
	case float32:
		t, b = connect.TypeFloat32, binary.BigEndian.AppendUint32(nil, math.Float32bits(v))
	case float64:
		t, b = connect.TypeFloat64, binary.BigEndian.AppendUint64(nil, math.Float64bits(v))
	default:
		return nil, mismatch(c.schema, value)
	}
	if t != c.schema.Type {
		return nil, mismatch(c.schema, value)
	}
	return b, nil
}

func (c fixed) Decode(data []byte) (*connect.Schema, any, error) {
	if data == nil {
		return c.schema, nil, nil
	}
	size := map[connect.Type]int{connect.TypeBytes: len(data), connect.TypeBoolean: 1, connect.TypeInt16: 2, connect.TypeInt32: 4,
		connect.TypeInt64: 8, connect.TypeFloat32: 4, connect.TypeFloat64: 8}[c.schema.Type]
	if len(data) != size {
		return nil, nil, fmt.Errorf("a value of type %s must be %d bytes long (got %d)", typeNames[c.schema.Type], size, len(data))
	}
	var value any
	switch c.schema.Type {
	case connect.TypeBytes:
		value = data
	case connect.TypeBoolean:
		value = data[0] != 0
	case connect.TypeInt16:
		value = int16(binary.BigEndian.Uint16(data))
	case connect.TypeInt32:
		value = int32(binary.BigEndian.Uint32(data))
	case connect.TypeInt64:
		value = int64(binary.BigEndian.Uint64(data))
	case connect.TypeFloat32:
		value = math.Float32frombits(binary.BigEndian.Uint32(data))
	case connect.TypeFloat64:
		value = math.Float64frombits(binary.BigEndian.Uint64(data))
	}
	return c.schema, value, nil
}
