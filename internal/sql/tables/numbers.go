package tables

// Kafka's serializers write a number as 4 or 8 bytes, and nothing in them says so. The text 1234 has four bytes too, and a long can begin
// like a schema id. So only a declaration makes them numbers. A guess from the bytes serves only to print that declaration.

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/connect/rows"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The options that declare the keys or the values as such numbers.
const keyFormatOption, valueFormatOption = "key.format", "value.format"

// numberFormat is a value of those options, or empty.
type numberFormat string

const intFormat, longFormat, doubleFormat numberFormat = "int", "long", "double"

const intSize, longSize = 4, 8

var serializers = map[numberFormat]string{intFormat: "IntegerSerializer", longFormat: "LongSerializer", doubleFormat: "DoubleSerializer"}

// appendJSON reports false if the data has another size. A long may have been an int earlier, unless that could be text.
func (f numberFormat) appendJSON(b, data []byte) (_ []byte, fits bool) {
	switch {
	case len(data) == intSize && (f == intFormat || f == longFormat && !rows.IsText(data)):
		return strconv.AppendInt(b, int64(int32(binary.BigEndian.Uint32(data))), 10), true
	case len(data) == longSize && f == longFormat:
		return strconv.AppendInt(b, int64(binary.BigEndian.Uint64(data)), 10), true
	case len(data) == longSize && f == doubleFormat:
		return value.AppendJSON(b, value.NewDouble(doubleOf(data)), value.Of(value.Double), time.UTC), true
	}
	return b, false
}

func doubleOf(data []byte) float64 { return math.Float64frombits(binary.BigEndian.Uint64(data)) }

// guessFormat returns the format that some keys or values seem to have, if any.
func guessFormat(all ...[]byte) numberFormat {
	const smallest, largest = 1e-30, 1e30 // as doubles, the usual longs are far beyond these
	hasBinary, hasLongs, hasDoubles, areDoubles := false, false, false, true
	for _, data := range all {
		if len(data) != intSize && len(data) != longSize {
			return ""
		}
		size := math.NaN()
		if len(data) == longSize {
			size, hasLongs = math.Abs(doubleOf(data)), true
		}
		isDouble := size > smallest && size < largest
		hasDoubles, areDoubles = hasDoubles || isDouble, areDoubles && (isDouble || size == 0)
		hasBinary = hasBinary || !rows.IsText(data)
	}
	switch {
	case !hasBinary:
		return ""
	case hasDoubles && areDoubles:
		return doubleFormat
	case hasLongs:
		return longFormat
	}
	return intFormat
}

// binaryPart is what the bytes of a sample's keys or values say, before anything is decoded.
type binaryPart struct {
	likely   numberFormat
	isBinary bool // none is text
	// hasNoSchema means that they look like numbers, and too unlike records with a schema id to ask the registry.
	hasNoSchema bool
}

func surveyBytes(sample []Record, of func(Record) []byte) binaryPart {
	var all [][]byte
	ids, lacksID := map[int]bool{}, false
	for _, r := range sample {
		if data := of(r); data != nil {
			id := browse.SchemaID(data)
			all, ids[id], lacksID = append(all, data), true, lacksID || id <= 0
		}
	}
	p := binaryPart{likely: guessFormat(all...), isBinary: !slices.ContainsFunc(all, rows.IsText)}
	p.hasNoSchema = p.likely != "" && (lacksID || len(ids) > maxKeySchemas)
	return p
}

// noteBytes keeps the survey of a column that the sample has left as bytes.
func (t *Table) noteBytes(column string, p binaryPart) {
	if c := t.Column(column); c.IsExtra && c.Type.Kind == value.Bytes {
		t.notes[column] = Note{bytes: p}
	}
}

func (t *Table) formatOf(column string) numberFormat {
	if column == KeyColumn {
		return t.keyFormat
	}
	return t.valueFormat
}

func optionOf(column string) string {
	if column == KeyColumn {
		return keyFormatOption
	}
	return valueFormatOption
}

// setNumberFormat comes before the declared columns. It forgets all that the sample has said about the keys or values.
func (t *Table) setNumberFormat(column string, o syntax.Option) {
	format := numberFormat(Choose(o, string(intFormat), string(longFormat), string(doubleFormat)))
	if column == KeyColumn {
		t.keyFormat, t.unreadKeys = format, nil
	} else {
		t.valueFormat = format
		t.forgetValues()
	}
	kind := value.Bigint
	if format == doubleFormat {
		kind = value.Double
	}
	if c := t.Column(column); c.IsExtra {
		c.Type = value.Of(kind)
	}
}

