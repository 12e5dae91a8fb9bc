package mysql

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// column converts the values of a table column. Queries return these values as int64, float32, float64 or []byte.
type column struct {
	definition
	index   int // the column's index in a row
	schema  *connect.Schema
	decode  func(value any) (any, error) // converts a value that a query returned
	convert decoder                      // decodes strings in the binary log; nil if they are UTF-8
}

// column returns the column for a definition. asText says whether column.text.list has the column.
func (c *catalog) column(ctx context.Context, d definition, asText bool) (column, error) {
	result := column{definition: d}
	result.schema, result.decode = c.typeOf(d)
	if print := d.printer(); asText && print != nil {
		result.schema, result.decode = &connect.Schema{Type: connect.TypeString}, func(v any) (any, error) { return print(v), nil }
	}
	own := *result.schema
	own.Optional = d.optional
	if d.hasDefault {
		if value, err := result.decode(d.defaultValue()); err == nil {
			own.Default = value
		}
	}
	result.schema = &own
	if d.collation == 0 { // the values come from queries, not from the binary log
		return result, nil
	}
	var err error
	result.convert, err = c.decoder(ctx, d.collation)
	return result, err
}

// defaultValue returns the column's default as a query would.
func (d definition) defaultValue() []byte {
	if digits, ok := strings.CutPrefix(d.ifUnset, "b'"); ok && d.kind == "bit" {
		n, _ := strconv.ParseUint(strings.TrimSuffix(digits, "'"), 2, 64)
		return binary.BigEndian.AppendUint64(nil, n)
	}
	return []byte(d.ifUnset)
}

// printer returns a function that prints a number, a date or a time as the database does. It returns nil for strings,
// which need none, and for binary types, which have no text.
func (d definition) printer() func(any) string {
	switch d.kind {
	case "tinyint", "smallint", "mediumint", "int", "bigint", "year", "float", "float8", "double", "date":
		return text
	case "decimal":
		return decimalText
	case "time", "datetime", "timestamp": // the log and queries differ in trailing zeros
		return func(v any) string {
			whole, fraction, _ := strings.Cut(text(v), ".")
			return strings.TrimSuffix(whole+"."+(fraction + "000000")[:d.size], ".")
		}
	}
	return nil
}

// decimalText returns a decimal number without the zeros that ZEROFILL adds.
func decimalText(value any) string {
	s := text(value)
	for len(s) > 1 && s[0] == '0' && s[1] != '.' {
		s = s[1:]
	}
	return s
}

// text returns a value as a string.
func text(value any) string {
	switch v := value.(type) {
	case string:
		return v
	case []byte:
		return string(v)
	}
	return fmt.Sprint(value)
}

// integer returns a function that converts values to the integer type t. Unsigned numbers above the largest int64
// become negative.
func integer(t connect.Type) func(any) (any, error) {
	return func(value any) (any, error) {
		n, ok := value.(int64)
		if !ok {
			unsigned, err := strconv.ParseUint(text(value), 10, 64)
			n = int64(unsigned)
			if err != nil {
				if n, err = strconv.ParseInt(text(value), 10, 64); err != nil {
					return nil, err
				}
			}
		}
		switch t {
		case connect.TypeInt8:
			return int8(n), nil
		case connect.TypeInt16:
			return int16(n), nil
		case connect.TypeInt32:
			return int32(n), nil
		}
		return n, nil
	}
}

// unsignedBigint returns the type of BIGINT UNSIGNED: a decimal if it is to be exact, and otherwise an int64 that
// refuses larger numbers.
func unsignedBigint(exact bool) (*connect.Schema, func(any) (any, error)) {
	if exact {
		return debezium.DecimalSchema(20, 0), func(v any) (any, error) { return connect.ParseDecimal(text(v)) }
	}
	convert := integer(connect.TypeInt64)
	return &connect.Schema{Type: connect.TypeInt64}, func(v any) (any, error) {
		n, err := convert(v)
		if err == nil && n.(int64) < 0 {
			return nil, fmt.Errorf("the number %s does not fit in an int64; set bigint.unsigned.handling.mode=precise", text(v))
		}
		return n, err
	}
}

