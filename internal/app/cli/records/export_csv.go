package records

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/connect/rows"
)

// csvWriter writes rows without nested columns. Unlike encoding/csv, it quotes an empty text, to tell it from null.
type csvWriter struct {
	out     io.Writer
	columns []rows.Column
	null    string
	guard   bool
	guarded int64

	line, cell []byte
}

func (w *csvWriter) writeHeader() error {
	for _, c := range w.columns {
		w.addCell([]byte(c.Name), true)
	}
	return w.endLine()
}

func (w *csvWriter) Write(row rows.Row) error {
	for i, c := range w.columns {
		if row[i].IsNull() {
			w.line = append(append(w.line, w.null...), ',')
			continue
		}
		w.cell = rows.AppendText(w.cell[:0], c.Type, row[i])
		w.addCell(w.cell, c.Type.Kind == rows.String || c.Type.Kind == rows.Binary || c.Type.Kind == rows.Fixed)
	}
	return w.endLine()
}

func (w *csvWriter) addCell(cell []byte, isText bool) {
	if isText && w.guard && startsFormula(cell) {
		cell = append([]byte{'\''}, cell...)
		w.guarded++
	}
	// Some spreadsheets also split lines at semicolons and tabs.
	if len(cell) == 0 || string(cell) == w.null || bytes.ContainsAny(cell, ",;\t\"\r\n") {
		cell = fmt.Appendf(nil, `"%s"`, bytes.ReplaceAll(cell, []byte(`"`), []byte(`""`)))
	}
	w.line = append(append(w.line, cell...), ',')
}

func startsFormula(cell []byte) bool {
	first, _ := utf8.DecodeRune(bytes.TrimLeft(cell, " "))
	return strings.ContainsRune("=+-@\t\r\n＝＋－＠", first) && !numeral.Match(cell)
}

// numeral matches a number with a sign, which a spreadsheet does not run. A plus sign before many digits is more likely part of a
// phone number, and a spreadsheet would drop it.
var numeral = regexp.MustCompile(`^ *(-\d+|\+\d{1,6}|[+-]\d*([.,]\d+)+)([eE][+-]?\d+)?$`)

func (w *csvWriter) endLine() error {
	w.line[len(w.line)-1] = '\n'
	_, err := w.out.Write(w.line)
	w.line = w.line[:0]
	return err
}
