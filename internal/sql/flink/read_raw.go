package flink

import (
	"encoding/binary"
	"fmt"
	"math"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// rawSizes has the bytes of each result of numberFormat.
var rawSizes = map[string]int{"int": 4, "long": 8, "double": 8}

// readRaw gives one row, also for nil.
func (r *Reader) readRaw(data []byte) error {
	f := r.Fields[0]
	switch format := numberFormat(f); {
	case data == nil:
		r.write("null")
	case f.Type.Kind == value.Bytes:
		r.writeValue(value.NewBytes(string(data)))
	case format == "" && !utf8.Valid(data):
		return &Misfit{Problem: r.subject() + " is not valid Unicode", Remedy: "declare " + value.QuoteName(f.Name) + " as bytes"}
	case format == "":
		r.writeValue(value.NewString(string(data)))
	case len(data) != rawSizes[format]:
		return &Misfit{Problem: fmt.Sprintf("%s has %d bytes, but the type %s has %d", r.subject(), len(data), f.Spelling.Name, rawSizes[format])}
	case format == "int":
		r.writeValue(value.NewBigint(int64(int32(binary.BigEndian.Uint32(data)))))
	case format == "long":
		r.writeValue(value.NewBigint(int64(binary.BigEndian.Uint64(data))))
	default:
		r.writeValue(value.NewDouble(math.Float64frombits(binary.BigEndian.Uint64(data))))
	}
	r.endRow()
	return nil
}
