package rows

// A sink has up to thousands of files open, and closes the largest when its memory is used up. The Parquet library's
// writer does not suit that: it takes tens of kilobytes for each column at once, and does not say how much it holds.
// Iceberg also needs counts of NaNs, and bounds that are cut by its own rules. So Writer assembles pages itself, from
// the library's encodings, codecs and footer types.
//
// A row passes through three forms. While a file has few rows, they are packed, and the columns cost nothing. Then each
// column collects plain values until they fill a page. Compressed pages wait until they fill a row group.
//
// The pages have version 1, and use only the plain and dictionary encodings, which every engine reads. Files have an
// offset index, for File.Pick, but no bounds of single pages.

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

const (
	magic = "PAR1"

	defaultRowGroupBytes = 8 << 20
	defaultPageBytes     = 1 << 20
	// allPagesBytes limits the default size of the open pages of all columns together.
	allPagesBytes = 8 << 20
	// maxGroupRows keeps row groups small enough for readers if the rows compress very well.
	maxGroupRows = 1 << 20
	// chunkMemory is about what a column needs apart from its values, and also what each of its chunks adds to the footer.
	chunkMemory = 768
)

var codecs = map[string]compress.Codec{
	"zstd": &pageZstd{}, "snappy": &fastSnappy{}, "gzip": &parquet.Gzip,
	"none": &parquet.Uncompressed, "uncompressed": &parquet.Uncompressed,
}

func codecOf(name string) (compress.Codec, error) {
	codec := codecs[strings.ToLower(cmp.Or(name, "zstd"))]
	if codec == nil {
		return nil, fmt.Errorf("invalid compression codec %q: use zstd, snappy, gzip or uncompressed", name)
	}
	return codec, nil
}

// WriterOptions shape a file. Each has a default.
type WriterOptions struct {
	Codec         string // zstd by default
	RowGroupBytes int    // after compression
	PageBytes     int    // before compression
	NoDictionary  bool
}

// Writer writes rows as a Parquet file with field ids. After an error, the file is unusable.
type Writer struct {
	out     io.Writer
	schema  *Schema
	options WriterOptions
	codec   compress.Codec
	leaves  int
	err     error

	packed     []byte         // the rows, while columns is nil
	columns    []columnWriter // by leaf
	footer     format.FileMetaData
	indexes    [][]byte // the offset index of each chunk in the footer
	groupRows  int64
	groupBytes int // of the finished pages that are not written yet
	memory     int // of all else in the columns and the footer
	written    int64
}

// NewWriter begins a file. It writes nothing before a row group is full.
func NewWriter(out io.Writer, s *Schema, o WriterOptions) (*Writer, error) {
	codec, err := codecOf(o.Codec)
	if err != nil {
		return nil, err
	}
	leaves := Type{Kind: Struct, Fields: s.Columns}.leafCount()
	o.RowGroupBytes = cmp.Or(o.RowGroupBytes, defaultRowGroupBytes)
	o.PageBytes = cmp.Or(o.PageBytes, min(defaultPageBytes, max(min(allPagesBytes, o.RowGroupBytes)/max(leaves, 1), minPage)))
	return &Writer{out: out, schema: s, options: o, codec: codec, leaves: leaves}, nil
}

// Rows returns the number of rows so far.
func (w *Writer) Rows() int64 { return w.footer.NumRows }

// Buffered returns how many bytes of memory the writer holds.
func (w *Writer) Buffered() int { return cap(w.packed) + w.groupBytes + w.memory }

// Write adds a copy of a row. A value with the repetition level 0 begins the next column; column indexes are ignored.
func (w *Writer) Write(row Row) error {
	if w.err != nil {
		return w.err
	}
	w.footer.NumRows++
	if w.columns != nil {
		w.err = w.spread(row)
		return w.err
	}
	w.packed = Pack(w.packed, row)
	if len(w.packed) > 2*chunkMemory*w.leaves {
		w.err = w.openColumns()
	}
	return w.err
}

