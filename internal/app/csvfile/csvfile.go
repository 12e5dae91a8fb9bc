// Package csvfile reads tables as spreadsheets and databases export them, and turns their rows into JSON.
//
// It finds out what the text proves, such as the separator and the header's line. Where two readings are possible, it
// returns an error that names the line and the flag of "gregor produce" that decides. It holds only the start of the
// text and one row in memory.
package csvfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

// Options says what the user knows about a file. Open finds out what the zero values leave open.
type Options struct {
	Separator  byte
	Encoding   encoding.Encoding // nil for UTF-8; a byte order mark overrides it
	HeaderLine int               // starting at 1
	// Columns replaces the header. Without HeaderLine, the file has none. The name Skip leaves out a column.
	Columns  []string
	MaxBytes int  // of a row
	Totals   bool // a last row that looks like totals is data
}

// Skip is the name of a column that is left out.
const Skip = "-"

// Encoding returns the encoding with a name such as windows-1252, for Options.
func Encoding(name string) (encoding.Encoding, error) {
	found, err := htmlindex.Get(name)
	if err != nil || found == encoding.Replacement {
		return nil, fmt.Errorf("unknown encoding %q: use a name such as windows-1252, iso-8859-2, macintosh or shift_jis", name)
	} else if found == unicode.UTF8 {
		return nil, nil
	}
	return found, nil
}

// Reader reads the rows of a table.
type Reader struct {
	Columns   []string // a column whose name is empty has no data
	Separator byte
	// HeaderLine is 0 without a header. Title is the first text above the header, if Open has chosen to skip any.
	HeaderLine int
	Title      string

	rows    *splitter
	totals  bool     // see Options
	ahead   *Row     // has been read to see whether the row before it is the last
	failure error    // of reading ahead
	header  []string // as the file has it
	spaced  bool     // a space follows each separator of the header, so it is no part of the cells
}

// Row is a row with one cell for each column.
type Row struct {
	Line  int // on which the row starts
	Cells []string

	quoted []int // the indexes of the cells in quotes, in order
}

func (r Row) isQuoted(column int) bool {
	_, found := slices.BinarySearch(r.quoted, column)
	return found
}

// Open reads a table up to its first row.
func Open(in io.Reader, o Options) (*Reader, error) {
	text, err := decode(in, o.Encoding)
	if err != nil {
		return nil, err
	}
	var seen bytes.Buffer
	l, err := findLayout(func() io.Reader { return io.MultiReader(bytes.NewReader(seen.Bytes()), io.TeeReader(text, &seen)) }, o)
	if err != nil {
		return nil, err
	}
	r := &Reader{Columns: o.Columns, Separator: l.separator, HeaderLine: l.header.Line, Title: l.title, totals: o.Totals}
	r.rows = newSplitter(io.MultiReader(&seen, text), l.separator, o)
	if err := r.rows.skipTo(max(l.header.Line, l.start)); err != nil || r.HeaderLine == 0 {
		return r, err
	}
	header, err := r.rows.next()
	if err != nil {
		return nil, err
	}
	r.header = header.Cells
	unspaced := func(name string) bool { return name != "" && name[0] != ' ' }
	r.spaced = filled(r.header) > 1 && !slices.ContainsFunc(r.header[1:], unspaced)
	if r.Columns == nil {
		r.Columns, err = columnNames(header)
	}
	return r, err
}

// decode returns the text of in as UTF-8.
func decode(in io.Reader, legacy encoding.Encoding) (io.Reader, error) {
	buffered := bufio.NewReader(textfile.RefuseWorkbook(in))
	start, err := buffered.Peek(3) // enough for a byte order mark
	switch {
	case errors.Is(err, textfile.ErrWorkbook):
		return nil, fmt.Errorf("%w; save the sheet as CSV, or unpack the archive", err)
	case err != nil && err != io.EOF:
		return nil, err
	case bytes.HasPrefix(start, []byte("\x1f\x8b")):
		return nil, errors.New("the input is compressed; unpack it with gunzip")
	}
	if _, marked := textfile.Mark(start); legacy != nil && marked == 0 {
		return transform.NewReader(buffered, legacy.NewDecoder()), nil
	}
	return textfile.NewReader(buffered, textfile.Strict), nil
}

