package convert

// Plain JSON loses types: a decimal is base64, and a date is a number of days. A schema in each record would multiply its size,
// and change bytes that consumers parse. A schema id needs a registry, which a worker may lack. So the types travel in a header:
//
//	KEY;VALUE;CHECKSUM
//
// KEY and VALUE are type codes, or empty. They leave out the field names that the JSON has; see types_code.go.
//
// Stream applications forward headers with changed keys and values, so the checksum ties the header to the record's bytes. It is
// their CRC-32C, XOR that of the codes and all field names. The second part is the same for all records of a schema. A reader
// recovers it by computing the first part, and finds the schemas in its cache with it, without a look at the JSON. Only after a
// miss does it take the names from the JSON, and check them.

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// maxTypeCodes is the number of headers that a TypeWriter or a TypeReader caches. A table needs up to four.
	maxTypeCodes = 20_000
	// maxTypesCost limits the memory of a TypeReader's schemas. It suffices for 2,000 tables with 30 columns.
	maxTypesCost = 2 * maxCost
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Types are the schemas of a record's key and value. Either can be nil.
type Types struct{ Key, Value *connect.Schema }

// IsResult reports whether a record is a result of a query.
func (t Types) IsResult() bool { return t.Value != nil && t.Value.Name == wire.QueryValueType }

// IsPlainJSON reports whether a converter reads and writes JSON without schemas.
func IsPlainJSON(c Converter) bool {
	j, isJSON := c.(*jsonConverter)
	return isJSON && !j.schemas && j.content == nil
}

// DecodeAs is like c.Decode for data with a schema from a TypeReader. c must be plain JSON.
func DecodeAs(c Converter, s *connect.Schema, data []byte) (*connect.Schema, any, error) {
	j := c.(*jsonConverter)
	j.content, j.spelled = s, true
	defer func() { j.content, j.spelled = nil, false }()
	return j.Decode(data)
}

// TypeWriter makes the values of record.TypesHeader. The zero value is ready. It must not be used concurrently.
type TypeWriter struct{ codes map[typedShape]typeCode }

// typedShape is all that the codes of a record depend on.
type typedShape struct {
	Types
	topic string
	row   int // see rowField
}

type typeCode struct {
	text     []byte // nil if the schemas have no codes
	namesSum uint32
}

// Header returns the header for a record whose key and value have been encoded. The schema of a part that is not plain JSON must be
// nil. Header returns nil if the schemas add nothing to the JSON.
func (w *TypeWriter) Header(r *connect.Record, t Types, key, value []byte) []byte {
	if r.Key == nil {
		t.Key = nil
	}
	if r.Value == nil {
		t.Value = nil
	}
	if !isWorthTyping(t.Key) && (t.Value == nil || t.Value.Type != connect.TypeStruct) {
		return nil
	}
	shape := typedShape{t, r.Topic, rowField(r.Value)}
	code, isKnown := w.codes[shape]
	if !isKnown {
		if w.codes == nil || len(w.codes) >= maxTypeCodes {
			w.codes = map[typedShape]typeCode{}
		}
		code.text = shape.codes()
		code.namesSum = namesSum(code.text, t)
		w.codes[shape] = code
	}
	if code.text == nil {
		return nil
	}
	var sum [4]byte
	binary.BigEndian.PutUint32(sum[:], bytesSum(key, value)^code.namesSum)
	header := append(make([]byte, 0, len(code.text)+1+2*len(sum)), code.text...)
	return hex.AppendEncode(append(header, ';'), sum[:])
}

func isWorthTyping(key *connect.Schema) bool {
	return key != nil && (key.Type == connect.TypeStruct || key.Name != "")
}

// rowField returns the index of a field that holds a change event's row, or -1.
func rowField(value any) int {
	event, _ := value.(*connect.Struct)
	if event == nil {
		return -1
	}
	for _, name := range []string{"after", "before"} {
		if i := event.Schema.Field(name); i >= 0 && event.Values[i] != nil {
			return i
		}
	}
	return -1
}

func bytesSum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}

func namesSum(codes []byte, t Types) uint32 {
	return crc32.Checksum(appendNames(appendNames(slices.Clip(codes), t.Key), t.Value), castagnoli)
}

func appendNames(b []byte, s *connect.Schema) []byte {
	if s == nil {
		return b
	}
	for _, f := range s.Fields {
		b = appendNames(append(append(b, f.Name...), 0), f.Schema)
	}
	return b
}

// TypeReader reads the values of record.TypesHeader. The zero value is ready. It must not be used concurrently.
type TypeReader struct {
	known map[readCode]Types
	kept  int // see schemaCost
}

type readCode struct {
	topic, text string
	namesSum    uint32
}

// Types returns the schemas that a header gives a record's key and value. Records with the same types share them. The result is
// zero if the header is invalid, or was made for other bytes.
func (r *TypeReader) Types(topic string, header, key, value []byte) Types {
	var sum [4]byte
	end := len(header) - 1 - 2*len(sum)
	if end < 0 || header[end] != ';' {
		return Types{}
	}
	if _, err := hex.Decode(sum[:], header[end+1:]); err != nil {
		return Types{}
	}
	codes, wanted := header[:end], binary.BigEndian.Uint32(sum[:])^bytesSum(key, value)
	if t, isKnown := r.known[readCode{topic, string(codes), wanted}]; isKnown {
		return t
	}
	t, isValid := parseTypeCodes(topic, codes)
	if !isValid || !nameFields(t.Key, key) || !nameFields(t.Value, value) || namesSum(codes, t) != wanted {
		return Types{}
	}
	if r.known == nil || len(r.known) >= maxTypeCodes || r.kept > maxTypesCost {
		r.known, r.kept = map[readCode]Types{}, 0
	}
	r.kept += schemaCost(t.Key) + schemaCost(t.Value) + len(codes)
	r.known[readCode{topic, string(codes), wanted}] = t
	return t
}

// nameFields gives the fields of a struct the names that its JSON has. It returns false if their numbers differ.
func nameFields(s *connect.Schema, json []byte) bool {
	if s == nil || s.Type != connect.TypeStruct || bytes.Equal(json, []byte("null")) {
		return true
	}
	if s.Name == variableDecimalName && !bytes.HasPrefix(json, []byte("{")) { // a query spells it as a number
		return true
	}
	next := 0
	err := jsonscan.Members(json, func(name, member []byte) error {
		if next == len(s.Fields) || !nameFields(s.Fields[next].Schema, member) {
			return errNoField
		}
		s.Fields[next].Name = string(name)
		next++
		return nil
	})
	return err == nil && next == len(s.Fields)
}

// schemaCost estimates the memory of a schema in bytes.
func schemaCost(s *connect.Schema) int {
	if s == nil {
		return 0
	}
	total := partCost*(1+len(s.Parameters)) + len(s.Name) + schemaCost(s.Keys) + schemaCost(s.Items)
	for _, f := range s.Fields {
		total += len(f.Name) + schemaCost(f.Schema)
	}
	return total
}
