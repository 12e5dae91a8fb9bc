package avrofile

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/s2"
)

// Writer writes the blocks of a file.
type Writer struct {
	w      io.Writer
	codec  string
	marker [16]byte // follows each block
}

// NewWriter writes the header of a file. The codec is null, deflate or snappy. The metadata are keys and values in turn.
func NewWriter(w io.Writer, schema, codec string, marker [16]byte, metadata ...string) (*Writer, error) {
	metadata = append([]string{"avro.codec", codec, "avro.schema", schema}, metadata...)
	header := binary.AppendVarint([]byte(magic), int64(len(metadata)/2))
	for _, s := range metadata {
		header = append(binary.AppendVarint(header, int64(len(s))), s...)
	}
	_, err := w.Write(append(append(header, 0), marker[:]...))
	return &Writer{w: w, codec: codec, marker: marker}, err
}

// WriteBlock compresses and writes encoded records.
func (e *Writer) WriteBlock(data []byte, records int64) error {
	switch e.codec {
	case "deflate":
		var b bytes.Buffer
		w, err := flate.NewWriter(&b, flate.DefaultCompression)
		if err != nil {
			return err
		}
		if _, err := w.Write(data); err != nil {
			return err
		}
		if err := w.Close(); err != nil {
			return err
		}
		data = b.Bytes()
	case "snappy":
		data = binary.BigEndian.AppendUint32(s2.EncodeSnappy(nil, data), crc32.ChecksumIEEE(data))
	}
	header := binary.AppendVarint(binary.AppendVarint(nil, records), int64(len(data)))
	for _, b := range [][]byte{header, data, e.marker[:]} {
		if _, err := e.w.Write(b); err != nil {
			return err
		}
	}
	return nil
}