// typeOf returns the schema of a column, and a function that converts its values.
func (c *catalog) typeOf(d definition) (*connect.Schema, func(any) (any, error)) {
	simple := func(t connect.Type) *connect.Schema { return &connect.Schema{Type: t} }
	asText := func(v any) (any, error) { return text(v), nil }
	switch d.kind {
	case "tinyint", "smallint", "mediumint", "int", "bigint":
		if d.kind == "bigint" && d.unsigned && c.bigints != "long" {
			return unsignedBigint(c.bigints == "precise")
		}
		// An unsigned number needs a larger type, if there is one.
		t := map[string]connect.Type{"tinyint": connect.TypeInt8, "smallint": connect.TypeInt16, "mediumint": connect.TypeInt32, "int": connect.TypeInt32, "bigint": connect.TypeInt64}[d.kind]
		if d.unsigned && (d.kind == "tinyint" || d.kind == "smallint" || d.kind == "int") {
			t++
		}
		return simple(t), integer(t)
	case "year":
		return debezium.Named(connect.TypeInt32, "time.Year"), integer(connect.TypeInt32)
	case "float8":
		return simple(connect.TypeFloat64), func(v any) (any, error) {
			if f, ok := v.(float32); ok { // convert via text, because float64(f) would add spurious digits
				v = strconv.FormatFloat(float64(f), 'g', -1, 32)
			}
			return strconv.ParseFloat(text(v), 64)
		}
	case "float":
		return simple(connect.TypeFloat32), func(v any) (any, error) {
			if f, ok := v.(float32); ok {
				return f, nil
			}
			f, err := strconv.ParseFloat(text(v), 32)
			return float32(f), err
		}
	case "double":
		return simple(connect.TypeFloat64), func(v any) (any, error) {
			if f, ok := v.(float64); ok {
				return f, nil
			}
			return strconv.ParseFloat(text(v), 64)
		}
	case "decimal":
		schema, parse := debezium.Decimal(c.decimals, debezium.DecimalSchema(d.size, d.scale))
		return schema, func(v any) (any, error) { return parse(decimalText(v)) }
	case "date":
		return debezium.Named(connect.TypeInt32, "time.Date"), d.moment(func(t time.Time) any { return int32(t.Unix() / (24 * 60 * 60)) })
	case "time":
		return debezium.Named(connect.TypeInt64, "time.MicroTime"), func(v any) (any, error) { return micros(text(v)) }
	case "datetime":
		if d.size > 3 {
			return debezium.Named(connect.TypeInt64, "time.MicroTimestamp"), d.moment(func(t time.Time) any { return t.UnixMicro() })
		}
		return debezium.Named(connect.TypeInt64, "time.Timestamp"), d.moment(func(t time.Time) any { return t.UnixMilli() })
	case "timestamp":
		layout := "2006-01-02T15:04:05Z"
		if d.size > 0 {
			layout = "2006-01-02T15:04:05." + strings.Repeat("0", d.size) + "Z"
		}
		return debezium.Named(connect.TypeString, "time.ZonedTimestamp"), d.moment(func(t time.Time) any { return t.Format(layout) })
	case "bit":
		return bitType(d.size)
	case "binary", "blob":
		return simple(connect.TypeBytes), func(v any) (any, error) {
			if b, ok := v.([]byte); ok {
				return b, nil
			}
			return []byte(text(v)), nil
		}
	case "enum", "set":
		name := map[string]string{"enum": "data.Enum", "set": "data.EnumSet"}[d.kind]
		schema := debezium.Named(connect.TypeString, name)
		labels := make([]string, len(d.labels))
		for i, l := range d.labels {
			labels[i] = strings.ReplaceAll(l, ",", `\,`)
		}
		schema.Parameters = map[string]string{"allowed": strings.Join(labels, ",")}
		return schema, asText
	case "json":
		return debezium.Named(connect.TypeString, "data.Json"), func(v any) (any, error) {
			document := text(v)
			if document == "" { // INSERT IGNORE stores "" instead of NULL; MySQL treats it as JSON null
				document = "null"
			}
			var compact bytes.Buffer // to match JSON from the binary log, which has no spaces
			err := json.Compact(&compact, []byte(document))
			return compact.String(), err
		}
	case "uuid":
		return debezium.Named(connect.TypeString, "data.Uuid"), asText
	case "inet6": // MariaDB abbreviates some addresses differently
		return simple(connect.TypeString), func(v any) (any, error) {
			address, err := netip.ParseAddr(text(v))
			return address.String(), err
		}
	case "geometry":
		return geometry, decodeGeometry
	case "point":
		return debezium.PointSchema, decodePoint
	}
	return simple(connect.TypeString), asText
}

