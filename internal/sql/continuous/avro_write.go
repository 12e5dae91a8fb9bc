package continuous

// Kafka Connect's types lack most of Avro's logical types, and its converter's errors quote values. So results are written straight to
// their Avro type. A writer is built once for the columns and the schema, which also finds what can never fit.

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/decimal"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// avroWriter appends a value.
type avroWriter func(b []byte, v value.Value) ([]byte, error)

// avroPlace is a column, or a part of one, and the type that it is written as.
type avroPlace struct {
	path string // empty for the whole row
	from value.Type
	to   *schema.AvroType
}

// variableDecimal is Debezium's record for a decimal without a fixed scale.
const variableDecimal = "io.debezium.data.VariableScaleDecimal"

// soleType returns the other type of a union with null, and any other type itself.
func soleType(t *schema.AvroType) *schema.AvroType {
	if others := branchesOf(t); len(others) == 1 {
		return others[0]
	}
	return t
}

func isAvroNull(t *schema.AvroType) bool { return t.Kind() == "null" }

// branchesOf returns the types that a value other than null can have.
func branchesOf(t *schema.AvroType) []*schema.AvroType {
	if t.Kind() != "union" {
		return []*schema.AvroType{t}
	}
	return slices.DeleteFunc(slices.Clone(t.Types()), isAvroNull)
}

// avroField returns the type of a record's field, or nil.
func avroField(record *schema.AvroType, name string) *schema.AvroType {
	if i := slices.IndexFunc(record.Fields(), func(f schema.AvroField) bool { return f.Name() == name }); i >= 0 {
		return record.Fields()[i].Type()
	}
	return nil
}

func (p avroPlace) below(name string) string {
	if p.path == "" {
		return value.QuoteName(name)
	}
	return p.path + "." + value.QuoteName(name)
}

func (p avroPlace) has(what string) error { return fmt.Errorf("%s has %s", p.path, what) }

// writer returns one that also takes NULL. It fails if no value of the place could be written.
func (p avroPlace) writer() (avroWriter, error) {
	write, err := p.presentWriter()
	null := -1
	if p.to.Kind() == "union" {
		null = slices.IndexFunc(p.to.Types(), isAvroNull)
	}
	return func(b []byte, v value.Value) ([]byte, error) {
		switch {
		case !v.IsNull():
			return write(b, v)
		case null >= 0:
			return schema.AppendLong(b, int64(null)), nil
		}
		return nil, p.has("NULL, which its field does not allow")
	}, err
}

func (p avroPlace) presentWriter() (avroWriter, error) {
	from, to := p.from.Kind, p.to.Kind()
	switch {
	case from == value.Null:
		return nil, nil
	case from == value.JSON && soleType(p.to).Kind() != "string":
		return p.jsonWriter()
	case to == "union":
		return p.unionWriter()
	case from == value.Row && to == "record":
		return p.recordWriter()
	case from == value.Array && to == "array", from == value.Map && to == "map":
		return p.blockWriter()
	case from == value.Row && to == "map", from == value.Map && to == "record":
		return p.jsonWriter()
	case from == value.String && to == "record" && p.path != "": // a table reads a type that contains itself as JSON text
		p.from.Kind = value.JSON
		return p.jsonWriter()
	}
	if write := p.scalarWriter(); write != nil {
		return write, nil
	}
	return nil, fmt.Errorf("%s is a %s, but the schema has %s", cmp.Or(p.path, "a result"), from, cmp.Or(p.to.Logical().Name, p.to.Name(), to))
}

// roundings orders the types that round numbers.
var roundings = map[string]int{"double": 1, "float": 2}

