package jdbc

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// values converts record values to types that the databases accept: nil, int64, float64, bool, string and []byte, and
// uint64 for MySQL.
type values struct {
	db       *database
	session  *time.Location  // see database.sessionZone
	record   *connect.Record // the record that the values are from
	objects  convert.Plain
	keepNull bool // null stays null in optional fields that have a default
	exact    bool // a value that its column cannot keep is an error
	inKey    bool // the value is part of the record's key
	// spellsOut makes a text column of PostgreSQL get intervals, bit strings and points in time as the database prints them.
	spellsOut bool

	field  *connect.Schema // of the value that is being converted
	losses []loss          // that the task's status has yet to show
}

func (v *values) isSpelledOut(c *column) bool {
	return v.spellsOut && c.isText() && v.db.name() == postgresName
}

// orDefault returns the value that a field stands for.
func (v *values) orDefault(schema *connect.Schema, value any) any {
	if value == nil && schema != nil && !(v.keepNull && schema.Optional) {
		return schema.Default
	}
	return value
}

var errNull = errors.New("the column is NOT NULL, so it gets the field's default for null")

// fillNull returns a field's default, if any, for a column that would refuse null. That is a loss like rounding.
func (v *values) fillNull(schema *connect.Schema, c *column) (any, error) {
	if schema == nil || schema.Default == nil {
		return nil, nil
	}
	if !v.inKey && !c.key { // no row has null there, so no two rows become one
		if err := v.loses(c, errNull); err != nil {
			return nil, err
		}
	}
	return v.convert(schema, schema.Default, c)
}

// convert converts a value for a column. A list becomes a PostgreSQL array literal if the column has an array type, and
// JSON otherwise.
func (v *values) convert(schema *connect.Schema, value any, c *column) (any, error) {
	v.field = schema
	value = v.orDefault(schema, value)
	if c.delimiter == "" {
		return v.scalar(schema, value, c)
	}
	if items, ok := value.([]any); ok {
		return v.array(schema, items, c)
	}
	return v.scalar(schema, value, &column{digits: anyDigits}) // perhaps a literal
}

// scalar converts a value for a column, or for an element if the column is an array.
func (v *values) scalar(schema *connect.Schema, value any, c *column) (any, error) {
	if value == nil {
		return nil, nil
	}
	if schema != nil && schema.Name != "" {
		if converted, err := v.logical(schema, value, c); converted != nil || err != nil {
			return converted, err
		}
	}
	switch x := value.(type) {
	case string:
		if (c.kind == otherKind || c.kind == textKind) && c.digits == anyDigits {
			return value, nil // returning x would allocate a new interface value
		}
		return v.text(x, c)
	case int64:
		if c.kind == otherKind || c.kind == integerKind {
			return value, nil
		}
		return v.integer(x, c)
	case int8:
		return v.integer(int64(x), c)
	case int16:
		return v.integer(int64(x), c)
	case int32:
		return v.integer(int64(x), c)
	case float32:
		return float64(x), v.checkFloat(float64(x), 32, c)
	case float64:
		if err := v.checkFloat(x, 64, c); err != nil || c.kind != singleKind || math.IsInf(float64(float32(x)), 0) || float32(x) == 0 {
			return value, err
		}
		return float64(float32(x)), nil // MySQL refuses the shortest form of the largest FLOAT
	case bool:
		if c.kind == bitsKind && v.db.name() == postgresName {
			return map[bool]string{false: "0", true: "1"}[x], nil
		}
		return value, nil
	case []byte:
		return v.bytes(x, c)
	case connect.Decimal:
		return v.decimal(x, c)
	case time.Time:
		return v.moment(connect.TimestampSchema(), x, c)
	}
	text, err := v.objects.Encode(schema, value)
	if err == nil && c.kind == hstoreKind {
		return v.text(string(text), c)
	}
	if err == nil && c.kind == jsonKind {
		err = v.checkDocument(string(text), c)
	}
	return string(text), err
}

