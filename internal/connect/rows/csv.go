package rows

import (
	"bytes"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// CSVWriter writes lines of cells. Unlike encoding/csv, it quotes an empty text, to tell it from null.
type CSVWriter struct {
	Out  io.Writer
	Null string
	// Guard puts an apostrophe before text that a spreadsheet would run as a formula. Guarded counts those cells.
	Guard   bool
	Guarded int64

	line []byte
}

// AddNull adds a cell without a value.
func (w *CSVWriter) AddNull() { w.line = append(append(w.line, w.Null...), ',') }

// AddCell adds a cell. isText is false for numbers, times and booleans, which need no guard.
func (w *CSVWriter) AddCell(cell []byte, isText bool) {
	if isText && w.Guard && startsFormula(cell) {
		cell = append([]byte{'\''}, cell...)
		w.Guarded++
	}
	if len(cell) == 0 || string(cell) == w.Null || slices.ContainsFunc(cell, needsQuotes) {
		w.line = appendQuoted(w.line, cell)
	} else {
		w.line = append(w.line, cell...)
	}
	w.line = append(w.line, ',')
}

// quoted includes semicolons and tabs, at which some spreadsheets also split lines.
var quoted = [256]bool{',': true, ';': true, '\t': true, '"': true, '\r': true, '\n': true}

func needsQuotes(c byte) bool { return quoted[c] }

func appendQuoted(b, cell []byte) []byte {
	b = append(b, '"')
	for _, c := range cell {
		if c == '"' {
			b = append(b, c)
		}
		b = append(b, c)
	}
	return append(b, '"')
}

func startsFormula(cell []byte) bool {
	if len(cell) > 0 && cell[0] > '@' && cell[0] < utf8.RuneSelf { // as for most text
		return false
	}
	first, _ := utf8.DecodeRune(bytes.TrimLeft(cell, " "))
	return strings.ContainsRune("=+-@\t\r\n＝＋－＠", first) && !numeral.Match(cell)
}

// numeral matches a number with a sign, which a spreadsheet does not run. A plus sign before many digits is more likely part of a
// phone number, and a spreadsheet would drop it.
var numeral = regexp.MustCompile(`^ *(-\d+|\+\d{1,6}|[+-]\d*([.,]\d+)+)([eE][+-]?\d+)?$`)

// EndLine writes the cells, of which there must be at least one.
func (w *CSVWriter) EndLine() error {
	w.line[len(w.line)-1] = '\n'
	_, err := w.Out.Write(w.line)
	w.line = w.line[:0]
	return err
}
