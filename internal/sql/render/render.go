// Package render writes the results of queries as JSON, CSV or Parquet. Each writer is a scan.Output.
package render

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Writer writes one result.
type Writer interface {
	Begin(columns []value.Field, zone *time.Location) error
	Row(row []value.Value) error
	Flush() error
	// End completes the output after a success, and says where it differs from the result.
	End() (notices []string, err error)
	// Close releases what the writer holds. After a failure, it writes nothing that would look like a complete result.
	Close()
}

// bufferBytes is what a pipe holds. Each smaller write would wake its reader.
const bufferBytes = 64 << 10

// lines is what the writers of lines share.
type lines struct {
	out     *bufio.Writer
	columns []value.Field
	zone    *time.Location
	buffer  []byte
}

func (l *lines) Begin(columns []value.Field, zone *time.Location) error {
	l.columns, l.zone = columns, zone
	return nil
}

// appendCell appends a value of a column as text. Text in a column of mixed types has no quotes, like any other.
func (l *lines) appendCell(b []byte, v value.Value, column int) []byte {
	if v.Kind() == value.JSON && strings.HasPrefix(v.Text(), `"`) {
		if text, err := jsonscan.Unquote([]byte(v.Text())); err == nil {
			return append(b, text...)
		}
	}
	return value.AppendText(b, v, l.columns[column].Type, l.zone)
}

func (l *lines) Flush() error { return l.out.Flush() }

// Close completes a line of which a part has been written. The query's error matters more than the output's.
func (l *lines) Close() { _ = l.out.Flush() }

type jsonWriter struct {
	lines
	members []byte // of the next row
}

// JSON returns a writer of one object for each line.
func JSON(out io.Writer) Writer {
	return &jsonWriter{lines: lines{out: bufio.NewWriterSize(out, bufferBytes)}}
}

func (w *jsonWriter) Row(row []value.Value) error {
	w.buffer = append(value.AddMembers(value.AppendObject(w.buffer[:0], row, w.columns, w.zone), w.members), '\n')
	w.members = nil
	_, err := w.out.Write(w.buffer)
	return err
}

// IsOpen implements scan.OpenOutput.
func (w *jsonWriter) IsOpen() bool { return true }

// AddFields implements scan.OpenOutput.
func (w *jsonWriter) AddFields(members []byte) { w.members = members }

func (w *jsonWriter) End() ([]string, error) { return nil, w.Flush() }

type csvWriter struct {
	lines
	cells rows.CSVWriter
}

// CSV returns a writer of a header and lines. NULL is an empty cell, and empty text has quotes.
func CSV(out io.Writer, guardsFormulas bool) Writer {
	buffered := bufio.NewWriterSize(out, bufferBytes)
	return &csvWriter{lines{out: buffered}, rows.CSVWriter{Out: buffered, Guard: guardsFormulas}}
}

func (w *csvWriter) Begin(columns []value.Field, zone *time.Location) error {
	w.columns, w.zone = columns, zone
	for _, c := range columns {
		w.cells.AddCell([]byte(c.Name), true)
	}
	return w.cells.EndLine()
}

func (w *csvWriter) Row(row []value.Value) error {
	for i, v := range row {
		if v.IsNull() {
			w.cells.AddNull()
			continue
		}
		w.buffer = w.appendCell(w.buffer[:0], v, i)
		w.cells.AddCell(w.buffer, !v.Kind().IsNumber() && !v.Kind().IsTime())
	}
	return w.cells.EndLine()
}

func (w *csvWriter) End() (notices []string, err error) {
	if n := w.cells.Guarded; n > 0 {
		notices = append(notices, fmt.Sprintf("put ' before %d of the cells, which a spreadsheet would run as formulas", n))
	}
	return notices, w.Flush()
}
