package rows

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/bits"
	"slices"
	"strings"
	"sync"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"github.com/gregorhq/gregor/internal/connect/convert"
)

//lint:ignore SA1019 files of version 1 have this encoding, also those that Java writes
const dictionaryEncoding = format.PlainDictionary

// columnWriter collects the values of one leaf column.
type columnWriter struct {
	*node
	file *Writer
	path []string
	kind parquet.Kind
	size int // of a value, or 0

	// The open page.
	repetitions, definitions []byte
	values                   []byte // in the plain encoding, except that a boolean takes a byte
	nulls                    int
	rows                     int64

	chunk   chunk
	total   ColumnStats // of the written chunks, without bounds
	bounds  bounds      // of the written chunks
	counted int         // the column's share of file.memory
}

// chunk is a column's part of the open row group.
type chunk struct {
	pages                           [][]byte
	firstRows                       []int64 // of each page
	indexedPages                    int     // how many of the first pages use the dictionary
	rows, values, nulls, plainBytes int64
	dictionary                      dictionary
	bounds                          bounds
}

// pageScratch is the memory for encoding one page, which all files share.
type pageScratch struct {
	body, part []byte
	indexes    []int32
}

var pageScratches = sync.Pool{New: func() any { return new(pageScratch) }}

func newColumnWriter(file *Writer, leaf *node, path []string) columnWriter {
	kind, size := leaf.Type.physical()
	return columnWriter{node: leaf, file: file, path: path, kind: kind, size: size}
}

// add adds the column's values of one row.
func (c *columnWriter) add(values []parquet.Value) error {
	for i := range values {
		v := &values[i]
		if !c.takes(v) {
			return fmt.Errorf("a row's value does not match the column %s of type %s", strings.Join(c.path, "."), c.Type)
		}
		if c.lists > 0 {
			c.repetitions = append(c.repetitions, byte(v.RepetitionLevel()))
		}
		c.definitions = append(c.definitions, byte(v.DefinitionLevel()))
		switch v.Kind() {
		case parquet.Boolean:
			c.values = append(c.values, v.Byte())
		case parquet.Int32, parquet.Float:
			c.values = binary.LittleEndian.AppendUint32(c.values, v.Uint32())
		case parquet.Int64, parquet.Double:
			c.values = binary.LittleEndian.AppendUint64(c.values, v.Uint64())
		case parquet.ByteArray:
			c.values = binary.LittleEndian.AppendUint32(c.values, uint32(len(v.ByteArray())))
			c.values = append(c.values, v.ByteArray()...)
		case parquet.FixedLenByteArray:
			c.values = append(c.values, v.ByteArray()...)
		default:
			c.nulls++
		}
	}
	c.rows++
	if len(c.values)+4*len(c.definitions) >= c.file.options.PageBytes {
		return c.finishPage()
	}
	c.countMemory()
	return nil
}

func (c *columnWriter) takes(v *parquet.Value) bool {
	if v.IsNull() {
		return v.DefinitionLevel() < c.present
	}
	if v.Kind() == parquet.FixedLenByteArray && len(v.ByteArray()) != c.size {
		return false
	}
	return v.Kind() == c.kind && v.DefinitionLevel() == c.present
}

func (c *columnWriter) countMemory() {
	memory := cap(c.repetitions) + cap(c.definitions) + cap(c.values) + c.chunk.dictionary.memory()
	c.file.memory += memory - c.counted
	c.counted = memory
}

// finishPage compresses the open page, and adds it to the chunk.
func (c *columnWriter) finishPage() (err error) {
	if c.rows == 0 {
		return nil
	}
	s := pageScratches.Get().(*pageScratch)
	defer pageScratches.Put(s)
	s.body = s.body[:0]
	if err := cmp.Or(s.addLevels(c.repetitions, c.lists), s.addLevels(c.definitions, c.present)); err != nil {
		return err
	}
	data := format.DataPageHeader{
		NumValues: int32(len(c.definitions)), DefinitionLevelEncoding: format.RLE, RepetitionLevelEncoding: format.RLE,
		Statistics: format.Statistics{NullCount: int64(c.nulls)},
	}
	if data.Encoding, err = c.encodeValues(s); err != nil {
		return err
	}
	page, err := c.seal(format.PageHeader{Type: format.DataPage, DataPageHeader: thrift.New(data)}, s.body, s)
	if err != nil {
		return err
	}
	c.file.groupBytes += cap(page)
	c.chunk.pages = append(c.chunk.pages, page)
	c.chunk.firstRows = append(c.chunk.firstRows, c.chunk.rows)
	c.chunk.rows += c.rows
	c.chunk.values += int64(len(c.definitions))
	c.chunk.nulls += int64(c.nulls)
	c.chunk.bounds.addPage(c.node, c.values)

	c.repetitions, c.definitions, c.values = c.repetitions[:0], c.definitions[:0], c.values[:0]
	c.rows, c.nulls = 0, 0
	if cap(c.values)+cap(c.definitions) > 4*c.file.options.PageBytes { // after an unusually large row
		c.repetitions, c.definitions, c.values = nil, nil, nil
	}
	c.countMemory()
	return nil
}

func (s *pageScratch) addLevels(levels []byte, highest int) (err error) {
	if highest == 0 {
		return nil
	}
	encoding := rle.Encoding{BitWidth: bits.Len(uint(highest))}
	s.part, err = encoding.EncodeLevels(s.part[:0], levels)
	s.body = binary.LittleEndian.AppendUint32(s.body, uint32(len(s.part)))
	s.body = append(s.body, s.part...)
	return err
}

