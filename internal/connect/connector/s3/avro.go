package s3

import (
	"crypto/sha256"
	"io"
	"maps"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/avrofile"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// avroBlock is the size, in bytes, at which a block is full. Each block is compressed as a whole.
const avroBlock = 64 << 10

// avroEncoder writes an Avro object container file: a header with the schema, and blocks of records.
type avroEncoder struct {
	*rows.ArchiveSchema
	file    *avrofile.Writer
	encode  func([]byte, *connect.Schema, any) ([]byte, error)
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
	file, err := avrofile.NewWriter(w, text, config["avro.codec"], [16]byte(hash[:]))
	return &avroEncoder{ArchiveSchema: c, file: file, encode: encode}, err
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
	if err := e.file.WriteBlock(e.block, e.records); err != nil {
		return err
	}
	e.block, e.records = e.block[:0], 0
	return nil
}