// forgetValues removes what comes from numbers that the sample has taken for records with a schema.
func (t *Table) forgetValues() {
	t.Columns = slices.DeleteFunc(t.Columns, func(c Column) bool { return c.isField() && c.Name != KeyColumn && c.Name != ValueColumn })
	t.Caveats = slices.DeleteFunc(slices.Clone(t.Caveats), func(caveat string) bool { return caveat != t.transactionCaveat() })
	t.SchemaFormat, t.unreadValues = "", nil
}

// checkNumberColumn panics if a declared column contradicts a format.
func (t *Table) checkNumberColumn(c *Column, at syntax.Span) {
	isWhole := c.IsExtra && (c.Name == KeyColumn || c.Name == ValueColumn)
	switch {
	case isWhole && t.formatOf(c.Name) != "" && !c.Type.Kind.IsNumber() && c.Type.Kind != value.String:
		panic(syntax.Errorf(at, "%s cannot be a %s, because '%s' makes it a number", c.Name, c.Type.Kind, optionOf(c.Name)).Try("remove one of them"))
	case c.isField() && t.valueFormat != "":
		panic(syntax.Errorf(at, "the values of %s are numbers, and have no fields", t.Name).Try("use the column %s", ValueColumn))
	}
}

func (t *Table) formatRemedy(column string, f numberFormat) string {
	return fmt.Sprintf("if Kafka's %s has written the %ss, start with CREATE TEMPORARY TABLE %s WITH ('%s' = '%s');",
		serializers[f], column[1:], QuoteTopic(t.Name), optionOf(column), f)
}

// NumberRemedy returns the declaration for a record's key or value that looks like a binary number, or else "".
func (t *Table) NumberRemedy(column string, data []byte) string {
	if f := guessFormat(data); f != "" && f != t.formatOf(column) {
		return t.formatRemedy(column, f)
	}
	return ""
}

// sampledBytes returns the zero value unless the column is the key or the value, and has no format.
func (t *Table) sampledBytes(path []string) binaryPart {
	if len(path) > 1 || !t.Column(path[0]).IsExtra || t.formatOf(path[0]) != "" {
		return binaryPart{}
	}
	return t.notes[path[0]].bytes
}

// BinaryRemedy says how to use a column of which no sampled value is text, or returns "". A cast of text to BYTES would match nothing.
func (t *Table) BinaryRemedy(path []string, of value.Type) string {
	switch p := t.sampledBytes(path); {
	case of.Kind != value.Bytes:
	case p.likely != "":
		return t.formatRemedy(path[0], p.likely)
	case p.isBinary:
		return path[0] + " has binary data, which equals no text or number; use another column"
	}
	return ""
}

// CheckBinary takes a column that a query uses. If that seems to have binary numbers, it returns a warning, or panics if it is declared as
// a number that no sampled record has.
func (t *Table) CheckBinary(path []string, at syntax.Span) (warning string) {
	c, p := t.Column(path[0]), t.sampledBytes(path)
	switch {
	case p.likely == "":
	case !c.IsDeclared:
		return fmt.Sprintf("%s looks like binary numbers; %s or else declare it as BYTES", c.Name, t.formatRemedy(c.Name, p.likely))
	case c.Type.Kind.IsNumber() && p.isBinary:
		panic(syntax.Errorf(at, "the column %s has the type %s, but %s has binary data in it", c.Name, c.Type.Kind, t.Name).
			Try("%s", t.formatRemedy(c.Name, p.likely)))
	}
	return ""
}

func columnOf(part browse.Part) string {
	if part.Key {
		return KeyColumn
	}
	return ValueColumn
}

// numberText returns a key or value that has a format as JSON, which is valid until the next call.
func (d *Decoder) numberText(column string, data []byte) (_ []byte, err error) {
	format, fits := d.table.formatOf(column), false
	if d.number, fits = format.appendJSON(d.number[:0], data); !fits {
		return nil, &Misfit{Problem: fmt.Sprintf("the %s has %d bytes, and is no number of Kafka's %s", column[1:], len(data), serializers[format]),
			Remedy: d.table.NumberRemedy(column, data)}
	}
	return d.number, nil
}