// unionWriter takes the first branch that a value fits, among those that round least.
func (p avroPlace) unionWriter() (avroWriter, error) {
	var writers []avroWriter
	failure := p.has("a value, but its field is always null")
	branches := branchesOf(p.to)
	slices.SortStableFunc(branches, func(a, b *schema.AvroType) int { return roundings[a.Kind()] - roundings[b.Kind()] })
	for _, branch := range branches {
		i := slices.Index(p.to.Types(), branch)
		write, err := avroPlace{p.path, p.from, branch}.presentWriter()
		if err != nil {
			failure = err
			continue
		}
		writers = append(writers, func(b []byte, v value.Value) ([]byte, error) { return write(schema.AppendLong(b, int64(i)), v) })
	}
	if writers == nil {
		return nil, failure
	}
	return func(b []byte, v value.Value) (written []byte, err error) {
		for _, write := range writers {
			if written, err = write(b, v); err == nil {
				break
			}
		}
		return written, err
	}, nil
}

func (p avroPlace) recordWriter() (_ avroWriter, err error) {
	names := value.Names(p.from.Fields)
	for _, name := range names {
		if avroField(p.to, name) == nil {
			return nil, fmt.Errorf("it has no field %s", p.below(name))
		}
	}
	fields := p.to.Fields()
	items, writers, defaults := make([]int, len(fields)), make([]avroWriter, len(fields)), make([][]byte, len(fields))
	for i, f := range fields {
		if items[i] = slices.Index(names, f.Name()); items[i] >= 0 {
			writers[i], err = avroPlace{p.below(f.Name()), p.from.Fields[items[i]].Type, f.Type()}.writer()
		} else {
			defaults[i], err = p.absent(f)
		}
		if err != nil {
			return nil, err
		}
	}
	return func(b []byte, v value.Value) (_ []byte, err error) {
		for i := 0; i < len(items) && err == nil; i++ {
			if items[i] < 0 {
				b = append(b, defaults[i]...)
			} else {
				b, err = writers[i](b, v.Items()[items[i]])
			}
		}
		return b, err
	}, nil
}

// absent returns the encoding of a field that the results lack: its default, or else null.
func (p avroPlace) absent(f schema.AvroField) ([]byte, error) {
	usual := json.RawMessage("null")
	f.Property("default", &usual)
	holder, err := holderOf(f.Type(), `,"default":`+string(usual))
	if err != nil {
		return nil, err
	}
	if encoded, err := holder.Encode([]byte("{}"), schema.Readable); err == nil {
		return encoded, nil
	}
	if encoded, err := holder.Encode([]byte(`{"held":null}`), schema.Readable); err == nil {
		return encoded, nil
	}
	return nil, fmt.Errorf("its field %s has neither a column nor a default", p.below(f.Name()))
}

// holderOf returns a record with one field, which has the encoding of that field's type.
func holderOf(t *schema.AvroType, properties string) (*schema.Schema, error) {
	text := `{"type":"record","name":"GregorHolder","fields":[{"name":"held","type":` + t.Definition(map[string]bool{}) + properties + `}]}`
	return schema.Parse(schema.Source{Format: schema.Avro, Text: text, Lenient: true})
}

// jsonWriter is for values whose own structure says how they fit the type.
func (p avroPlace) jsonWriter() (avroWriter, error) {
	holder, err := holderOf(p.to, "")
	return func(b []byte, v value.Value) ([]byte, error) {
		if p.from.Kind == value.JSON {
			v = value.NewJSON(v.Text())
		}
		encoded, err := holder.Encode(append(value.AppendJSON([]byte(`{"held":`), v, p.from, time.UTC), '}'), schema.Readable)
		if err != nil { // it quotes the value
			return nil, p.has("a value that does not fit its field")
		}
		return append(b, encoded...), nil
	}, err
}

func (p avroPlace) blockWriter() (avroWriter, error) {
	write, err := avroPlace{p.path + "[]", *p.from.Item, p.to.Types()[0]}.writer()
	return func(b []byte, v value.Value) ([]byte, error) {
		items := v.Items()
		if v.Kind() == value.Array {
			return schema.AppendBlock(b, len(items), func(b []byte, i int) ([]byte, error) { return write(b, items[i]) })
		}
		return schema.AppendBlock(b, len(items)/2, func(b []byte, i int) ([]byte, error) {
			return write(schema.AppendBytes(b, items[2*i].Text()), items[2*i+1])
		})
	}, err
}

