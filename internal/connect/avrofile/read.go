// Package avrofile reads and writes Avro's object container files: a header, and blocks of encoded records.
package avrofile

import (
	"bufio"
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

const magic = "Obj\x01"

// maxContent limits the size of a block.
const maxContent = 64 << 20

// Reader reads the blocks of a file.
type Reader struct {
	Schema string

	r      *bufio.Reader
	codec  string
	marker []byte
}

// NewReader reads the header of a file.
func NewReader(r io.Reader) (*Reader, error) {
	d := &Reader{r: bufio.NewReader(r), codec: "null"}
	start, err := d.take(4)
	if err != nil || string(start) != magic {
		return nil, errors.Join(errors.New("it is not an Avro file"), err)
	}
	if d.Schema, err = d.header(); err != nil {
		return nil, fmt.Errorf("invalid header: %w", err)
	}
	return d, nil
}

// header reads the file header: the schema, the codec and the sync marker.
func (d *Reader) header() (schema string, err error) {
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

func (d *Reader) text() ([]byte, error) {
	size, err := binary.ReadVarint(d.r)
	if err != nil {
		return nil, err
	}
	return d.take(size)
}

// take reads size bytes. Its buffer grows as the bytes arrive, so a corrupt size cannot cause a large allocation.
func (d *Reader) take(size int64) ([]byte, error) {
	if size < 0 || size > maxContent {
		return nil, fmt.Errorf("invalid length %d", size)
	}
	data, err := io.ReadAll(io.LimitReader(d.r, size))
	if err == nil && int64(len(data)) < size {
		err = io.ErrUnexpectedEOF
	}
	return data, err
}

// Next returns the content of the next block and its number of records. After the last block, it returns io.EOF itself.
func (d *Reader) Next() (block []byte, records int64, err error) {
	if _, err := d.r.Peek(1); err != nil {
		return nil, 0, err
	}
	if block, records, err = d.block(); err != nil {
		return nil, 0, fmt.Errorf("invalid block: %w", err)
	}
	return block, records, nil
}

func (d *Reader) block() ([]byte, int64, error) {
	records, err := binary.ReadVarint(d.r)
	if err != nil {
		return nil, 0, err
	}
	data, err := d.text()
	if err != nil {
		return nil, 0, err
	}
	marker, err := d.take(16)
	if err != nil {
		return nil, 0, err
	}
	if records < 0 || !bytes.Equal(marker, d.marker) {
		return nil, 0, errors.New("it is corrupt")
	}
	if data, err = unpack(d.codec, data); err != nil {
		return nil, 0, err
	}
	if records > maxContent {
		return nil, 0, fmt.Errorf("invalid record count %d", records)
	}
	return data, records, nil
}

// unpack returns the decompressed content of an Avro block.
func unpack(codec string, data []byte) ([]byte, error) {
	switch codec {
	case "null":
		return data, nil
	case "deflate":
		return readBlock(flate.NewReader(bytes.NewReader(data)))
	case "zstandard":
		r, err := zstd.NewReader(bytes.NewReader(data), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxContent))
		if err != nil {
			return nil, err
		}
		defer r.Close()
		return readBlock(r)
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
	return nil, fmt.Errorf("codec %s is not supported; use null, deflate, snappy or zstandard", codec)
}

func readBlock(r io.Reader) ([]byte, error) {
	content, err := io.ReadAll(io.LimitReader(r, maxContent+1))
	if len(content) > maxContent {
		err = errors.New("it is too large")
	}
	return content, err
}