// logical converts a value of a logical type. It returns nil if the column takes the underlying value.
func (v *values) logical(schema *connect.Schema, value any, c *column) (any, error) {
	switch kind := debezium.Logical(schema); kind {
	case "numeric":
		if d, ok := debezium.Number(value); ok {
			return v.decimal(d, c)
		}
	case "date", "timestamp", "zoned":
		if sign := debezium.Infinite(schema, value); sign != 0 {
			return map[int]string{1: "infinity", -1: "-infinity"}[sign], nil
		}
		if t, ok := debezium.Time(schema, value); ok && kind == "date" {
			return v.db.dateText(t.UTC()), nil
		} else if ok && kind == "zoned" && v.isSpelledOut(c) {
			return v.db.timestampText(t.UTC(), "+00"), nil
		} else if ok {
			return v.moment(schema, t, c)
		}
	case "time":
		if t, ok := value.(time.Time); ok { // transformations can leave a date in it
			return v.text(t.UTC().Format(clockLayout), c)
		}
		d, ok := debezium.Duration(schema, value)
		if !ok || d == math.MinInt64 {
			return nil, fmt.Errorf("%v is not a time", value)
		}
		return v.text(clockText(d), c)
	case "interval":
		if micros, ok := value.(int64); ok && c.kind == intervalKind {
			return v.interval(micros, c)
		} else if ok && v.isSpelledOut(c) {
			return spanText(micros), nil
		}
	case "bits":
		if c.kind == bitsKind || v.isSpelledOut(c) {
			return v.bits(schema, value)
		}
	case "point", "geometry":
		if s, ok := value.(*connect.Struct); ok && (c.kind == pointKind || c.kind == geometryKind) {
			return v.shape(s, c)
		}
	}
	return nil, nil
}

var (
	errTimeOfDay    = errors.New("the column holds only the date of the timestamp")
	errRepeatedTime = errors.New("the column has no time zone, and the clocks of db.timezone show this time twice, unlike those of UTC")
	errNoType       = errors.New("the converter has dropped the type of this change record's value; use a converter with schemas, and set connect.meta.data=true for Protobuf")
)

// moment converts a timestamp. One without a time zone keeps its reading, which counts as UTC if the column needs a zone.
func (v *values) moment(schema *connect.Schema, t time.Time, c *column) (any, error) {
	if c.kind == zonedKind {
		return v.rounded(v.db.instantText(t, v.session), c)
	}
	wall := t.UTC()
	if v.db.zone != time.UTC && !debezium.Zoneless(schema) {
		if wall = wallClock(t, v.db.zone); !inZone(wall, v.db.zone).Equal(t) {
			if err := v.loses(c, errRepeatedTime); err != nil {
				return nil, err
			}
		}
	}
	if c.kind == dateKind && !wall.Truncate(24*time.Hour).Equal(wall) {
		if err := v.loses(c, errTimeOfDay); err != nil {
			return nil, err
		}
	}
	if c.kind == clockKind && v.db.name() != sqliteName {
		if err := v.loses(c, errOnlyTime); err != nil {
			return nil, err
		}
	}
	return v.rounded(v.db.timestampText(wall, ""), c)
}

// text converts a string.
func (v *values) text(s string, c *column) (any, error) {
	switch {
	case c.kind == jsonKind && !json.Valid([]byte(s)):
		return nil, fmt.Errorf("the column has type %s, but the string is not valid JSON", c.dataType)
	case c.kind == jsonKind:
		return s, v.checkDocument(s, c)
	case c.holdsNumbers():
		return s, v.checkNumber(s, c)
	case c.kind == dateKind || c.kind == clockKind || c.kind == localKind:
		if err := v.checkReading(s, c); err != nil {
			return nil, err
		}
	case c.kind == hstoreKind && strings.HasPrefix(s, "{") && json.Valid([]byte(s)):
		return hstore(s)
	case c.kind == zonedKind && v.db.name() == mysqlName: // the session is not in db.timezone, and takes no offset
		zone := v.db.zone
		if hasHeader(v.record, "__debezium.") { // column.text.list
			zone = time.UTC
		}
		if t, err := parseTime(s, zone); err == nil && strings.Contains(s, "-") {
			s = v.db.instantText(t, v.session)
		}
	}
	return v.rounded(s, c)
}