// moment returns a function that converts dates and times. 0000-00-00 is not a valid date, so it becomes NULL, or
// 1970-01-01 if the column does not allow NULL. Any other invalid date, such as 2026-05-00, is an error.
func (d definition) moment(convert func(time.Time) any) func(any) (any, error) {
	return func(value any) (any, error) {
		layout := time.DateTime
		if d.kind == "date" {
			layout = time.DateOnly
		}
		t, err := time.Parse(layout, text(value))
		if err != nil && strings.Trim(text(value), "0-:. ") != "" {
			return nil, fmt.Errorf("%s is not a valid date; add the column to column.text.list to get its values as strings", text(value))
		}
		if err != nil && d.optional {
			return nil, nil
		}
		if err != nil {
			t = time.Unix(0, 0).UTC()
		}
		return convert(t), nil
	}
}

// bitType returns the type of a BIT column with the given number of bits.
func bitType(size int) (*connect.Schema, func(any) (any, error)) {
	bits := func(v any) []byte { // returns the last byte first, like Java's BitSet
		b := []byte(text(v))
		result := make([]byte, (size+7)/8)
		for i := range min(len(b), len(result)) {
			result[i] = b[len(b)-1-i]
		}
		return result
	}
	if size == 1 {
		return &connect.Schema{Type: connect.TypeBoolean}, func(v any) (any, error) { return bits(v)[0] != 0, nil }
	}
	schema := debezium.Named(connect.TypeBytes, "data.Bits")
	schema.Parameters = map[string]string{"length": strconv.Itoa(size)}
	return schema, func(v any) (any, error) { return bits(v), nil }
}

// micros returns a time such as "-838:59:59.000001" in microseconds.
func micros(text string) (any, error) {
	digits, negative := strings.CutPrefix(text, "-")
	parts := strings.SplitN(digits, ":", 3)
	if len(parts) < 3 {
		return nil, fmt.Errorf("invalid time %q", text)
	}
	d, err := time.ParseDuration(parts[0] + "h" + parts[1] + "m" + parts[2] + "s")
	if negative {
		d = -d
	}
	return d.Microseconds(), err
}

var geometry = &connect.Schema{
	Type: connect.TypeStruct, Name: "io.debezium.data.geometry.Geometry", Version: 2, Doc: "Geometry",
	Fields: []connect.Field{
		debezium.Field("wkb", connect.TypeBytes), debezium.Optional("srid", connect.TypeInt32),
		{Name: "extensions", Schema: &connect.Schema{Type: connect.TypeMap, Optional: true, Keys: &connect.Schema{Type: connect.TypeString}, Items: &connect.Schema{Type: connect.TypeString}}},
	},
}

// decodeGeometry converts a value that consists of a spatial reference system ID (SRID) followed by the geometry in the
// well-known binary format (WKB).
func decodeGeometry(value any) (any, error) { return shape(geometry, value) }

