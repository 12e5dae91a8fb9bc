package s3

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// format describes a file format: its file name extension, and how to create an encoder for it.
type format struct {
	extension string
	open      func(w io.Writer, schema *connect.Schema) (encoder, error)
}

// encoder writes a file.
type encoder interface {
	// Accepts reports whether the file can contain a value with this schema.
	Accepts(*connect.Schema) bool
	// Write does not change the file if it returns an error.
	Write(schema *connect.Schema, value any) error
	// Buffered returns the approximate memory, in bytes, used by values that have not been written yet.
	Buffered() int
	Close() error
}

func newFormat(config connect.Config) (*format, error) {
	mixed := config["schema.compatibility"] != "NONE"
	switch class := config["format.class"]; class[strings.LastIndexByte(class, '.')+1:] {
	case "AvroFormat":
		return &format{".avro", func(w io.Writer, schema *connect.Schema) (encoder, error) { return newAvro(w, schema, config, mixed) }}, nil
	case "ParquetFormat":
		extension, codec := rows.ArchiveCodec(config["parquet.codec"])
		return &format{extension, func(w io.Writer, schema *connect.Schema) (encoder, error) {
			return rows.NewArchiveWriter(w, schema, codec, mixed)
		}}, nil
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

func (l *lineEncoder) Accepts(*connect.Schema) bool { return true }

func (l *lineEncoder) Write(schema *connect.Schema, value any) error {
	b, err := l.encode(schema, value)
	if err != nil {
		return err
	}
	_, err = l.w.Write(append(bytes.Clone(b), l.separator...))
	return err
}

// gzipMemory is roughly how much memory a gzip.Writer needs.
const gzipMemory = 1 << 20

func (l *lineEncoder) Buffered() int {
	if l.gzip == nil {
		return 0
	}
	return gzipMemory
}

func (l *lineEncoder) Close() error {
	if l.gzip == nil {
		return nil
	}
	return l.gzip.Close()
}