// rounded returns a number or a time, after it has checked that the column keeps all of its digits.
func (v *values) rounded(text string, c *column) (any, error) {
	if c.digits == anyDigits || fractionDigits(text) <= c.digits {
		return text, nil
	}
	return text, v.losesDigits(c)
}

// fractionDigits returns how many digits a number or time needs after the decimal point. The result is negative for a
// whole number that ends with zeros.
func fractionDigits(text string) int {
	point := strings.IndexByte(text, '.')
	if point >= 0 {
		needed := 0
		for i := point + 1; i < len(text) && text[i] >= '0' && text[i] <= '9'; i++ {
			if text[i] != '0' {
				needed = i - point
			}
		}
		if needed > 0 {
			return needed
		}
		text = text[:point]
	}
	significant := strings.TrimRight(text, "0")
	if significant == "" || significant == "-" || text == "NaN" {
		return -anyDigits
	}
	return len(significant) - len(text)
}

func (v *values) integer(n int64, c *column) (any, error) {
	switch c.kind {
	case textKind, decimalKind:
		return v.rounded(strconv.FormatInt(n, 10), c)
	case singleKind, doubleKind:
		return n, v.checkInteger(n, c)
	case dateKind, clockKind, localKind, zonedKind, intervalKind:
		if hasHeader(v.record, "__debezium.") { // the database would read the number in another unit
			return nil, errNoType
		}
	}
	return n, nil
}

var errSingle = errors.New("the column keeps only the 24 bits of a single-precision number")

func (v *values) checkFloat(f float64, size int, c *column) error {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		if v.db.name() == mysqlName || v.db.name() == sqliteName && math.IsNaN(f) {
			return fmt.Errorf("the database cannot store %v", f)
		}
		return nil
	}
	if c.digits != anyDigits {
		_, err := v.rounded(strconv.FormatFloat(f, 'f', -1, size), c)
		return err
	}
	if single := float64(float32(f)); c.kind == singleKind && single != f && !math.IsInf(single, 0) {
		if shortest, _ := strconv.ParseFloat(strconv.FormatFloat(single, 'g', -1, 32), 64); shortest != f {
			return v.loses(c, errSingle)
		}
	}
	return nil
}

var (
	anyDecimal    = connect.DecimalSchema(0)
	errSQLiteReal = fmt.Errorf("SQLite keeps only %d digits of such a number; give the column the type TEXT", sqliteDigits)
)

func (v *values) decimal(d connect.Decimal, c *column) (any, error) {
	return v.text(decimalText(d), c)
}

func (v *values) bytes(b []byte, c *column) (any, error) {
	switch {
	case c.kind == bitsKind && hasHeader(v.record, "__debezium."): // the bytes are in the reverse order
		return nil, errNoType
	case c.kind == bitsKind && v.db.name() == postgresName: // the source connector sends the digits as bytes
		return string(b), nil
	case b == nil: // drivers would write NULL
		return []byte{}, nil
	}
	return b, nil
}

func (v *values) bits(schema *connect.Schema, value any) (any, error) {
	digits, ok := debezium.Bits(schema, value)
	if !ok {
		return nil, errors.New("the value has more bits than its schema says")
	}
	if v.db.name() == postgresName {
		return digits, nil
	}
	n, err := strconv.ParseUint("0"+digits, 2, 64)
	if err != nil {
		return nil, errors.New("the value has more than 64 bits")
	}
	return n, nil
}

