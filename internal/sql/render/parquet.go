package render

// Readers take the types of several files from the first one, and round the rest to those. So a column's type follows from the statement.
// If a value does not fit it, the column becomes text, with a notice. Only the last row can settle that, so the rows go to a temporary
// file first.

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"math/big"
	"os"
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
	lines   // its output is the spool
	file    io.Writer
	spool   *os.File
	count   int64
	scaled  []value.Field // see SetScales
	types   []rows.Type
	notices []string
}

// Parquet returns a writer of one file. Nested values become JSON text.
func Parquet(out io.Writer) Writer { return &parquetWriter{file: out} }

func spoolError(err error) error {
	if err != nil {
		return fmt.Errorf("keep the rows in a temporary file: %w; TMPDIR chooses its directory", err)
	}
	return nil
}

// SetScales gives the writer the columns with the scales that the statement implies. It precedes Begin.
func (w *parquetWriter) SetScales(columns []value.Field) { w.scaled = columns }

func (w *parquetWriter) Begin(columns []value.Field, zone *time.Location) (err error) {
	if w.spool, err = os.CreateTemp("", "gregor-sql-"); err != nil {
		return spoolError(err)
	}
	w.lines = lines{out: bufio.NewWriter(w.spool), columns: columns, zone: zone}
	if w.scaled == nil {
		w.scaled = columns
	}
	for _, c := range w.scaled {
		w.types = append(w.types, columnType(c.Type))
	}
	return spoolError(os.Remove(w.spool.Name()))
}

func (w *parquetWriter) Row(row []value.Value) error {
	for i, v := range row {
		if misfit := w.misfit(v, i); misfit != "" {
			w.types[i] = rows.Type{Kind: rows.String}
			w.notices = append(w.notices, fmt.Sprintf("the column %s is text in the file, because %s", value.QuoteName(w.columns[i].Name), misfit))
		}
	}
	w.buffer = value.AppendAll(append(w.buffer[:0], 0, 0, 0, 0), row)
	binary.BigEndian.PutUint32(w.buffer, uint32(len(w.buffer)-4))
	w.count++
	_, err := w.out.Write(w.buffer)
	return spoolError(err)
}

func (w *parquetWriter) Close() {
	if w.spool != nil {
		_ = w.spool.Close() // nothing more is read from it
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
	case v.Kind() == value.Decimal:
		if _, fits := value.Fit(v, decimalType(t)); !fits {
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
	var converted rows.Row
	err = w.drain(func(row []value.Value) error {
		converted = converted[:0]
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

func (w *parquetWriter) drain(take func([]value.Value) error) error {
	if err := w.Flush(); err != nil {
		return spoolError(err)
	}
	in := bufio.NewReader(io.NewSectionReader(w.spool, 0, 1<<62))
	var row []value.Value
	for range w.count {
		var size uint32
		err := binary.Read(in, binary.BigEndian, &size)
		if w.buffer = append(w.buffer[:0], make([]byte, size)...); err == nil {
			_, err = io.ReadFull(in, w.buffer)
		}
		if err == nil {
			row, err = value.DecodeAll(row[:0], w.buffer)
		}
		if err != nil {
			return spoolError(err)
		}
		if err := take(row); err != nil {
			return err
		}
	}
	return nil
}

func (w *parquetWriter) convert(v value.Value, column int, t rows.Type) parquet.Value {
	const secondsPerDay = 24 * 60 * 60
	var converted parquet.Value
	switch {
	case v.IsNull():
		return converted.Level(0, 0, column)
	case t.Kind == rows.String:
		converted = parquet.ByteArrayValue(w.appendCell(nil, v, column))
	case t.Kind == rows.Binary:
		converted = parquet.ByteArrayValue([]byte(v.Text()))
	case t.Kind == rows.Boolean:
		converted = parquet.BooleanValue(v.IsTrue())
	case t.Kind == rows.Long:
		converted = parquet.Int64Value(v.Int())
	case t.Kind == rows.Double:
		converted = parquet.DoubleValue(v.Float())
	case t.Kind == rows.Date:
		converted = parquet.Int32Value(int32(v.Time().Unix() / secondsPerDay))
	case t.Kind == rows.Decimal:
		converted = parquet.FixedLenByteArrayValue(twosComplement(v, t))
	default:
		converted = parquet.Int64Value(v.Time().UnixMicro())
	}
	return converted.Level(0, 1, column)
}

// twosComplement returns the 16 bytes of a decimal that fits the type.
func twosComplement(v value.Value, t rows.Type) []byte {
	const width = 16
	fitted, _ := value.Fit(v, decimalType(t))
	digits, _ := fitted.Digits()
	return new(big.Int).Mod(digits, new(big.Int).Lsh(big.NewInt(1), 8*width)).FillBytes(make([]byte, width))
}
