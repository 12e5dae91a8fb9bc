package s3

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

// format describes a file format: its file name extension, and how to create an encoder for it.
type format struct {
	extension string
	open      func(w io.Writer, schema *connect.Schema) (encoder, error)
}

// encoder writes a file.
type encoder interface {
	// accepts reports whether the file can contain a value with this schema.
	accepts(*connect.Schema) bool
	// write does not change the file if it returns an error.
	write(schema *connect.Schema, value any) error
	// buffered returns the approximate memory, in bytes, used by values that have not been written yet.
	buffered() int
	close() error
}

func newFormat(config connect.Config) (*format, error) {
	mixed := config["schema.compatibility"] != "NONE"
	switch class := config["format.class"]; class[strings.LastIndexByte(class, '.')+1:] {
	case "AvroFormat":
		return &format{".avro", func(w io.Writer, schema *connect.Schema) (encoder, error) { return newAvro(w, schema, config, mixed) }}, nil
	case "ParquetFormat":
		extension, codec := parquetCodec(config["parquet.codec"])
		return &format{extension, func(w io.Writer, schema *connect.Schema) (encoder, error) { return newParquet(w, schema, codec, mixed) }}, nil
	case "ByteArrayFormat":
		separator := config["format.bytearray.separator"]
		return lines(config, config["format.bytearray.extension"], separator, func(_ *connect.Schema, value any) ([]byte, error) {
			b, ok := value.([]byte)
			if !ok {
				return nil, errors.New("ByteArrayFormat needs values of type bytes; use ByteArrayConverter as value.converter")
			}
			return b, checkSeparator(b, separator)
		}), nil
	default:
		// The record's converter has already chosen between null and the default.
		options := map[string]string{"schemas.enable": "false", "replace.null.with.default": "false", "decimal.format": config["json.decimal.format"]}
		converter, err := convert.New("org.apache.kafka.connect.json.JsonConverter", options, convert.Options{})
		if err != nil {
			return nil, err
		}
		return lines(config, ".json", "\n", converter.Encode), nil
	}
}

// checkSeparator returns an error if a reader would find a separator before the end of the record. That includes a
// separator that begins in the record and ends in the separator after it.
func checkSeparator(record []byte, separator string) error {
	if separator == "" {
		return nil
	}
	tail := record[max(len(record)-len(separator)+1, 0):]
	if bytes.Contains(record, []byte(separator)) || strings.Index(string(tail)+separator, separator) < len(tail) {
		return fmt.Errorf("the value contains the separator %q, so it would be read as several records; choose another format.bytearray.separator", separator)
	}
	return nil
}

// lines returns a format whose files have a separator after each record, and no schema.
func lines(config connect.Config, extension, separator string, encode func(*connect.Schema, any) ([]byte, error)) *format {
	compressed := config["s3.compression.type"] == "gzip"
	if compressed {
		extension += ".gz"
	}
	return &format{extension, func(w io.Writer, _ *connect.Schema) (encoder, error) {
		l := &lineEncoder{w: w, encode: encode, separator: separator}
		if compressed {
			l.gzip = gzip.NewWriter(w)
			l.w = l.gzip
		}
		return l, nil
	}}
}

type lineEncoder struct {
	w         io.Writer
	gzip      *gzip.Writer // nil without compression
	encode    func(*connect.Schema, any) ([]byte, error)
	separator string
}

func (l *lineEncoder) accepts(*connect.Schema) bool { return true }

func (l *lineEncoder) write(schema *connect.Schema, value any) error {
	b, err := l.encode(schema, value)
	if err != nil {
		return err
	}
	_, err = l.w.Write(append(bytes.Clone(b), l.separator...))
	return err
}

// gzipMemory is roughly how much memory a gzip.Writer needs.
const gzipMemory = 1 << 20

func (l *lineEncoder) buffered() int {
	if l.gzip == nil {
		return 0
	}
	return gzipMemory
}

func (l *lineEncoder) close() error {
	if l.gzip == nil {
		return nil
	}
	return l.gzip.Close()
}

var errNoSchema = errors.New("the record has no schema, which this format needs; use a converter with schemas, for example JsonConverter with value.converter.schemas.enable=true")

// columns holds a file's schema and maps its fields to those of records with other schemas.
type columns struct {
	schema *connect.Schema
	mixed  bool                         // whether records may have other schemas
	known  map[*connect.Schema]bool     // caches whether the file accepts a schema
	places map[[2]*connect.Schema][]int // caches each file field's index in a record's struct, or -1 if missing
}

