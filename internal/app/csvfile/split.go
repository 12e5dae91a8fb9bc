package csvfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

// splitter splits text into rows and cells, as RFC 4180 describes. Package encoding/csv does not serve here: it reads
// to the end of the input after a quote that is not closed, it does not take CR for a line end, and it accepts the quote
// in `5" disk` only together with broken quoting.
type splitter struct {
	in        *bufio.Reader
	separator byte
	limit     int
	legacy    bool // the decoder has replaced invalid bytes with U+FFFD

	line    int    // of the next byte
	lineEnd string // of the previous row
	start   int    // the line of the current row
	size    int    // the bytes of the current row so far
	cell    []byte
	quoted  bool // the cell was in quotes
}

// quotingError means that the text is not CSV with this separator. With another one, it may be.
type quotingError struct{ error }

func newSplitter(in io.Reader, separator byte, o Options) *splitter {
	return &splitter{in: bufio.NewReader(in), separator: separator, limit: o.MaxBytes, legacy: o.Encoding != nil, line: 1}
}

// skipTo skips all lines before the given one, whatever quotes they have.
func (s *splitter) skipTo(line int) error {
	for s.line < line {
		c, err := s.read()
		if err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if c == '\r' || c == '\n' {
			s.lineEnd, s.size, s.start = s.endLine(c), 0, s.line
		}
	}
	return nil
}

func (s *splitter) nextFilled() (Row, error) {
	for {
		if row, err := s.next(); err != nil || used(row.Cells) > 0 {
			return row, err
		}
	}
}

// nextFilledOrQuoted is for a table with one column, where quotes tell a row with empty text from an empty line.
func (s *splitter) nextFilledOrQuoted() (Row, error) {
	for {
		if row, err := s.next(); err != nil || used(row.Cells) > 0 || row.isQuoted(0) {
			return row, err
		}
	}
}

func (s *splitter) next() (Row, error) {
	s.start, s.size = s.line, 0
	row := Row{Line: s.line}
	for {
		end, err := s.readCell()
		if err != nil && (err != io.EOF || s.size == 0) {
			return row, err
		}
		if s.legacy && bytes.ContainsRune(s.cell, utf8.RuneError) {
			return row, fmt.Errorf("line %d has bytes that --encoding does not define; choose another encoding", s.line)
		}
		if s.quoted {
			row.quoted = append(row.quoted, len(row.Cells))
		}
		row.Cells = append(row.Cells, string(s.cell))
		if err == io.EOF {
			return row, nil
		} else if end != s.separator {
			s.lineEnd = s.endLine(end)
			return row, nil
		}
	}
}

// readCell reads a cell into s.cell, and returns the byte that ends it.
func (s *splitter) readCell() (end byte, err error) {
	s.cell, s.quoted = s.cell[:0], false
	for onlySpaces := true; ; {
		c, err := s.read()
		switch {
		case err != nil || s.endsCell(c):
			return c, err
		case c == '"' && onlySpaces:
			return s.readQuoted()
		}
		s.cell, onlySpaces = append(s.cell, c), onlySpaces && c == ' '
	}
}

func (s *splitter) endsCell(c byte) bool { return c == s.separator || c == '\n' || c == '\r' }

// readQuoted is like readCell, after the opening quote.
func (s *splitter) readQuoted() (end byte, err error) {
	s.cell, s.quoted = s.cell[:0], true
	opened := s.line
	for {
		c, err := s.read()
		switch {
		case err == io.EOF || s.size > s.limit && s.line > opened:
			return 0, quotingError{fmt.Errorf("line %d: a quote is not closed; write a quote inside a quoted cell twice", opened)}
		case err != nil:
			return 0, err
		case c == '\r' || c == '\n':
			// A break that is spelled like the file's line ends depends on the system that saved it. Any other is data.
			if end := s.endLine(c); end == s.lineEnd {
				s.cell = append(s.cell, '\n')
			} else {
				s.cell = append(s.cell, end...)
			}
		case c != '"' || s.skip('"'):
			s.cell = append(s.cell, c)
		default:
			return s.afterQuote(opened)
		}
	}
}

func (s *splitter) afterQuote(opened int) (end byte, err error) {
	for {
		c, err := s.read()
		if err != nil || s.endsCell(c) {
			return c, err
		} else if c != ' ' {
			return 0, quotingError{fmt.Errorf("line %d: text follows the quoted cell %.40q; write a quote inside a quoted cell twice",
				opened, s.cell)}
		}
	}
}

// endLine reads the rest of a line end that starts with c, and returns all of it.
func (s *splitter) endLine(c byte) string {
	s.line++
	switch {
	case c == '\n':
		return "\n"
	case s.skip('\n'):
		return "\r\n"
	}
	return "\r"
}

// skip reads the next byte if it is c. The input returns an error again when it is read again.
func (s *splitter) skip(c byte) bool {
	if next, _ := s.in.Peek(1); len(next) == 0 || next[0] != c {
		return false
	}
	_, _ = s.in.Discard(1)
	return true
}

func (s *splitter) read() (byte, error) {
	c, err := s.in.ReadByte()
	if err != nil {
		if invalid, ok := errors.AsType[*textfile.Error](err); ok {
			example := "windows-1252"
			if invalid.Err == textfile.ErrZeroByte {
				example = "utf-16le"
			}
			err = fmt.Errorf("line %d: %w, or name its encoding, as in --encoding %s", s.line, invalid.Err, example)
		}
		return 0, err
	}
	if s.size++; s.size > s.limit {
		return 0, quotingError{fmt.Errorf("line %d: the row is longer than the topic's max.message.bytes, %d", s.start, s.limit)}
	} else if c == 0 { // package textfile has not checked text in a named encoding
		return 0, fmt.Errorf("line %d: %w", s.line, textfile.ErrZeroByte)
	}
	return c, nil
}
