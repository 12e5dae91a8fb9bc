package flink

// Flink resolves a record against the schema that it derives from the columns, by Avro's rules. Those look only at the stored types, so a
// time that is declared as a number gives the stored number. They would also take a decimal with another scale, or microseconds for
// milliseconds, and give a wrong value. A Reader stops there.

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// maxItems limits the values of a record, because some types take no bytes.
const maxItems = 1 << 20

// maxTimeNames limits the types for which a reader remembers their logical ones.
const maxTimeNames = 1000

// IsAvro reports whether the data has the id of a registered schema.
func (p *Part) IsAvro() bool { return p.Format == Avro || p.Format == debeziumAvro }

// ReadAvro is like Read, for the data that follows the id of a schema.
func (r *Reader) ReadAvro(data []byte, writer *schema.AvroType) error {
	r.out, r.ends, r.items = r.out[:0], r.ends[:0], 0
	root := r.row
	if r.Format == debeziumAvro {
		root = r.envelope()
	}
	err := r.resolve(&schema.AvroReader{Rest: data}, writer, root)
	if _, isMisfit := errors.AsType[*Misfit](err); isMisfit {
		return err
	} else if err != nil || r.out[0] != '{' {
		return &Misfit{Problem: r.subject() + " is no record of its schema"}
	}
	r.endRow()
	return nil
}

// envelope returns the row of a change event.
func (r *Reader) envelope() *column {
	if r.event != nil {
		return r.event
	}
	field := func(name string, kind value.Kind, parts ...*column) *column {
		return &column{Type: value.Of(kind), name: name, member: memberOf(name), path: []string{name}, parts: parts, isUsed: true}
	}
	r.event = &column{Type: value.Of(value.Row), parts: []*column{
		field("before", value.Row, r.row.parts...), field("after", value.Row, r.row.parts...),
		field("op", value.String), field("source", value.Row, field("ts_ms", value.Bigint)),
	}}
	return r.event
}

func (r *Reader) resolve(in *schema.AvroReader, t *schema.AvroType, c *column) error {
	if r.items++; r.items > maxItems {
		return &Misfit{Problem: fmt.Sprintf("%s has more than %d nested values", r.subject(), maxItems)}
	}
	switch kind := t.Kind(); {
	case kind == "union":
		branch, err := in.Index(len(t.Types()))
		if err != nil {
			return err
		}
		return r.resolve(in, t.Types()[branch], c)
	case kind == "null" && !c.spelling.IsRequired:
		r.write("null")
		return nil
	case kind == "record" && c.Kind == value.Row:
		return r.resolveRecord(in, t, c)
	case kind == "array" && c.Kind == value.Array, kind == "map" && c.Kind == value.Map:
		return r.resolveItems(in, t.Types()[0], c)
	}
	v, err := r.resolveScalar(in, t, c)
	r.writeValue(v)
	return err
}

func (r *Reader) resolveRecord(in *schema.AvroReader, t *schema.AvroType, c *column) error {
	r.write("{")
	isFound := make([]bool, len(c.parts))
	for _, f := range t.Fields() {
		var err error
		if i := c.part([]byte(f.Name())); i >= 0 {
			isFound[i] = true
			err = r.writeField(c.parts[i], func() error { return r.resolve(in, f.Type(), c.parts[i]) })
		} else {
			_, err = in.JSON(f.Type())
		}
		if err != nil {
			return err
		}
	}
	for i, part := range c.parts {
		if !isFound[i] && part.spelling.IsRequired {
			return &Misfit{Problem: fmt.Sprintf("the schema of %s lacks the column %s, which cannot be NULL", r.subject(), part.title())}
		}
	}
	r.write("}")
	return nil
}

func (r *Reader) resolveItems(in *schema.AvroReader, item *schema.AvroType, c *column) error {
	brackets := "[]"
	if c.Kind == value.Map {
		brackets = "{}"
	}
	r.write(brackets[:1])
	defer r.write(brackets[1:])
	return in.Blocks(func() error {
		if c.Kind == value.Array {
			r.separate()
		} else if name, err := in.Bytes(); err != nil {
			return err
		} else {
			r.writeName(string(name))
		}
		return r.resolve(in, item, c.parts[0])
	})
}

// storedKinds returns the Avro types that can be read as a column's.
func storedKinds(c *column) []string {
	switch {
	case c.Kind == value.Boolean:
		return []string{"boolean"}
	case c.Kind == value.String, c.Kind == value.Bytes, c.Kind == value.Decimal:
		return []string{"string", "bytes"}
	case c.IsFloat:
		return []string{"int", "long", "float"}
	case c.Kind == value.Double:
		return []string{"int", "long", "float", "double"}
	case c.Kind == value.Bigint && fitsInteger(math.MaxInt64, c), c.Kind == value.Timestamp, c.Kind == value.TimestampLTZ:
		return []string{"int", "long"}
	case c.Kind == value.Bigint, c.Kind.IsTime():
		return []string{"int"}
	}
	return nil
}