// newColumns returns an error if the schema is not a struct schema.
func newColumns(schema *connect.Schema, mixed bool) (*columns, error) {
	if schema == nil {
		return nil, errNoSchema
	}
	if schema.Type != connect.TypeStruct {
		return nil, errors.New("the record has no fields, which this format needs; use the HoistField transformation to wrap the value in a field")
	}
	return &columns{schema, mixed, map[*connect.Schema]bool{schema: true}, map[[2]*connect.Schema][]int{}}, nil
}

func (c *columns) accepts(schema *connect.Schema) bool {
	fits, ok := c.known[schema]
	if !ok {
		fits = fitsInto(c.schema, schema, c.mixed)
		c.known[schema] = fits
	}
	return fits
}

// values returns a struct's values in the field order of schema, which is the file's schema or one nested in it.
func (c *columns) values(schema *connect.Schema, value any) ([]any, error) {
	s, ok := value.(*connect.Struct)
	if !ok {
		return nil, fmt.Errorf("a value of type %T is not a struct", value)
	}
	if s.Schema == schema {
		return s.Values, nil
	}
	pair := [2]*connect.Schema{schema, s.Schema}
	places, ok := c.places[pair]
	if !ok {
		for _, f := range schema.Fields {
			places = append(places, s.Schema.Field(f.Name))
		}
		c.places[pair] = places
	}
	values := make([]any, len(places))
	for i, place := range places {
		if place >= 0 {
			values[i] = s.Values[place]
		}
	}
	return values, nil
}

// orDefault returns the value, or the schema's default if the value is nil and the schema is not optional.
func orDefault(schema *connect.Schema, value any) (any, error) {
	if value == nil && !schema.Optional {
		if schema.Default == nil {
			return nil, errors.New("a required value is missing")
		}
		return schema.Default, nil
	}
	return value, nil
}

// widths ranks the numeric types in two groups: integers are below 10 and floating-point types are above 10. A type can
// hold the values of the smaller types in its group.
var widths = map[connect.Type]int{
	connect.TypeInt8: 1, connect.TypeInt16: 2, connect.TypeInt32: 3, connect.TypeInt64: 4, connect.TypeFloat32: 11, connect.TypeFloat64: 12,
}

// fitsInto reports whether a file with the schema "to" can also contain values with the schema "from". If mixed is
// false, the schemas have to be the same. Otherwise, they may differ if the file can hold each value without losing
// data.
func fitsInto(to, from *connect.Schema, mixed bool) bool {
	if to == from || to == nil || from == nil {
		return to == from
	}
	if to.Name != from.Name || !parametersFit(to, from, mixed) {
		return false
	}
	if to.Type != from.Type || to.Optional != from.Optional {
		wider := widths[to.Type]/10 == widths[from.Type]/10 && widths[to.Type] > widths[from.Type] && widths[from.Type] > 0
		if !mixed || to.Type != from.Type && !wider || from.Optional && !to.Optional {
			return false
		}
	}
	if !fitsInto(to.Keys, from.Keys, mixed) || !fitsInto(to.Items, from.Items, mixed) {
		return false
	}
	if !mixed && len(to.Fields) != len(from.Fields) {
		return false
	}
	for i, f := range from.Fields {
		place := to.Field(f.Name)
		if place < 0 || !mixed && place != i || !fitsInto(to.Fields[place].Schema, f.Schema, mixed) {
			return false
		}
	}
	for _, f := range to.Fields {
		if from.Field(f.Name) < 0 && !f.Schema.Optional && f.Schema.Default == nil {
			return false
		}
	}
	return true
}

// parametersFit is the part of fitsInto that compares the parameters that limit a type's values: the scale and
// precision of decimals, and the symbols of enums.
func parametersFit(to, from *connect.Schema, mixed bool) bool {
	if to.Name == connect.DecimalName {
		has, _ := strconv.Atoi(to.Parameters[precisionParameter]) // 0 if it is not known
		needs, _ := strconv.Atoi(from.Parameters[precisionParameter])
		wide := has == needs || mixed && needs > 0 && has > needs
		return wide && to.Parameters[connect.ScaleParameter] == from.Parameters[connect.ScaleParameter]
	}
	for name := range from.Parameters {
		if _, ok := to.Parameters[name]; !ok && strings.HasPrefix(name, "io.confluent.connect.avro.Enum") {
			return false
		}
	}
	return true
}