// scalarWriter returns nil if the types do not suit each other.
func (p avroPlace) scalarWriter() avroWriter {
	from, to := p.from.Kind, p.to.Kind()
	isText, isBinary := from == value.String || from == value.JSON, to == "bytes" || to == "fixed"
	switch {
	case from.IsNumber():
		return p.numberWriter()
	case from.IsTime():
		return p.timeWriter()
	case from == value.Boolean && to == "boolean":
		return func(b []byte, v value.Value) ([]byte, error) { return schema.AppendBool(b, v.IsTrue()), nil }
	case isText && to == "string":
		return func(b []byte, v value.Value) ([]byte, error) { return schema.AppendBytes(b, v.Text()), nil }
	case isText && to == "enum":
		return func(b []byte, v value.Value) ([]byte, error) {
			if i := slices.Index(p.to.Symbols(), v.Text()); i >= 0 {
				return schema.AppendLong(b, int64(i)), nil
			}
			return nil, p.has("text that is no symbol of the enum " + p.to.Name())
		}
	case from == value.Bytes && isBinary && !isAvroDecimal(p.to):
		return func(b []byte, v value.Value) ([]byte, error) { return p.appendContent(b, []byte(v.Text())) }
	}
	return nil
}

func (p avroPlace) appendContent(b, content []byte) ([]byte, error) {
	switch {
	case p.to.Kind() == "bytes":
		return schema.AppendBytes(b, content), nil
	case len(content) != p.to.Size():
		return nil, p.has("another size than the type " + p.to.Name())
	}
	return append(b, content...), nil
}

func (p avroPlace) appendInteger(b []byte, n int64) ([]byte, error) {
	if p.to.Kind() == "int" && n != int64(int32(n)) {
		return nil, p.has("a value that does not fit an int")
	}
	return schema.AppendLong(b, n), nil
}

func isAvroDecimal(t *schema.AvroType) bool {
	return t.Logical().Name == "decimal" && (t.Kind() == "bytes" || t.Kind() == "fixed")
}

// decimalOf returns the type of a decimal's values.
func decimalOf(t *schema.AvroType) value.Type {
	return value.Type{Kind: value.Decimal, Precision: cmp.Or(t.Logical().Precision, value.MaxDigits), Scale: t.Logical().Scale}
}

// numberWriter rounds only for a float or a double.
func (p avroPlace) numberWriter() avroWriter {
	switch to := p.to.Kind(); {
	case to == "double":
		return func(b []byte, v value.Value) ([]byte, error) { return schema.AppendDouble(b, v.Float()), nil }
	case to == "float":
		return func(b []byte, v value.Value) ([]byte, error) {
			if size := math.Abs(v.Float()); size > math.MaxFloat32 && !math.IsInf(size, 0) {
				return nil, p.has("a number that does not fit a float")
			}
			return schema.AppendFloat(b, float32(v.Float())), nil
		}
	case p.from.Kind == value.Double:
	case to == "int" || to == "long":
		return func(b []byte, v value.Value) ([]byte, error) {
			if whole, fits := v.AsBigint(); fits {
				return p.appendInteger(b, whole.Int())
			}
			return nil, p.has("a number that is no " + to)
		}
	case isAvroDecimal(p.to):
		return p.appendDecimal
	case p.to.Name() == variableDecimal:
		return func(b []byte, v value.Value) ([]byte, error) {
			digits, scale := v.Digits()
			return schema.AppendBytes(schema.AppendLong(b, int64(scale)), decimal.Number{Unscaled: digits}.Bytes()), nil
		}
	}
	return nil
}

func (p avroPlace) appendDecimal(b []byte, v value.Value) ([]byte, error) {
	fitted, fits := value.Fit(v, decimalOf(p.to))
	if !fits {
		return nil, p.has("a number that does not fit " + decimalOf(p.to).String())
	}
	digits, _ := fitted.Digits()
	content := decimal.Number{Unscaled: digits}.Bytes()
	if len(content) < p.to.Size() {
		content = decimal.AppendExtended(nil, content, p.to.Size())
	}
	return p.appendContent(b, content)
}