func (r *Reader) resolveScalar(in *schema.AvroReader, t *schema.AvroType, c *column) (value.Value, error) {
	if !slices.Contains(storedKinds(c), t.Kind()) {
		return value.Value{}, r.misfitIn(c, "Avro's type "+t.Kind())
	}
	switch t.Kind() {
	case "boolean":
		b, err := in.Bool()
		return value.NewBoolean(b), err
	case "float":
		f, err := in.Float()
		return value.NewDouble(float64(f)), err
	case "double":
		f, err := in.Double()
		return value.NewDouble(f), err
	case "int", "long":
		n, err := in.Long()
		if err != nil {
			return value.Value{}, err
		}
		return r.resolveInteger(n, t, c)
	}
	content, err := in.Bytes()
	switch {
	case err != nil:
		return value.Value{}, err
	case r.Format == debeziumAvro && string(content) == string(debezium.DefaultPlaceholder), c.Kind == value.String && utf8.Valid(content):
		return value.NewString(string(content)), nil
	case c.Kind == value.String:
		return value.Value{}, r.misfitIn(c, "text that is not valid Unicode")
	case c.Kind == value.Decimal:
		return r.resolveDecimal(content, t.Logical(), c)
	}
	return value.NewBytes(string(content)), nil
}

func (r *Reader) resolveInteger(n int64, t *schema.AvroType, c *column) (value.Value, error) {
	const secondsPerDay, lastYear = 24 * 60 * 60, 9999
	switch {
	case c.spelling.Name == "TINYINT":
		return value.NewBigint(int64(int8(n))), nil
	case c.spelling.Name == "SMALLINT":
		return value.NewBigint(int64(int16(n))), nil
	case c.IsFloat:
		return value.NewDouble(float64(float32(n))), nil
	case c.Kind == value.Double:
		return value.NewDouble(float64(n)), nil
	case c.Kind == value.Bigint:
		return value.NewBigint(n), nil
	}
	if stored, isKnown := r.storedTime(t); isKnown && stored != c.Kind && (stored != value.Timestamp || c.Kind != value.TimestampLTZ) {
		return value.Value{}, r.misfitTime(c, "a time in another unit, which Flink would misread")
	}
	at := time.UnixMilli(n)
	if c.Kind == value.Date {
		at = time.Unix(n*secondsPerDay, 0)
	}
	if year := at.UTC().Year(); year < 0 || year > lastYear {
		return value.Value{}, r.misfitTime(c, "a year that does not have four digits")
	}
	return value.NewTime(c.Kind, at), nil
}

func (r *Reader) misfitTime(c *column, has string) error {
	misfit := r.misfitIn(c, has)
	misfit.Remedy = "declare it as BIGINT, which gives the stored number"
	return misfit
}

// storedTimes has the kind of column that takes the unit of each logical type of Avro, Kafka Connect and Debezium. No kind takes a finer one.
var storedTimes = map[string]value.Kind{
	"date": value.Date, "time-millis": value.Time, "timestamp-millis": value.Timestamp, "local-timestamp-millis": value.Timestamp,
	"Date": value.Date, "Time": value.Time, "Timestamp": value.Timestamp,
}

// storedTime reports false for a plain number.
func (r *Reader) storedTime(t *schema.AvroType) (_ value.Kind, isKnown bool) {
	name, isCached := r.timeNames[t]
	if !isCached {
		t.Property("connect.name", &name)
		if own, isDebeziums := strings.CutPrefix(name, "io.debezium.time."); isDebeziums {
			name = own
		} else {
			name = t.Logical().Name
		}
		if len(r.timeNames) >= maxTimeNames {
			clear(r.timeNames)
		}
		r.timeNames[t] = name
	}
	return storedTimes[name], name != ""
}

func (r *Reader) resolveDecimal(content []byte, stored schema.Logical, c *column) (value.Value, error) {
	if stored.Name != "decimal" || len(content) == 0 {
		return value.Value{}, r.misfitIn(c, "bytes that are no decimal")
	} else if stored.Scale != c.Scale && !c.IsUnscaled() {
		misfit := r.misfitIn(c, fmt.Sprintf("a decimal with the scale %d, which Flink would misread", stored.Scale))
		misfit.Remedy = fmt.Sprintf("declare it as DECIMAL(%d, %d)", max(stored.Precision, stored.Scale), stored.Scale)
		return value.Value{}, misfit
	}
	digits := new(big.Int).SetBytes(content)
	if isNegative := int8(content[0]) < 0; isNegative {
		digits.Sub(digits, new(big.Int).Lsh(big.NewInt(1), uint(8*len(content))))
	}
	if v, err := value.NewDecimal(digits, stored.Scale); err == nil {
		if v, fits := value.Fit(v, c.Type); fits {
			return v, nil
		}
	}
	return value.Value{}, nil // it has more digits than the column
}