func columnNames(header Row) ([]string, error) {
	names := make([]string, len(header.Cells))
	seen := map[string]bool{"": false}
	for i, cell := range header.Cells {
		name := strings.Join(strings.Fields(cell), " ")
		if seen[name] {
			return nil, fmt.Errorf("line %d: two columns have the name %.60q; rename one, or use --header-line %[1]d with --columns",
				header.Line, name)
		}
		names[i], seen[name] = name, name != ""
	}
	for len(names) > 0 && names[len(names)-1] == "" {
		names = names[:len(names)-1]
	}
	return names, nil
}

// Next returns the next row that is not empty, or io.EOF.
func (r *Reader) Next() (Row, error) {
	row, err := r.nextData()
	if err != nil {
		return row, err
	}
	if width := len(r.Columns); len(row.Cells) < width || used(row.Cells) > width {
		return row, r.misfit(row)
	}
	if len(r.Columns) > 1 && slices.EqualFunc(row.Cells, r.header, sameName) {
		return row, fmt.Errorf("line %d repeats the header; remove it, or give each file with --file", row.Line)
	}
	row.Cells = row.Cells[:len(r.Columns)]
	for i, cell := range row.Cells {
		if r.Columns[i] == "" && !blank(cell) {
			return row, fmt.Errorf("line %d: column %d has the value %.60q, but no name on line %d; name it, or use --header-line and --columns",
				row.Line, i+1, cell, r.HeaderLine)
		}
		if r.spaced && i > 0 && !row.isQuoted(i) {
			row.Cells[i] = strings.TrimLeft(cell, " ")
		}
	}
	return row, nil
}

var totalLabels = []string{"total", "totals", "grand total", "sum"}

// nextData returns the next row that is not empty, unless it is the last one and looks like totals.
func (r *Reader) nextData() (row Row, err error) {
	if r.ahead != nil {
		row, err, r.ahead = *r.ahead, r.failure, nil
	} else if len(r.Columns) == 1 {
		row, err = r.rows.nextFilledOrQuoted()
	} else {
		row, err = r.rows.nextFilled()
	}
	if err != nil {
		return row, err
	}
	label := strings.Trim(row.Cells[0], " :")
	isTotals := len(r.Columns) > 1 && slices.ContainsFunc(totalLabels, func(total string) bool { return strings.EqualFold(label, total) })
	if r.totals || !isTotals {
		return row, nil
	}
	next, err := r.rows.nextFilled()
	if err == io.EOF {
		return row, fmt.Errorf("line %d looks like a row of totals; remove it, or use --lenient to send it", row.Line)
	}
	r.ahead, r.failure = &next, err
	return row, nil
}

func sameName(cell, name string) bool { return strings.TrimPrefix(cell, "\ufeff") == name }

func (r *Reader) misfit(row Row) error {
	source := fmt.Sprintf("the header on line %d", r.HeaderLine)
	if r.HeaderLine == 0 {
		source = "--columns"
	}
	if len(row.Cells) < len(r.Columns) {
		return fmt.Errorf("line %d has only %d of the %d cells that %s names; complete the row, or remove it",
			row.Line, len(row.Cells), len(r.Columns), source)
	}
	return fmt.Errorf("line %d has %d cells, but %s names %d; put cells that contain %q in quotes, or choose the header with --header-line",
		row.Line, used(row.Cells), source, len(r.Columns), string(r.Separator))
}

func blank(cell string) bool { return strings.TrimSpace(cell) == "" }

// used returns the number of cells up to the last one that is not blank.
func used(cells []string) int {
	n := len(cells)
	for n > 0 && blank(cells[n-1]) {
		n--
	}
	return n
}

// filled returns the number of cells that are not blank.
func filled(cells []string) (n int) {
	for _, cell := range cells {
		if !blank(cell) {
			n++
		}
	}
	return n
}