// timeUnit says what the number of a time counts.
type timeUnit struct {
	kind value.Kind
	step time.Duration
}

const day = 24 * time.Hour

// timeUnits has Avro's logical types, and the names that Kafka Connect's converters give to a type.
var timeUnits = map[string]timeUnit{
	"date": {value.Date, day}, connect.DateName: {value.Date, day}, "io.debezium.time.Date": {value.Date, day},

	"time-millis": {value.Time, time.Millisecond}, "time-micros": {value.Time, time.Microsecond},
	connect.TimeName: {value.Time, time.Millisecond}, "io.debezium.time.Time": {value.Time, time.Millisecond},
	"io.debezium.time.MicroTime": {value.Time, time.Microsecond}, "io.debezium.time.NanoTime": {value.Time, time.Nanosecond},

	"local-timestamp-millis": {value.Timestamp, time.Millisecond}, "io.debezium.time.Timestamp": {value.Timestamp, time.Millisecond},
	"local-timestamp-micros": {value.Timestamp, time.Microsecond}, "io.debezium.time.MicroTimestamp": {value.Timestamp, time.Microsecond},
	"local-timestamp-nanos": {value.Timestamp, time.Nanosecond}, "io.debezium.time.NanoTimestamp": {value.Timestamp, time.Nanosecond},

	"timestamp-millis": {value.TimestampLTZ, time.Millisecond}, connect.TimestampName: {value.TimestampLTZ, time.Millisecond},
	"timestamp-micros": {value.TimestampLTZ, time.Microsecond}, "timestamp-nanos": {value.TimestampLTZ, time.Nanosecond},
}

func connectName(t *schema.AvroType) (name string) {
	t.Property("connect.name", &name)
	return name
}

// unitOf returns the zero value for a type that is no time.
func unitOf(t *schema.AvroType) timeUnit {
	return cmp.Or(timeUnits[t.Logical().Name], timeUnits[connectName(t)])
}

func (p avroPlace) timeWriter() avroWriter {
	from, to, unit := p.from.Kind, p.to.Kind(), unitOf(p.to)
	switch {
	case to == "string" && from == value.TimestampLTZ:
		return func(b []byte, v value.Value) ([]byte, error) {
			return schema.AppendBytes(b, v.Time().Format(time.RFC3339Nano)), nil
		}
	case to == "string":
		return func(b []byte, v value.Value) ([]byte, error) {
			return schema.AppendBytes(b, value.AppendText(nil, v, p.from, time.UTC)), nil
		}
	case unit.step == 0 && from == value.Date:
		unit = timeUnit{from, day}
	case unit.step == 0 && from != value.TimestampLTZ:
		unit = timeUnit{from, time.Microsecond}
	}
	areTimestamps := from >= value.Timestamp && unit.kind >= value.Timestamp
	if to != "int" && to != "long" || unit.kind != from && !areTimestamps {
		return nil
	}
	return func(b []byte, v value.Value) ([]byte, error) {
		n, err := unit.count(v.Time())
		if err != nil {
			return nil, p.has(err.Error())
		}
		return p.appendInteger(b, n)
	}
}

func (u timeUnit) count(t time.Time) (int64, error) {
	if u.step == day {
		return t.Unix() / int64(day/time.Second), nil
	}
	perSecond, nanos := int64(time.Second/u.step), time.Duration(t.Nanosecond())
	switch {
	case nanos%u.step != 0:
		return 0, errors.New("a time with more digits than its field; cut them off with a cast to a type such as TIMESTAMP_LTZ(3)")
	case max(t.Unix(), -t.Unix()) >= math.MaxInt64/perSecond:
		return 0, errors.New("a time that is out of its field's range")
	}
	return t.Unix()*perSecond + int64(nanos/u.step), nil
}
