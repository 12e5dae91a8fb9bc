package iceberg

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/gregorhq/gregor/internal/connect/avrofile"
)

const (
	avroBlockBytes = 256 << 10
	// A file with fewer bytes of records is not compressed: the compressor takes a megabyte to set up.
	leastCompressedBytes = 16 << 10
)

// avroSchema is a schema that Gregor writes. Its unions are of null and one other type.
type avroSchema struct {
	text string
	root *avroType
}

func newAvroSchema(text string) (avroSchema, error) {
	root, err := avroSchemaOf(text)
	return avroSchema{text, root}, err
}

// avroWriter builds a file in memory.
type avroWriter struct {
	schema   avroSchema
	metadata []string // keys and values

	content bytes.Buffer
	file    *avrofile.Writer // nil before the first block
	block   []byte
	records int64 // in block
}

func (w *avroWriter) add(r record) (err error) {
	if w.block, err = appendAvro(w.block, w.schema.root, r); err != nil {
		return err
	}
	w.records++
	if len(w.block) < avroBlockBytes {
		return nil
	}
	return w.flush()
}

// flush completes content.
func (w *avroWriter) flush() (err error) {
	if w.file == nil {
		codec := "deflate"
		if len(w.block) < leastCompressedBytes {
			codec = "null"
		}
		var marker [16]byte
		_, _ = rand.Read(marker[:]) // it cannot fail
		if w.file, err = avrofile.NewWriter(&w.content, w.schema.text, codec, marker, w.metadata...); err != nil {
			return err
		}
	}
	if w.records > 0 {
		err = w.file.WriteBlock(w.block, w.records)
	}
	w.block, w.records = w.block[:0], 0
	return err
}

func appendSized(b, value []byte) []byte {
	return append(binary.AppendVarint(b, int64(len(value))), value...)
}

func appendAvro(b []byte, t *avroType, value any) (_ []byte, err error) {
	if t.kind == "union" {
		if value == nil {
			return append(b, 0), nil
		}
		b, t = binary.AppendVarint(b, 1), t.parts[1]
	}
	if r, ok := value.(record); ok && t.kind == "record" {
		for i, part := range t.parts {
			if b, err = appendAvro(b, part, r[t.ids[i]]); err != nil {
				return nil, fmt.Errorf("field %d: %w", t.ids[i], err)
			}
		}
		return b, nil
	}
	if array, ok := value.(encodedArray); ok && t.kind == "array" {
		if array.item.shape == t.parts[0].shape {
			return append(b, array.data...), nil
		}
		value = array.items()
	}
	if items, ok := value.([]any); ok && t.kind == "array" {
		return appendArray(b, t.parts[0], items)
	}
	b, fits := appendPrimitive(b, t, value)
	if !fits {
		return nil, fmt.Errorf("its value is no %s", t.kind)
	}
	return b, nil
}

func appendArray(b []byte, t *avroType, items []any) (_ []byte, err error) {
	if len(items) > 0 {
		b = binary.AppendVarint(b, int64(len(items)))
	}
	for _, item := range items {
		if b, err = appendAvro(b, t, item); err != nil {
			return nil, err
		}
	}
	return append(b, 0), nil
}

func appendPrimitive(b []byte, t *avroType, value any) (_ []byte, fits bool) {
	switch v := value.(type) {
	case bool:
		if v {
			return append(b, 1), t.kind == "boolean"
		}
		return append(b, 0), t.kind == "boolean"
	case int:
		return appendPrimitive(b, t, int64(v))
	case int64:
		return binary.AppendVarint(b, v), t.kind == "long" || t.kind == "int" && v == int64(int32(v))
	case float64:
		if t.kind == "float" {
			return binary.LittleEndian.AppendUint32(b, math.Float32bits(float32(v))), true
		}
		return binary.LittleEndian.AppendUint64(b, math.Float64bits(v)), t.kind == "double"
	case string:
		return appendSized(b, []byte(v)), t.kind == "string"
	case []byte:
		if t.kind == "fixed" {
			return append(b, v...), len(v) == t.size && !t.isDecimal
		}
		return appendSized(b, v), t.kind == "string" || t.kind == "bytes"
	case unscaled:
		for range t.size - len(v) {
			b = append(b, v.padding())
		}
		return append(b, v...), t.isDecimal && len(v) <= t.size
	}
	return b, false
}
