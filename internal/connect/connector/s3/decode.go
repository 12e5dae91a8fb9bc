package s3

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/avrofile"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// maxContent limits the size of a record, or of a block of records. Brokers do not accept larger records.
const maxContent = 64 << 20

// decoder reads the records of a file. Its next method returns one record and the record's uncompressed size, or io.EOF
// after the last record.
type decoder interface {
	Next() (schema *connect.Schema, value any, size int, err error)
}

// newDecoder returns the decoder for a file. The file extension determines the format.
func newDecoder(b *body, config connect.Config) (decoder, error) {
	name, plain := b.file, io.Reader(b)
	if uncompressed, ok := strings.CutSuffix(name, ".gz"); ok {
		unpacked, err := gzip.NewReader(b)
		if err != nil {
			return nil, err
		}
		name, plain = uncompressed, unpacked
	}
	switch {
	case strings.HasSuffix(name, ".json"):
		converter, err := convert.New("org.apache.kafka.connect.json.JsonConverter", map[string]string{"schemas.enable": "false"}, convert.Options{})
		if err != nil {
			return nil, err
		}
		return newLines(plain, "\n", converter.Decode), nil
	case strings.HasSuffix(name, ".avro"):
		return openAvro(b)
	case strings.HasSuffix(name, ".parquet"):
		size, err := b.length()
		if err != nil {
			return nil, err
		}
		return rows.OpenArchive(b, size)
	case strings.HasSuffix(name, config["format.bytearray.extension"]):
		return newLines(plain, config["format.bytearray.separator"], func(data []byte) (*connect.Schema, any, error) { return nil, bytes.Clone(data), nil }), nil
	}
	return nil, errors.New("its name does not end in .json, .avro, .parquet or the value of format.bytearray.extension")
}

// invalid is the decoder for a file that cannot be read.
type invalid struct{ error }

func (i invalid) Next() (*connect.Schema, any, int, error) { return nil, nil, 0, i.error }

// lineDecoder reads a file in which each record is followed by a separator.
type lineDecoder struct {
	*bufio.Scanner
	decode func([]byte) (*connect.Schema, any, error)
}

func newLines(r io.Reader, separator string, decode func([]byte) (*connect.Schema, any, error)) lineDecoder {
	l := lineDecoder{bufio.NewScanner(r), decode}
	l.Buffer(nil, maxContent)
	l.Split(func(data []byte, end bool) (advance int, record []byte, err error) {
		if i := bytes.Index(data, []byte(separator)); i >= 0 && separator != "" {
			return i + len(separator), data[:i], nil
		}
		if end && len(data) > 0 && l.Err() == nil { // after a read error, the last line may be incomplete
			return len(data), data, nil
		}
		return 0, nil, nil
	})
	return l
}

func (l lineDecoder) Next() (*connect.Schema, any, int, error) {
	if l.Scan() {
		schema, value, err := l.decode(l.Bytes())
		return schema, value, len(l.Bytes()), err
	}
	if l.Err() != nil {
		return nil, nil, 0, l.Err()
	}
	return nil, nil, 0, io.EOF
}

// avroDecoder reads an Avro object container file.
type avroDecoder struct {
	file   *avrofile.Reader
	schema *connect.Schema
	decode func([]byte) (any, []byte, error)
	block  []byte
	left   int64 // the number of unread records in block
}

func openAvro(r io.Reader) (decoder, error) {
	file, err := avrofile.NewReader(r)
	if err != nil {
		return nil, err
	}
	d := &avroDecoder{file: file}
	d.schema, d.decode, err = convert.ReadAvro(nil, file.Schema)
	return d, err
}

func (d *avroDecoder) Next() (*connect.Schema, any, int, error) {
	for d.left == 0 {
		var err error
		if d.block, d.left, err = d.file.Next(); err != nil {
			return nil, nil, 0, err // io.EOF at the end of the file
		}
	}
	value, rest, err := d.decode(d.block)
	if err != nil {
		return nil, nil, 0, err
	}
	size := len(d.block) - len(rest)
	d.block = rest
	d.left--
	return d.schema, value, size, nil
}
