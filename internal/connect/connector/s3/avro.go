package s3

import (
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"io"
	"maps"

	"github.com/klauspost/compress/s2"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// avroBlock is the size, in bytes, at which a block is full. Each block is compressed as a whole.
const avroBlock = 64 << 10

// avroEncoder writes an Avro object container file: a header with the schema, and blocks of records.
type avroEncoder struct {
	*rows.ArchiveSchema
	w       io.Writer
	encode  func([]byte, *connect.Schema, any) ([]byte, error)
	codec   string
	marker  []byte // the sync marker that follows each block
	block   []byte
	records int64 // the number of records in the current block
}

func newAvro(w io.Writer, schema *connect.Schema, config connect.Config, mixed bool) (encoder, error) {
	c, err := rows.NewArchiveSchema(schema, mixed)
	if err != nil {
		return nil, err
	}
	required := *schema
	required.Optional = false // records never have a null value
	options := maps.Clone(config)
	options["ignore.default.for.nullables"] = "true" // the record's converter has already chosen between null and the default
	text, encode, err := convert.Avro(options, &required)
	if err != nil {
		return nil, err
	}
	hash := sha256.Sum256([]byte(text))
	// The marker is not random, so that the same records produce the same file.
	e := &avroEncoder{ArchiveSchema: c, w: w, encode: encode, codec: config["avro.codec"], marker: hash[:16]}
	header := binary.AppendVarint([]byte("Obj\x01"), 2)
	for _, s := range []string{"avro.codec", e.codec, "avro.schema", text} {
		header = append(binary.AppendVarint(header, int64(len(s))), s...)
	}
	_, err = w.Write(append(append(header, 0), e.marker...))
	return e, err
}

func (e *avroEncoder) Write(schema *connect.Schema, value any) error {
	block, err := e.encode(e.block, schema, value)
	if err != nil {
		return err
	}
	e.block = block
	e.records++
	if len(e.block) < avroBlock {
		return nil
	}
	return e.Close()
}

func (e *avroEncoder) Buffered() int { return len(e.block) }

// Close writes the current block. Write calls it whenever a block is full.
func (e *avroEncoder) Close() error {
	if e.records == 0 {
		return nil
	}
	data := e.block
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
	header := binary.AppendVarint(binary.AppendVarint(nil, e.records), int64(len(data)))
	for _, b := range [][]byte{header, data, e.marker} {
		if _, err := e.w.Write(b); err != nil {
			return err
		}
	}
	e.block, e.records = e.block[:0], 0
	return nil
}
