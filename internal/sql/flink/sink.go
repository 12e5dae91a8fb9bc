package flink

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// CheckSink rejects a table that a query cannot write as it is declared.
func (t *Table) CheckSink() {
	if t.HasChangeEvents() {
		panic(syntax.Errorf(t.Value.option.Span, "writing the format '%s' is not supported", t.Value.Format).
			Try("use the connector 'upsert-kafka', which writes each key's new row, or a tombstone"))
	}
	for _, c := range t.Written.Columns {
		if c.Metadata != nil && !c.IsVirtual {
			panic(syntax.Errorf(c.Metadata.Span, "writing the metadata %s is not supported", value.QuoteText(c.Metadata.Key)).
				Try("add VIRTUAL, and leave the column out of the query; a record's timestamp is then its event time"))
		}
	}
}

// Encoding has all that decides how the keys and the values are written, apart from their fields.
func (t *Table) Encoding() string {
	return fmt.Sprint(t.Key.Format, " ", t.Key.IsISO, " ", t.Key.hasPlainDecimals, " ", t.Key.Type(), " ", t.Value.Format, " ", t.Value.IsISO)
}

// numberFormat names the serializer of Kafka's that writes a number as the format raw does. It returns "" if there is none.
func numberFormat(f Field) string {
	switch f.Spelling.Name {
	case "INT", "INTEGER":
		return "int"
	case "BIGINT", "DOUBLE", "":
		if !f.Type.IsFloat {
			return map[value.Kind]string{value.Bigint: "long", value.Double: "double"}[f.Type.Kind]
		}
	}
	return ""
}

func (p *Part) checkRaw() {
	if p.Format != Raw {
		return
	}
	isSupported := func(f Field) bool {
		return f.Type.Kind == value.String || f.Type.Kind == value.Bytes || numberFormat(f) != ""
	}
	if len(p.Fields) != 1 || !isSupported(p.Fields[0]) {
		panic(syntax.Errorf(p.option.Span, "the format 'raw' takes one column of the type STRING, BYTES, INT, BIGINT or DOUBLE"))
	}
}

// Append appends a key or a value in the format JSON or Raw. It returns nil for a raw NULL.
func (p *Part) Append(b []byte, values []value.Value) ([]byte, error) {
	for i, f := range p.Fields {
		if f.Spelling.IsRequired && values[i].IsNull() {
			return nil, fmt.Errorf("%s is NULL, but it is declared as NOT NULL", value.QuoteName(f.Name))
		} else if values[i].Kind() == value.Bigint && !f.Spelling.Holds(values[i].Int()) {
			return nil, fmt.Errorf("%s does not fit its type %s", value.QuoteName(f.Name), f.Spelling.Name)
		}
	}
	if p.Format == Raw {
		return appendRaw(b, values[0], p.Fields[0]), nil
	}
	b = append(b, '{')
	for i, f := range p.Fields {
		b = p.appendMember(b, i, f.Name, values[i], f.Type)
	}
	return append(b, '}'), nil
}

func appendRaw(b []byte, v value.Value, f Field) []byte {
	switch format := numberFormat(f); {
	case v.IsNull():
		return nil
	case b == nil && format == "": // empty text is no NULL
		return append([]byte{}, v.Text()...)
	case format == "":
		return append(b, v.Text()...)
	case format == "double" && math.IsNaN(v.Float()):
		return binary.BigEndian.AppendUint64(b, javaNaN)
	case format == "double":
		return binary.BigEndian.AppendUint64(b, math.Float64bits(v.Float()))
	case format == "long":
		return binary.BigEndian.AppendUint64(b, uint64(v.Int()))
	}
	return binary.BigEndian.AppendUint32(b, uint32(v.Int()))
}

func (p *Part) appendMember(b []byte, position int, name string, v value.Value, t value.Type) []byte {
	if position > 0 {
		b = append(b, ',')
	}
	return p.appendJSON(append(value.AppendQuoted(b, name), ':'), v, t)
}

// appendJSON differs from value.AppendJSON in times and in whole doubles. Flink's readers reject the other form of a time.
func (p *Part) appendJSON(b []byte, v value.Value, t value.Type) []byte {
	switch v.Kind() {
	case value.Decimal:
		if p.isKey && !p.hasPlainDecimals {
			return append(b, javaDecimal(string(value.AppendJSON(nil, v, t, time.UTC)))...)
		}
	case value.Time:
		if v.IsBeyondDay() { // the layout would make another time of it
			return value.AppendJSON(b, v, t, time.UTC)
		}
		if t.HasDigits { // Flink writes no fraction, but earlier plan versions do
			return v.Time().AppendFormat(b, `"15:04:05"`)
		}
		return v.Time().AppendFormat(b, `"15:04:05.999999999"`)
	case value.Timestamp, value.TimestampLTZ:
		return p.appendTimestamp(b, v)
	case value.Double:
		if p.isKey && hasJavaExponent(v.Float()) {
			return append(b, javaDouble(v.Float(), t.Bits())...)
		}
		start := len(b)
		b = value.AppendJSON(b, v, t, time.UTC)
		if isWhole := !slices.ContainsFunc(b[start:], func(c byte) bool { return c == '.' || c == 'e' || c == '"' }); isWhole {
			b = append(b, ".0"...)
		}
		return b
	case value.Row, value.Map, value.Array:
		return p.appendNested(b, v, t)
	}
	return value.AppendJSON(b, v, t, time.UTC)
}

func (p *Part) appendTimestamp(b []byte, v value.Value) []byte {
	layout := `"2006-01-02 15:04:05.999999999`
	if p.IsISO {
		layout = `"2006-01-02T15:04:05.999999999`
	}
	if b = v.Time().AppendFormat(b, layout); v.Kind() == value.TimestampLTZ {
		b = append(b, 'Z')
	}
	return append(b, '"')
}

func (p *Part) appendNested(b []byte, v value.Value, t value.Type) []byte {
	items := v.Items()
	if v.Kind() == value.Array {
		b = append(b, '[')
		for i, item := range items {
			if i > 0 {
				b = append(b, ',')
			}
			b = p.appendJSON(b, item, *t.Item)
		}
		return append(b, ']')
	}
	b = append(b, '{')
	for i, f := range t.Fields {
		b = p.appendMember(b, i, f.Name, items[i], f.Type)
	}
	for i := 0; v.Kind() == value.Map && i < len(items); i += 2 {
		b = p.appendMember(b, i, items[i].Text(), items[i+1], *t.Item)
	}
	return append(b, '}')
}
