package rows

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"sort"

	"github.com/parquet-go/parquet-go"
)

// readAheadBytes is what all columns of a scan read ahead together, unless that leaves each less than minRead.
const readAheadBytes, minRead = 8 << 20, 64 << 10

// fileReader assembles rows from some columns of a file, one row group at a time.
type fileReader struct {
	*File
	projection *Projection
	each       func(Row) error
	leaves     []int
	cursors    []*cursor // by position in leaves

	position          int64 // of stored in its group
	stored, projected Row
}

func (f *File) newReader(s *Schema, each func(Row) error) (*fileReader, error) {
	p, err := NewProjection(&f.schema, s)
	if err != nil {
		return nil, err
	}
	return &fileReader{File: f, projection: p, each: each, leaves: p.narrow()}, nil
}

func (r *fileReader) openGroup(group int) {
	r.cursors, r.position = r.cursors[:0], -1
	chunks := r.file.RowGroups()[group].ColumnChunks()
	for _, leaf := range r.leaves {
		meta := &r.file.Metadata().RowGroups[group].Columns[leaf].MetaData
		c := &cursor{chunk: chunks[leaf].(*parquet.FileColumnChunk), start: cmp.Or(meta.DictionaryPageOffset, meta.DataPageOffset)}
		c.window = &window{source: r.source, end: c.start + meta.TotalCompressedSize, size: int64(max(readAheadBytes/len(r.leaves), minRead))}
		r.cursors = append(r.cursors, c)
	}
}

// readAhead lets adjacent small chunks share one read.
func (r *fileReader) readAhead() {
	for i := 1; i < len(r.cursors); i++ {
		shared, c := r.cursors[i-1].window, r.cursors[i]
		start := r.cursors[i-1].start
		if size := shared.size + c.window.size; shared.end == c.start && c.window.end-start <= size {
			shared.end, shared.size = c.window.end, size
			c.window, c.start = shared, start
		}
	}
}

func (r *fileReader) loadIndexes() (err error) {
	defer guard(&err)
	for _, c := range r.cursors {
		if c.window.index, err = c.chunk.OffsetIndex(); err != nil && !errors.Is(err, parquet.ErrMissingOffsetIndex) {
			return err
		}
	}
	return nil
}

func (r *fileReader) visit(position int64) error {
	if position != r.position {
		if err := r.read(position); err != nil {
			return err
		}
	}
	return r.each(r.projected)
}

func (r *fileReader) read(position int64) (err error) {
	defer guard(&err)
	r.position, r.stored = position, r.stored[:0]
	for _, c := range r.cursors {
		if r.stored, err = c.appendRow(r.stored, position); err != nil {
			return cmp.Or(c.window.err, err) // the library does not wrap all errors
		}
	}
	r.projected = r.projection.Apply(r.projected, r.stored)
	return nil
}

// cursor reads a column chunk. It leaves pages to the garbage collector, because a row can refer to several.
type cursor struct {
	chunk  *parquet.FileColumnChunk
	start  int64 // where the window's first read begins
	window *window

	pages    *parquet.FilePages
	page     parquet.ValueReader // nil between pages
	repeated bool
	buffer   [128]parquet.Value
	unread   []parquet.Value
	next     int64 // the row of the next value
}

// appendRow appends the values of a row that is not before c.next.
func (c *cursor) appendRow(row Row, position int64) (_ Row, err error) {
	if c.pages == nil {
		c.pages = c.chunk.PagesFrom(c.window)
	}
	if index := c.window.index; index != nil {
		after := sort.Search(index.NumPages(), func(i int) bool { return index.FirstRowIndex(i) > position })
		if first := index.FirstRowIndex(after - 1); first > c.next {
			c.next, c.page, c.unread = first, nil, nil
			err = c.pages.SeekToRow(first)
		}
	}
	for before := len(row); err == nil && c.next <= position; c.next++ {
		row, err = c.appendNext(row[:before])
	}
	return row, err
}

func (c *cursor) appendNext(row Row) (Row, error) {
	for first := true; first || c.repeated; first = false {
		err := c.fill()
		atEnd := errors.Is(err, io.EOF) && c.window.err == nil
		switch {
		case atEnd && first:
			return row, errors.New("it is corrupt: a column has too few values")
		case atEnd:
			return row, nil
		case err != nil:
			return row, err
		case !first && c.unread[0].RepetitionLevel() == 0:
			return row, nil
		}
		row = append(row, c.unread[0])
		c.unread = c.unread[1:]
	}
	return row, nil
}

// fill makes sure that there is an unread value.
func (c *cursor) fill() error {
	for len(c.unread) == 0 {
		if c.page == nil {
			page, err := c.pages.ReadPage()
			if err != nil {
				return err
			}
			c.page, c.repeated = page.Values(), len(page.RepetitionLevels()) > 0
		}
		n, err := c.page.ReadValues(c.buffer[:])
		c.unread = c.buffer[:n]
		if errors.Is(err, io.EOF) {
			c.page = nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

// window turns the library's small reads into large ones.
type window struct {
	source    io.ReaderAt
	end, size int64               // no read goes beyond end, or is larger than size
	index     parquet.OffsetIndex // if not nil, a read also ends with its page
	offset    int64               // of data
	data      []byte
	err       error // the source's
}

// ReadAt may return less than it is asked for, like Read. The library uses it through a bufio.Reader.
func (w *window) ReadAt(p []byte, offset int64) (int, error) {
	if offset < w.offset || offset >= w.offset+int64(len(w.data)) {
		end := min(w.end, offset+w.size)
		if w.index != nil {
			next := sort.Search(w.index.NumPages(), func(i int) bool { return w.index.Offset(i) > offset })
			if next < w.index.NumPages() {
				end = min(end, w.index.Offset(next))
			}
		}
		w.offset, w.data = offset, slices.Grow(w.data[:0], int(end-offset))[:end-offset]
		if n, err := w.source.ReadAt(w.data, offset); n < len(w.data) {
			w.data, w.err = nil, cmp.Or(err, io.ErrUnexpectedEOF)
			return 0, w.err
		}
	}
	return copy(p, w.data[offset-w.offset:]), nil
}