// openColumns creates the columns, and moves the packed rows there.
func (w *Writer) openColumns() error {
	root := layoutOf(w.schema)
	if err := root.check(); err != nil {
		return err
	}
	w.columns = make([]columnWriter, 0, w.leaves)
	w.memory += chunkMemory * w.leaves
	w.footer.Schema = root.describe(nil, []string{root.Name}, func(leaf *node, path []string) {
		w.columns = append(w.columns, newColumnWriter(w, leaf, path))
	})
	var row Row
	for rest := w.packed; len(rest) > 0; {
		row, rest = Unpack(row, rest)
		if err := w.spread(row); err != nil {
			return err
		}
	}
	w.packed = nil
	return nil
}

// spread adds a row's values to their columns.
func (w *Writer) spread(row Row) error {
	for i := range w.columns {
		if len(row) == 0 {
			return errors.New("a row has fewer columns than its schema")
		}
		count := 1
		for count < len(row) && row[count].RepetitionLevel() > 0 {
			count++
		}
		if err := w.columns[i].add(row[:count]); err != nil {
			return err
		}
		row = row[count:]
	}
	if len(row) > 0 {
		return errors.New("a row has more columns than its schema")
	}
	w.groupRows++
	if w.groupBytes >= w.options.RowGroupBytes || w.groupRows >= maxGroupRows {
		return w.writeGroup()
	}
	return nil
}

// offset returns where the next write goes.
func (w *Writer) offset() int64 { return max(w.written, int64(len(magic))) }

func (w *Writer) write(parts ...[]byte) error {
	if w.written == 0 {
		parts = append([][]byte{[]byte(magic)}, parts...)
	}
	for _, part := range parts {
		if _, err := w.out.Write(part); err != nil {
			return err
		}
		w.written += int64(len(part))
	}
	return nil
}

func (w *Writer) writeGroup() error {
	if w.groupRows == 0 {
		return nil
	}
	group := format.RowGroup{NumRows: w.groupRows, FileOffset: w.offset(), Ordinal: int16(len(w.footer.RowGroups))}
	group.Columns = make([]format.ColumnChunk, len(w.columns))
	for i := range w.columns {
		chunk := &group.Columns[i].MetaData
		index, err := w.columns[i].writeChunk(chunk)
		if err != nil {
			return err
		}
		group.TotalByteSize += chunk.TotalUncompressedSize
		group.TotalCompressedSize += chunk.TotalCompressedSize
		w.indexes = append(w.indexes, index)
		w.memory += chunkMemory + cap(index)
	}
	w.footer.RowGroups = append(w.footer.RowGroups, group)
	w.groupRows, w.groupBytes = 0, 0
	return nil
}

// Close writes the remaining rows and the footer. It does not close the destination.
func (w *Writer) Close() (FileStats, error) {
	if w.err == nil && w.columns == nil {
		w.err = w.openColumns()
	}
	if w.err == nil {
		w.err = w.writeGroup()
	}
	if w.err == nil {
		w.err = w.writeFooter()
	}
	if w.err != nil {
		return FileStats{}, w.err
	}
	stats := FileStats{Rows: w.Rows(), Bytes: w.written}
	for _, group := range w.footer.RowGroups {
		stats.SplitOffsets = append(stats.SplitOffsets, group.FileOffset)
	}
	for i := range w.columns {
		if c := &w.columns[i]; c.lists == 0 {
			stats.Columns = append(stats.Columns, c.fileStats())
		}
	}
	*w = Writer{err: errors.New("the Parquet file is closed"), footer: format.FileMetaData{NumRows: stats.Rows}}
	return stats, nil
}

func (w *Writer) writeFooter() error {
	var tail []byte
	for i, index := range w.indexes {
		chunk := &w.footer.RowGroups[i/w.leaves].Columns[i%w.leaves]
		chunk.OffsetIndexOffset = w.offset() + int64(len(tail))
		chunk.OffsetIndexLength = int32(len(index))
		tail = append(tail, index...)
	}
	w.footer.Version = 1
	w.footer.CreatedBy = "gregor version 1.0.0 (build rows)" // Java ignores the bounds of text unless it can parse this
	w.footer.ColumnOrders = slices.Repeat([]format.ColumnOrder{{Value: &format.TypeDefinedOrder{}}}, w.leaves)
	footer, err := marshal(&w.footer)
	if err != nil {
		return err
	}
	tail = append(tail, footer...)
	tail = binary.LittleEndian.AppendUint32(tail, uint32(len(footer)))
	return w.write(append(tail, magic...))
}

func marshal(v any) ([]byte, error) { return thrift.Marshal(&thrift.CompactProtocol{}, v) }
