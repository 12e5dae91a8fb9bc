package csvfile

// A file does not say which separator it uses, or where its header is. Counting the commas of the first line fails for
// a title, and for decimal commas between semicolons. So the start of the file is read once with each separator, and
// each reading finds its own header below the rows that look like a title. The reading whose rows fit its header best
// wins, and a tie is an error. To take a header for a title would lose a row and misname all others, so a header that
// could be data is an error too.

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
)

const (
	separators = ",;\t|"
	// A sample ends after this many rows with data, or after the row that passes this many bytes.
	sampleRows, sampleBytes = 30, 1 << 20
	maxTitleRows            = 10
)

// layout is one reading of the start of a file.
type layout struct {
	separator byte
	start     int // the first line that can belong to the table
	header    Row // its line is 0 if there is none
	title     string
	doubt     bool  // the header may be data
	fitting   int   // how many rows fit the header, including itself
	err       error // why the sample has ended early
}

var markup = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\s*(\[?\s*\{|\[\s*$|<[?!a-z])`) })

// findLayout chooses among the readings. Each call of text returns the file from its start.
func findLayout(text func() io.Reader, o Options) (layout, error) {
	candidates, start := separators, 1
	if first, _ := newSplitter(text(), 0, o).next(); len(first.Cells) == 1 { // other readings report an error
		if declared, ok := strings.CutPrefix(first.Cells[0], "sep="); ok && len(declared) == 1 { // Excel's convention
			candidates, start = declared, 2
		} else if o.HeaderLine == 0 && o.Columns == nil && markup().MatchString(first.Cells[0]) {
			return layout{}, errors.New("line 1 looks like JSON, XML or HTML; export the table as CSV, or use --header-line 1")
		}
	}
	if o.Separator != 0 {
		candidates = string(o.Separator)
	}
	hasHeader := o.HeaderLine > 0 || o.Columns == nil
	var readings []layout
	for _, separator := range []byte(candidates) {
		l := layout{separator: separator, start: max(start, o.HeaderLine)}
		if len(candidates) == 1 && !hasHeader {
			return l, nil
		}
		if l.read(newSplitter(text(), separator, o), o); l.err != nil && !errors.As(l.err, new(quotingError)) && l.header.Line == 0 {
			return l, l.err
		}
		readings = append(readings, l)
	}
	best, err := choose(readings)
	if err == nil && !hasHeader {
		best.header = Row{}
	} else if err == nil {
		err = best.check(o)
	}
	return best, err
}

func choose(readings []layout) (layout, error) {
	better := func(a, b layout) int { return cmp.Or(b.fitting-a.fitting, a.header.Line-b.header.Line) }
	slices.SortStableFunc(readings, better)
	best := readings[0]
	if len(readings) > 1 && best.fitting > 0 && better(best, readings[1]) == 0 {
		return best, fmt.Errorf("line %d: both %q and %q can be the separator; choose one with --separator",
			best.header.Line, string(best.separator), string(readings[1].separator))
	}
	if best.fitting == 0 { // one column, in which a comma must have quotes
		best = readings[max(0, slices.IndexFunc(readings, func(l layout) bool { return l.separator == ',' }))]
	}
	return best, nil
}

// read finds the header in a sample, and counts the rows that fit it.
func (l *layout) read(s *splitter, o Options) {
	var rows []Row
	wanted := sampleRows
	if o.Separator != 0 && o.HeaderLine > 0 {
		wanted = 1 // nothing is left to find out, so a slow pipe need not wait
	}
	l.err = s.skipTo(l.start)
	for size := 0; l.err == nil && len(rows) < wanted && size < sampleBytes; size += s.size {
		var row Row
		if row, l.err = s.next(); l.err == nil && used(row.Cells) > 0 {
			rows = append(rows, row)
		}
	}
	if l.err == io.EOF {
		l.err = nil
	}
	if len(rows) == 0 {
		return
	}
	if o.HeaderLine == 0 && o.Columns == nil {
		rows = l.skipTitle(rows)
	}
	l.header = rows[0]
	width := used(l.header.Cells)
	if o.Columns != nil {
		width = len(o.Columns)
	}
	for _, row := range rows {
		if width > 1 && len(row.Cells) >= width && used(row.Cells) <= width {
			l.fitting++
		}
	}
}

// skipTitle returns the rows from the header on.
func (l *layout) skipTitle(rows []Row) []Row {
	n := titleRows(rows)
	if n == 0 {
		return rows
	}
	header, last := rows[n], rows[n-1]
	l.title = strings.TrimSpace(rows[0].Cells[0])
	// With nothing that sets it apart, the title may be the header of one column whose values contain the separator.
	setApart := len(last.Cells) > 1 || header.Line > last.Line+1 || used(header.Cells) > 2
	l.doubt = !setApart || len(rows) == n+1
	return rows[n:]
}

// titleRows returns how many rows are above the header. Those have text in only their first cell. Above an empty row,
// they can also be a label and a value, such as a date of export.
func titleRows(rows []Row) int {
	rows = rows[:min(len(rows), maxTitleRows+1)]
	for n := 1; n < len(rows) && used(rows[n-1].Cells) <= 2; n++ {
		if rows[n].Line > rows[n-1].Line+1 && filled(rows[n].Cells) > 2 {
			return n
		}
	}
	isTable := func(row Row) bool { return used(row.Cells) > 1 && !strings.HasPrefix(row.Cells[0], "# ") }
	return max(0, slices.IndexFunc(rows, isTable))
}

var numberOrDate = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^\s*[-+]?\d[-\d.,/:TZ ]*$`) })

// check returns an error unless the layout has a header that the user has named, or that cannot be data.
func (l *layout) check(o Options) error {
	const remedy = "choose the header with --header-line, or name the columns of a file that has none with --columns"
	switch data := slices.IndexFunc(l.header.Cells, numberOrDate().MatchString); {
	case l.header.Line == 0 && l.err != nil:
		return l.err
	case o.HeaderLine > 0 && l.header.Line != o.HeaderLine:
		return fmt.Errorf("line %d, which --header-line names, is empty or does not exist", o.HeaderLine)
	case l.header.Line == 0:
		return errors.New("the input is empty: it has no header")
	case o.HeaderLine > 0:
	case data >= 0:
		return fmt.Errorf("line %d does not look like a header, because of %.40q; %s", l.header.Line, l.header.Cells[data], remedy)
	case l.doubt:
		return fmt.Errorf("the header can be %.40q or line %d; %s", l.title, l.header.Line, remedy)
	}
	return nil
}