func shape(schema *connect.Schema, value any) (*connect.Struct, error) {
	b := []byte(text(value))
	if len(b) < 4 {
		return nil, fmt.Errorf("invalid geometry of %d bytes", len(b))
	}
	s := connect.NewStruct(schema).Set("wkb", b[4:])
	if system := int32(binary.LittleEndian.Uint32(b)); system != 0 {
		s.Set("srid", system)
	}
	return s, nil
}

func decodePoint(value any) (any, error) {
	s, err := shape(debezium.PointSchema, value)
	if err != nil {
		return nil, err
	}
	const header = 5 // the byte order (1 byte) and the geometry type (4 bytes)
	wkb := s.Get("wkb").([]byte)
	if len(wkb) != header+16 || wkb[0] != 1 {
		return nil, fmt.Errorf("invalid point %x", wkb)
	}
	coordinate := func(at int) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(wkb[at:])) }
	return s.Set("x", coordinate(header)).Set("y", coordinate(header+8)), nil
}

// fromLog converts a value in the binary log to what a query would return.
func (c *column) fromLog(value any) (any, error) {
	if c.compressed {
		plain, err := decompress([]byte(text(value)))
		if err != nil {
			return nil, err
		}
		value = plain
	}
	switch v := value.(type) {
	case int8:
		if c.unsigned {
			return int64(uint8(v)), nil
		}
		return int64(v), nil
	case int16:
		if c.unsigned {
			return int64(uint16(v)), nil
		}
		return int64(v), nil
	case int32:
		switch {
		case c.unsigned && c.kind == "mediumint":
			return int64(v & 0xffffff), nil
		case c.unsigned:
			return int64(uint32(v)), nil
		}
		return int64(v), nil
	case int: // a year
		return int64(v), nil
	case int64:
		return c.fromNumber(v)
	case string:
		return c.fromBytes(v)
	case []byte:
		if c.kind == "text" {
			return c.fromBytes(string(v))
		}
		if c.kind == "json" {
			return printDocument(v)
		}
	}
	return value, nil
}

// fromNumber converts values that the binary log stores as 64-bit integers.
func (c *column) fromNumber(v int64) (any, error) {
	switch c.kind {
	case "bigint":
		if c.unsigned {
			return strconv.FormatUint(uint64(v), 10), nil
		}
	case "bit":
		return binary.BigEndian.AppendUint64(nil, uint64(v)), nil
	case "enum": // the database stores 0 for an invalid value
		if v < 1 || v > int64(len(c.labels)) {
			return "", nil
		}
		return c.labels[v-1], nil
	case "set":
		var chosen []string
		for i, l := range c.labels {
			if v&(1<<i) != 0 {
				chosen = append(chosen, l)
			}
		}
		return strings.Join(chosen, ","), nil
	}
	return v, nil
}

// fromBytes converts strings and fixed-length values.
func (c *column) fromBytes(v string) (any, error) {
	switch c.kind {
	case "text":
		if c.convert != nil {
			return c.convert(v)
		}
	case "binary", "uuid", "inet4", "inet6":
		b := make([]byte, max(c.size, len(v))) // the binary log omits trailing zeros
		copy(b, v)
		return decodeAddress(c.kind, b), nil
	}
	return v, nil
}

// decodeAddress returns the text form of a UUID or an IP address, which MariaDB stores in 4 or 16 bytes. It returns
// other values unchanged.
func decodeAddress(kind string, b []byte) []byte {
	if kind == "uuid" {
		if b[6]&0x80 != 0 && b[8] > 0 && b[8] < 0x60 { // MariaDB reverses the segments so that new UUIDs sort together
			b = []byte(string(b[12:]) + string(b[10:12]) + string(b[8:10]) + string(b[6:8]) + string(b[:6]))
		}
		return fmt.Appendf(nil, "%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
	}
	if a, ok := netip.AddrFromSlice(b); ok && kind != "binary" {
		return []byte(a.String())
	}
	return b
}