// encodeValues appends the open page's values to s.body.
func (c *columnWriter) encodeValues(s *pageScratch) (_ format.Encoding, err error) {
	if c.kind == parquet.Boolean {
		for i, value := range c.values {
			if i%8 == 0 {
				s.body = append(s.body, 0)
			}
			s.body[len(s.body)-1] |= value << (i % 8)
		}
		return format.Plain, nil
	}
	// Like Java's writer, this one has no dictionary for fixed arrays, and does not return to one after a plain page.
	indexed := !c.file.options.NoDictionary && c.kind != parquet.FixedLenByteArray && c.chunk.indexedPages == len(c.chunk.pages)
	if indexed {
		valuesSoFar := int(c.chunk.values-c.chunk.nulls) + len(c.definitions) - c.nulls
		s.indexes, indexed = c.chunk.dictionary.index(s.indexes[:0], c.values, c.size, valuesSoFar/4)
	}
	if !indexed {
		s.body = append(s.body, c.values...)
		return format.Plain, nil
	}
	c.chunk.indexedPages++
	encoding := rle.Encoding{BitWidth: max(bits.Len(uint(c.chunk.dictionary.count-1)), 1)}
	s.part, err = encoding.EncodeInt32(s.part[:0], s.indexes)
	s.body = append(s.body, byte(encoding.BitWidth))
	s.body = append(s.body, s.part...)
	return dictionaryEncoding, err
}

// seal returns a page as the file holds it.
func (c *columnWriter) seal(header format.PageHeader, body []byte, s *pageScratch) (_ []byte, err error) {
	if s.part, err = c.file.codec.Encode(s.part[:0], body); err != nil {
		return nil, err
	}
	header.UncompressedPageSize = int32(len(body))
	header.CompressedPageSize = int32(len(s.part))
	header.CRC = int32(crc32.ChecksumIEEE(s.part))
	head, err := marshal(&header)
	c.chunk.plainBytes += int64(len(head) + len(body))
	return append(slices.Clip(head), s.part...), err
}

// writeChunk writes the column's pages, describes them in meta, and returns their offset index.
func (c *columnWriter) writeChunk(meta *format.ColumnMetaData) ([]byte, error) {
	start := c.file.offset()
	if err := c.finishPage(); err != nil {
		return nil, err
	}
	if c.chunk.indexedPages > 0 {
		meta.DictionaryPageOffset = start
		if err := c.writeDictionary(); err != nil {
			return nil, err
		}
	}
	meta.DataPageOffset = c.file.offset()
	var index format.OffsetIndex
	for i, page := range c.chunk.pages {
		location := format.PageLocation{Offset: c.file.offset(), CompressedPageSize: int32(len(page)), FirstRowIndex: c.chunk.firstRows[i]}
		index.PageLocations = append(index.PageLocations, location)
		if err := c.file.write(page); err != nil {
			return nil, err
		}
	}
	meta.TotalCompressedSize = c.file.offset() - start
	c.describeChunk(meta)

	c.total.Bytes += meta.TotalCompressedSize
	c.total.Values += c.chunk.values
	c.total.Nulls += c.chunk.nulls
	c.bounds.add(c.node, c.chunk.bounds)
	c.chunk = chunk{}
	c.countMemory()
	return marshal(&index)
}

func (c *columnWriter) writeDictionary() error {
	s := pageScratches.Get().(*pageScratch)
	defer pageScratches.Put(s)
	header := format.DictionaryPageHeader{NumValues: int32(c.chunk.dictionary.count), Encoding: dictionaryEncoding}
	page, err := c.seal(format.PageHeader{Type: format.DictionaryPage, DictionaryPageHeader: thrift.New(header)}, c.chunk.dictionary.plain, s)
	if err != nil {
		return err
	}
	return c.file.write(page)
}

func (c *columnWriter) describeChunk(meta *format.ColumnMetaData) {
	meta.Type = format.Type(c.kind)
	meta.PathInSchema = c.path
	meta.Codec = c.file.codec.CompressionCodec()
	meta.NumValues = c.chunk.values
	meta.TotalUncompressedSize = c.chunk.plainBytes
	meta.Encoding = []format.Encoding{format.RLE}
	if c.chunk.indexedPages > 0 {
		meta.Encoding = append(meta.Encoding, dictionaryEncoding)
	}
	if c.chunk.indexedPages < len(c.chunk.pages) { // tells readers that the dictionary lacks some values
		meta.Encoding = append(meta.Encoding, format.Plain)
	}
	meta.Statistics.NullCount = c.chunk.nulls
	// A footer does not count NaNs, so engines would skip them if the chunk had bounds.
	if lower, upper := c.chunk.bounds.stored(c.node); upper != nil && c.chunk.bounds.nans == 0 {
		meta.Statistics.MinValue, meta.Statistics.MaxValue = lower, upper
	}
}

func (c *columnWriter) fileStats() ColumnStats {
	stats := c.total
	stats.ID, stats.NaNs = c.ID, c.bounds.nans
	stats.Lower, stats.Upper = c.bounds.stored(c.node)
	if c.Type.Kind == Decimal && stats.Lower != nil {
		stats.Lower = convert.DecimalBytes(convert.DecimalOf(bigEndian(c.kind.Value(stats.Lower)), 0))
		stats.Upper = convert.DecimalBytes(convert.DecimalOf(bigEndian(c.kind.Value(stats.Upper)), 0))
	}
	return stats
}
