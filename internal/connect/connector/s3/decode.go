package s3

import (
	"bufio"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"

	"github.com/klauspost/compress/s2"

	"github.com/gregorhq/gregor/connect"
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
	r      *bufio.Reader
	codec  string
	marker []byte
	schema *connect.Schema
	decode func([]byte) (any, []byte, error)
	block  []byte
	left   int64 // the number of unread records in block
}

func openAvro(r io.Reader) (decoder, error) {
	d := &avroDecoder{r: bufio.NewReader(r), codec: "null"}
	if magic, err := d.take(4); err != nil || string(magic) != "Obj\x01" {
		return nil, errors.Join(errors.New("it is not an Avro file"), err)
	}
	text, err := d.header()
	if err != nil {
		return nil, fmt.Errorf("invalid header: %w", err)
	}
	d.schema, d.decode, err = convert.ReadAvro(nil, text)
	return d, err
}

// header reads the file header: the schema, the codec and the sync marker.
func (d *avroDecoder) header() (schema string, err error) {
	for {
		entries, err := binary.ReadVarint(d.r)
		if err == nil && entries < 0 { // a negative count is followed by the size of the entries in bytes
			entries = -entries
			_, err = binary.ReadVarint(d.r)
		}
		if err != nil {
			return "", err
		}
		if entries == 0 {
			d.marker, err = d.take(16)
			return schema, err
		}
		for ; entries != 0; entries-- {
			key, err := d.text()
			if err != nil {
				return "", err
			}
			value, err := d.text()
			if err != nil {
				return "", err
			}
			switch string(key) {
			case "avro.schema":
				schema = string(value)
			case "avro.codec":
				d.codec = string(value)
			}
		}
	}
}

func (d *avroDecoder) text() ([]byte, error) {
	size, err := binary.ReadVarint(d.r)
	if err != nil {
		return nil, err
	}
	return d.take(size)
}

// take reads size bytes. Its buffer grows as the bytes arrive, so a corrupt size cannot cause a large allocation.
func (d *avroDecoder) take(size int64) ([]byte, error) {
	if size < 0 || size > maxContent {
		return nil, fmt.Errorf("invalid length %d", size)
	}
	data, err := io.ReadAll(io.LimitReader(d.r, size))
	if err == nil && int64(len(data)) < size {
		err = io.ErrUnexpectedEOF
	}
	return data, err
}

func (d *avroDecoder) Next() (*connect.Schema, any, int, error) {
	for d.left == 0 {
		if _, err := d.r.Peek(1); err != nil {
			return nil, nil, 0, err // io.EOF at the end of the file
		}
		if err := d.nextBlock(); err != nil {
			return nil, nil, 0, fmt.Errorf("invalid block: %w", err)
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

func (d *avroDecoder) nextBlock() error {
	records, err := binary.ReadVarint(d.r)
	if err != nil {
		return err
	}
	data, err := d.text()
	if err != nil {
		return err
	}
	marker, err := d.take(16)
	if err != nil {
		return err
	}
	if records < 0 || !bytes.Equal(marker, d.marker) {
		return errors.New("it is corrupt")
	}
	if d.block, err = unpack(d.codec, data); err != nil {
		return err
	}
	if records > maxContent {
		return fmt.Errorf("invalid record count %d", records)
	}
	d.left = records
	return nil
}

// unpack returns the decompressed content of an Avro block.
func unpack(codec string, data []byte) ([]byte, error) {
	switch codec {
	case "null":
		return data, nil
	case "deflate":
		content, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(data)), maxContent+1))
		if len(content) > maxContent {
			err = errors.New("it is too large")
		}
		return content, err
	case "snappy":
		if len(data) < 4 {
			return nil, io.ErrUnexpectedEOF
		}
		data, sum := data[:len(data)-4], binary.BigEndian.Uint32(data[len(data)-4:])
		if size, err := s2.DecodedLen(data); err != nil || size > maxContent {
			return nil, errors.Join(errors.New("it is too large or corrupt"), err)
		}
		content, err := s2.Decode(nil, data)
		if err == nil && crc32.ChecksumIEEE(content) != sum {
			err = errors.New("checksum mismatch")
		}
		return content, err
	}
	return nil, fmt.Errorf("codec %s is not supported; use null, deflate or snappy", codec)
}
