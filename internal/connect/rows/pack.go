package rows

import (
	"encoding/binary"
	"math"

	"github.com/parquet-go/parquet-go"
)

// A packed value starts with a byte that holds its kind plus one, or 0 for null, and these flags.
const (
	packedKind     = 0x0f
	packedRepeated = 0x10 // the repetition level follows
	packedDeep     = 0x20 // the definition level follows; otherwise it is 0 for null, and 1 for a value
)

// Pack appends a compact copy of a row. The form may change, so it is only for memory.
func Pack(buffer []byte, row Row) []byte {
	buffer = binary.AppendUvarint(buffer, uint64(len(row)))
	for _, v := range row {
		tag := len(buffer)
		kind := byte(v.Kind() + 1)
		buffer = append(buffer, kind)
		if level := v.RepetitionLevel(); level > 0 {
			buffer[tag] |= packedRepeated
			buffer = append(buffer, byte(level))
		}
		if level := byte(v.DefinitionLevel()); level != min(kind, 1) {
			buffer[tag] |= packedDeep
			buffer = append(buffer, level)
		}
		switch {
		case v.IsNull():
		case isBytes(v.Kind()):
			buffer = binary.AppendUvarint(buffer, uint64(len(v.ByteArray())))
			buffer = append(buffer, v.ByteArray()...)
		default:
			buffer = binary.AppendUvarint(buffer, v.Uint64())
		}
	}
	return buffer
}

// Unpack appends the first row of packed to buffer[:0]. The row's bytes are those of packed.
func Unpack(buffer Row, packed []byte) (row Row, rest []byte) {
	count, size := binary.Uvarint(packed)
	row, rest = buffer[:0], packed[size:]
	column := -1
	for range count {
		tag := rest[0]
		rest = rest[1:]
		repetition, definition := byte(0), min(tag&packedKind, 1)
		if tag&packedRepeated != 0 {
			repetition, rest = rest[0], rest[1:]
		} else {
			column++
		}
		if tag&packedDeep != 0 {
			definition, rest = rest[0], rest[1:]
		}
		var v parquet.Value
		if tag&packedKind != 0 {
			v, rest = unpackValue(parquet.Kind(tag&packedKind-1), rest)
		}
		row = append(row, v.Level(int(repetition), int(definition), column))
	}
	return row, rest
}

func unpackValue(kind parquet.Kind, packed []byte) (v parquet.Value, rest []byte) {
	n, size := binary.Uvarint(packed)
	rest = packed[size:]
	switch kind {
	case parquet.Boolean:
		return parquet.BooleanValue(n != 0), rest
	case parquet.Int32:
		return parquet.Int32Value(int32(n)), rest
	case parquet.Int64:
		return parquet.Int64Value(int64(n)), rest
	case parquet.Float:
		return parquet.FloatValue(math.Float32frombits(uint32(n))), rest
	case parquet.Double:
		return parquet.DoubleValue(math.Float64frombits(n)), rest
	case parquet.ByteArray:
		return parquet.ByteArrayValue(rest[:n]), rest[n:]
	}
	return parquet.FixedLenByteArrayValue(rest[:n]), rest[n:]
}

func isBytes(kind parquet.Kind) bool {
	return kind == parquet.ByteArray || kind == parquet.FixedLenByteArray
}