// intervalUnits lists the fields of a PostgreSQL interval, smallest first: the bit in a column's modifier, and the
// length in microseconds.
var intervalUnits = []struct{ bit, micros int64 }{{12, 1}, {11, 60e6}, {10, 3600e6}, {3, 86400e6}}

// interval converts microseconds. It counts whole days apart, because an INTERVAL DAY column drops all hours.
func (v *values) interval(micros int64, c *column) (any, error) {
	unit := int64(math.MaxInt64)
	for _, u := range slices.Backward(intervalUnits) {
		if c.modifier>>16&(1<<u.bit) != 0 {
			unit = u.micros
		}
	}
	if micros%unit != 0 {
		if err := v.loses(c, errors.New("the interval has smaller units than the column keeps")); err != nil {
			return nil, err
		}
	}
	return v.rounded(fmt.Sprintf("P%dDT%dH%dM%sS", micros/86400e6, micros/3600e6%24, micros/60e6%60, debezium.Seconds(micros%60e6)), c)
}

// shape converts a point or a geometry.
func (v *values) shape(s *connect.Struct, c *column) (any, error) {
	system, _ := s.Get("srid").(int32)
	x, hasX := s.Get("x").(float64)
	y, hasY := s.Get("y").(float64)
	if c.kind == pointKind {
		if !hasX || !hasY || system != 0 {
			return nil, errors.New("a point column holds only points without a spatial reference system; use a geometry column")
		}
		return fmt.Sprintf("(%s,%s)", appendFloat(nil, x), appendFloat(nil, y)), nil
	}
	wkb, _ := s.Get("wkb").([]byte)
	if len(wkb) == 0 && hasX && hasY {
		wkb = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64([]byte{1, 1, 0, 0, 0}, math.Float64bits(x)), math.Float64bits(y))
	}
	if v.db.name() == postgresName {
		return fmt.Sprintf("SRID=%d;%X", system, wkb), nil
	}
	return append(binary.LittleEndian.AppendUint32(nil, uint32(system)), wkb...), nil
}

var quoteEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// quoted quotes a part of an array or hstore literal.
func quoted(s string) string { return `"` + quoteEscapes.Replace(s) + `"` }

// hstore converts a JSON object to an hstore literal. Values other than strings and null keep their JSON.
func hstore(object string) (any, error) {
	var pairs map[string]json.RawMessage
	if err := json.Unmarshal([]byte(object), &pairs); err != nil {
		return nil, err
	}
	var parts []string
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		text := string(pairs[key])
		if text == "null" {
			parts = append(parts, quoted(key)+"=>NULL")
			continue
		}
		if text[0] == '"' {
			if err := json.Unmarshal(pairs[key], &text); err != nil {
				return nil, err
			}
		}
		parts = append(parts, quoted(key)+"=>"+quoted(text))
	}
	return strings.Join(parts, ", "), nil
}

// array returns a PostgreSQL array literal. Lists in the list are further dimensions, unless the elements are JSON.
func (v *values) array(schema *connect.Schema, items []any, c *column) (string, error) {
	var itemSchema *connect.Schema
	if schema != nil {
		itemSchema = schema.Items
	}
	parts := make([]string, len(items))
	for i, item := range items {
		if inner, ok := item.([]any); ok && c.kind != jsonKind {
			var err error
			if parts[i], err = v.array(itemSchema, inner, c); err != nil {
				return "", err
			}
			continue
		}
		value, err := v.scalar(itemSchema, v.orDefault(itemSchema, item), c)
		if err != nil {
			return "", err
		}
		switch x := value.(type) {
		case nil:
			parts[i] = "NULL"
		case []byte:
			parts[i] = fmt.Sprintf(`"\\x%x"`, x)
		case float64:
			parts[i] = string(appendFloat(nil, x))
		default:
			parts[i] = quoted(textOf(x))
		}
	}
	return "{" + strings.Join(parts, c.delimiter) + "}", nil
}
