package render

// Readers take the types of several files from the first one, and round the rest to those. So a column's type follows from the statement.
// If a value does not fit it, the column becomes text, with a notice. Only the last row can settle that, so the rows go to a temporary
// file first.

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var parquetKinds = map[value.Kind]rows.Kind{
	value.Boolean: rows.Boolean, value.Bigint: rows.Long, value.Double: rows.Double, value.Bytes: rows.Binary,
	value.Date: rows.Date, value.Time: rows.Time, value.Timestamp: rows.Timestamp, value.TimestampLTZ: rows.ZonedTimestamp,
}

type parquetWriter struct {
	lines   // has no output
	file    io.Writer
	spool   *rows.Spool
	scaled  []value.Field // see SetScales
	types   []rows.Type
	notices []string
}

// Parquet returns a writer of one file. Nested values become JSON text.
func Parquet(out io.Writer) Writer { return &parquetWriter{file: out} }

func spoolError(err error) error {
	return fmt.Errorf("keep the rows in a temporary file: %w; TMPDIR chooses its directory", err)
}

// SetScales gives the writer the columns with the scales that the statement implies. It precedes Begin.
func (w *parquetWriter) SetScales(columns []value.Field) { w.scaled = columns }

func (w *parquetWriter) Begin(columns []value.Field, zone *time.Location) (err error) {
	if w.spool, err = rows.NewSpool("gregor-sql-", spoolError); err != nil {
		return err
	}
	w.lines = lines{columns: columns, zone: zone}
	if w.scaled == nil {
		w.scaled = columns
	}
	for _, c := range w.scaled {
		w.types = append(w.types, columnType(c.Type))
	}
	return nil
}

func (w *parquetWriter) Row(row []value.Value) error {
	for i, v := range row {
		if misfit := w.misfit(v, i); misfit != "" {
			w.types[i] = rows.Type{Kind: rows.String}
			w.notices = append(w.notices, fmt.Sprintf("the column %s is text in the file, because %s", value.QuoteName(w.columns[i].Name), misfit))
		}
	}
	w.buffer = value.AppendAll(w.buffer[:0], row)
	return w.spool.Add(w.buffer)
}

// Flush has nothing to write before the end.
func (w *parquetWriter) Flush() error { return nil }

func (w *parquetWriter) Close() {
	if w.spool != nil {
		w.spool.Close()
	}
}

// columnType gives a decimal without a scale the places of a quotient, which leave room for any BIGINT.
func columnType(t value.Type) rows.Type {
	kind, isPlain := parquetKinds[t.Kind]
	switch {
	case isPlain:
		return rows.Type{Kind: kind}
	case t.IsUnscaled():
		return rows.Type{Kind: rows.Decimal, Precision: rows.MaxPrecision, Scale: value.QuotientScale}
	case t.Kind == value.Decimal:
		return rows.Type{Kind: rows.Decimal, Precision: rows.MaxPrecision, Scale: min(t.Scale, rows.MaxPrecision)}
	}
	return rows.Type{Kind: rows.String}
}

func decimalType(t rows.Type) value.Type {
	return value.Type{Kind: value.Decimal, Precision: t.Precision, Scale: t.Scale}
}

// misfit says why a value would lose digits in its column's type, and what to do. It returns "" for one that fits.
func (w *parquetWriter) misfit(v value.Value, column int) string {
	const remedy = "for one type in every export, cast it to "
	switch t := w.types[column]; {
	case t.Kind == rows.String:
	case v.Kind().IsTime() && v.Time().Nanosecond()%1000 != 0:
		return fmt.Sprintf("it has nanoseconds; %s%s(6) or STRING", remedy, v.Kind())
	case v.IsBeyondDay():
		return "it is no time of day; " + remedy + "STRING"
	case t.Kind == rows.Decimal && !v.IsNull():
		var buffer [16]byte
		if _, fits := appendDecimal(buffer[:0], v, t); !fits {
			return fmt.Sprintf("a value does not fit %s; %sDOUBLE, STRING or another DECIMAL", decimalType(t), remedy)
		}
	}
	return ""
}

func (w *parquetWriter) End() (notices []string, err error) {
	schema := &rows.Schema{}
	for i, c := range w.columns {
		schema.Columns = append(schema.Columns, rows.Column{ID: i + 1, Name: c.Name, Type: w.types[i]})
	}
	out := bufio.NewWriter(w.file)
	file, err := rows.NewWriter(out, schema, rows.WriterOptions{})
	if err != nil {
		return nil, err
	}
	var row []value.Value
	var converted rows.Row
	err = w.spool.Drain(func(entry []byte) (err error) {
		if row, err = value.DecodeAll(row[:0], entry); err != nil {
			return spoolError(err)
		}
		converted, w.buffer = converted[:0], w.buffer[:0]
		for i, v := range row {
			converted = append(converted, w.convert(v, i, schema.Columns[i].Type))
		}
		return file.Write(converted)
	})
	if err == nil {
		_, err = file.Close()
	}
	return w.notices, cmp.Or(err, out.Flush())
}

// convert appends the bytes of its result to w.buffer.
func (w *parquetWriter) convert(v value.Value, column int, t rows.Type) parquet.Value {
	const secondsPerDay = 24 * 60 * 60
	var converted parquet.Value
	start := len(w.buffer)
	switch {
	case v.IsNull():
		return converted.Level(0, 0, column)
	case t.Kind == rows.String:
		w.buffer = w.appendCell(w.buffer, v, column)
		converted = parquet.ByteArrayValue(w.buffer[start:])
	case t.Kind == rows.Binary:
		w.buffer = append(w.buffer, v.Text()...)
		converted = parquet.ByteArrayValue(w.buffer[start:])
	case t.Kind == rows.Boolean:
		converted = parquet.BooleanValue(v.IsTrue())
	case t.Kind == rows.Long:
		converted = parquet.Int64Value(v.Int())
	case t.Kind == rows.Double:
		converted = parquet.DoubleValue(v.Float())
	case t.Kind == rows.Date:
		converted = parquet.Int32Value(int32(v.Time().Unix() / secondsPerDay))
	case t.Kind == rows.Decimal:
		w.buffer, _ = appendDecimal(w.buffer, v, t) // Row has checked that it fits
		converted = parquet.FixedLenByteArrayValue(w.buffer[start:])
	default:
		converted = parquet.Int64Value(v.Time().UnixMicro())
	}
	return converted.Level(0, 1, column)
}

func appendDecimal(b []byte, v value.Value, t rows.Type) (_ []byte, fits bool) {
	digits, places := v.Digits()
	return rows.AppendDecimal(b, digits, places, t.Scale)
}
