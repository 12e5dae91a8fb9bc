package jdbc

import (
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gregorhq/gregor/connect"
)

// result describes the rows that a query returns.
type result struct {
	columns  []readColumn
	schema   *connect.Schema
	numberAt int            // the index of the incrementing column, or -1
	timesAt  []int          // the indexes of the timestamp columns
	session  *time.Location // see database.sessionZone
}

// readColumn is a result column.
type readColumn struct {
	column
	schema *connect.Schema
	asText bool // a date or time with time.handling.mode=string
}

// describe reads the names and types of the columns, which can differ from those of the previous query. known lists the
// columns of the table.
func (r *reader) describe(rows *sql.Rows, known []column) error {
	types, err := rows.ColumnTypes()
	if err != nil {
		return err
	}
	r.columns = nil
	schema := &connect.Schema{Type: connect.TypeStruct}
	if r.table != nil {
		schema.Name = r.table.name()
	}
	signature := r.String()
	for _, t := range types {
		c := r.readColumn(t, known)
		r.columns = append(r.columns, c)
		schema.Fields = append(schema.Fields, connect.Field{Name: c.name, Schema: c.schema})
		signature += fmt.Sprintf(" %q %d %t %s %v", c.name, c.schema.Type, c.schema.Optional, c.schema.Name, c.schema.Parameters)
	}
	// Converters cache schemas by pointer, so equal schemas must share the same pointer.
	if known := r.schemas[signature]; known != nil {
		schema = known
	}
	r.schemas[signature], r.schema = schema, schema
	r.numberAt, r.timesAt = -1, make([]int, len(r.times))
	for i, name := range r.times {
		if r.timesAt[i], err = r.indexOf(name); err != nil {
			return err
		}
	}
	if r.number != "" {
		r.numberAt, err = r.indexOf(r.number)
	}
	return err
}

func (r *reader) readColumn(t *sql.ColumnType, known []column) readColumn {
	c := readColumn{column: column{name: t.Name(), digits: anyDigits}}
	if i := slices.IndexFunc(known, func(k column) bool { return k.name == c.name }); i >= 0 {
		c.column = known[i]
	}
	c.schema = schemaOf(t, c.precision, r.config["numeric.mapping"])
	c.table, c.kind = r.table.String(), r.db.kindOf(strings.ToLower(t.DatabaseTypeName()))
	if r.db.name() == sqliteName && c.schema.Name == "" { // SQLite column types don't limit the range
		switch c.schema.Type {
		case connect.TypeInt8, connect.TypeInt16, connect.TypeInt32:
			c.schema.Type = connect.TypeInt64
		case connect.TypeFloat32:
			c.schema.Type = connect.TypeFloat64
		}
	}
	if c.schema.Name != "" && c.schema.Name != connect.DecimalName && r.config["time.handling.mode"] == "string" {
		c.schema, c.asText = &connect.Schema{Type: connect.TypeString}, true
	}
	c.schema.Optional = !c.required
	return c
}

// indexOf returns the index of a column that the cursor depends on.
func (r *reader) indexOf(name string) (int, error) {
	i := slices.IndexFunc(r.columns, func(c readColumn) bool { return c.name == name })
	if i < 0 {
		i = slices.IndexFunc(r.columns, func(c readColumn) bool { return strings.EqualFold(c.name, name) })
	}
	if i < 0 {
		return 0, fmt.Errorf("the result has no column %s, so the connector cannot tell which rows it has read; select that column", name)
	}
	return i, nil
}

// schemaOf returns the schema for a result column. The precision is that of column, because MySQL's driver counts one
// digit too few for an unsigned number. The numeric argument is the value of numeric.mapping.
func schemaOf(t *sql.ColumnType, precision int, numeric string) *connect.Schema {
	name := strings.ToUpper(t.DatabaseTypeName())
	name, _, _ = strings.Cut(name, "(")
	unsigned := strings.HasPrefix(name, "UNSIGNED ")
	switch strings.TrimPrefix(name, "UNSIGNED ") {
	case "TINYINT":
		if unsigned {
			return &connect.Schema{Type: connect.TypeInt16}
		}
		return &connect.Schema{Type: connect.TypeInt8}
	case "INT2", "SMALLINT", "YEAR":
		if unsigned {
			return &connect.Schema{Type: connect.TypeInt32}
		}
		return &connect.Schema{Type: connect.TypeInt16}
	case "INT4", "INT", "INTEGER", "MEDIUMINT":
		if unsigned {
			return &connect.Schema{Type: connect.TypeInt64}
		}
		return &connect.Schema{Type: connect.TypeInt32}
	case "INT8":
		return &connect.Schema{Type: connect.TypeInt64}
	case "BIGINT":
		if unsigned {
			return connect.DecimalSchema(0)
		}
		return &connect.Schema{Type: connect.TypeInt64}
	case "FLOAT4", "FLOAT":
		return &connect.Schema{Type: connect.TypeFloat32}
	case "FLOAT8", "DOUBLE", "REAL":
		return &connect.Schema{Type: connect.TypeFloat64}
	case "BOOL", "BOOLEAN":
		return &connect.Schema{Type: connect.TypeBoolean}
	case "BYTEA", "BLOB", "TINYBLOB", "MEDIUMBLOB", "LONGBLOB", "BINARY", "VARBINARY", "BIT", "GEOMETRY", "VECTOR":
		return &connect.Schema{Type: connect.TypeBytes}
	case "DATE":
		return connect.DateSchema()
	case "TIME":
		return connect.TimeSchema()
	case "TIMESTAMP", "TIMESTAMPTZ", "DATETIME":
		return connect.TimestampSchema()
	case "NUMERIC", "DECIMAL":
		digits, scale, ok := t.DecimalSize()
		if !ok || digits > 1000 { // the column has no fixed scale
			if strings.HasPrefix(numeric, "best_fit") {
				return &connect.Schema{Type: connect.TypeFloat64}
			}
			return &connect.Schema{Type: connect.TypeString}
		}
		if scale > 1023 { // PostgreSQL's driver ignores the sign of the 11 bits
			scale -= 2048
		}
		return decimalSchema(max(int(digits), precision), int(scale), numeric)
	}
	return &connect.Schema{Type: connect.TypeString}
}

func decimalSchema(digits, scale int, numeric string) *connect.Schema {
	if numeric != "none" && scale == 0 && digits < 19 {
		for _, t := range []struct {
			digits int
			of     connect.Type
		}{{3, connect.TypeInt8}, {5, connect.TypeInt16}, {10, connect.TypeInt32}, {19, connect.TypeInt64}} {
			if digits < t.digits {
				return &connect.Schema{Type: t.of}
			}
		}
	}
	if strings.HasPrefix(numeric, "best_fit") && (scale > 0 && digits < 19 || numeric == "best_fit_eager_double") {
		return &connect.Schema{Type: connect.TypeFloat64}
	}
	s := connect.DecimalSchema(scale)
	s.Parameters["connect.decimal.precision"] = strconv.Itoa(digits)
	return s
}

// row converts a row for use in a record.
func (r *reader) row(values []any) (*connect.Struct, error) {
	row := connect.NewStruct(r.schema)
	for i, value := range values {
		if value == nil {
			continue
		}
		var err error
		if row.Values[i], err = r.convert(&r.columns[i], value); err != nil {
			return nil, fmt.Errorf("column %s: %w", r.columns[i].name, err)
		}
	}
	return row, nil
}

// convert converts a value that is not NULL.
func (r *reader) convert(c *readColumn, value any) (any, error) {
	switch {
	case c.asText:
		return r.timeText(c, value), nil
	case c.schema.Name == connect.DecimalName:
		return readDecimal(c.schema, textOf(value))
	case c.schema.Name != "":
		return r.connectTime(c, value)
	}
	switch c.schema.Type {
	case connect.TypeInt8:
		n, err := strconv.ParseInt(textOf(value), 10, 8)
		return int8(n), err
	case connect.TypeInt16:
		n, err := strconv.ParseInt(textOf(value), 10, 16)
		return int16(n), err
	case connect.TypeInt32:
		n, err := strconv.ParseInt(textOf(value), 10, 32)
		return int32(n), err
	case connect.TypeInt64:
		return strconv.ParseInt(textOf(value), 10, 64)
	case connect.TypeFloat32:
		f, err := strconv.ParseFloat(textOf(value), 32)
		return float32(f), err
	case connect.TypeFloat64:
		return strconv.ParseFloat(textOf(value), 64)
	case connect.TypeBoolean:
		return strconv.ParseBool(textOf(value))
	case connect.TypeBytes:
		if _, ok := value.([]byte); ok {
			return value, nil
		}
		return []byte(textOf(value)), nil
	}
	text := textOf(value)
	if !utf8.ValidString(text) {
		return nil, errors.New("the value is not valid UTF-8; give the column a binary type")
	}
	return text, nil
}

// textOf returns a value as text. Drivers return some types as text already.
func textOf(value any) string {
	switch v := value.(type) {
	case string:
		return v
	case []byte:
		return string(v)
	case time.Time:
		return v.Format(time.RFC3339Nano)
	}
	return fmt.Sprint(value)
}

// readDecimal parses a number, and gives it the scale of its schema.
func readDecimal(schema *connect.Schema, text string) (any, error) {
	scale, _ := strconv.Atoi(schema.Parameters[connect.ScaleParameter])
	if scale < 0 && text != "NaN" { // the number ends with that many zeros, or is 0
		text = text[:max(len(text)+scale, 1)] + "e" + strconv.Itoa(-scale)
	}
	d, err := connect.ParseDecimal(text)
	if err != nil {
		return nil, fmt.Errorf("%w; set numeric.mapping=best_fit_eager_double to read such values", err)
	}
	return d, nil
}

var (
	errMilliseconds = errors.New("records count whole milliseconds; set time.handling.mode=string to keep all digits")
	errSkippedTime  = errors.New("the clocks of db.timezone skip this time; set time.handling.mode=string to keep it")
)

// connectTime converts a value to one of Kafka Connect's types for dates and times.
func (r *reader) connectTime(c *readColumn, value any) (any, error) {
	t, exists, err := r.timeOf(c.kind, value)
	switch {
	case err != nil:
		return nil, fmt.Errorf("the time types of Kafka Connect cannot hold %s; set time.handling.mode=string to read such values", excerpt(value))
	case c.schema.Name == connect.DateName:
		return time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC), nil
	case !exists:
		err = r.db.rounds(&c.column, r.config["precision.loss"] == "fail", errSkippedTime)
	case t.Nanosecond()%1e6 != 0:
		t, err = t.Truncate(time.Millisecond), r.db.rounds(&c.column, r.config["precision.loss"] == "fail", errMilliseconds)
	}
	return t, err
}

// timeOf returns the time that a value stands for. A timestamp without a time zone is in db.timezone; exists is false if
// the clocks of that zone skip it. The date or time of day of other types is that of the result in its own location.
func (r *reader) timeOf(k kind, value any) (t time.Time, exists bool, err error) {
	switch k {
	case dateKind, clockKind:
		t, err = parseTime(value, time.UTC)
	case localKind:
		if t, err = parseTime(value, time.UTC); err == nil {
			instant := inZone(t, r.db.zone)
			return instant, wallClock(instant, r.db.zone).Equal(wallClock(t, t.Location())), nil
		}
	case zonedKind:
		t, err = parseTime(value, r.session)
	default:
		t, err = parseTime(value, r.db.zone)
	}
	return t, true, err
}

// timeText returns a date or time as text. A point in time is in UTC, and ends with "+00:00".
func (r *reader) timeText(c *readColumn, value any) string {
	t, parsed := value.(time.Time)
	if !parsed && c.kind == zonedKind {
		var err error
		t, err = parseTime(value, r.session)
		parsed = err == nil
	}
	switch {
	case !parsed:
		return textOf(value)
	case c.kind == dateKind:
		return r.db.dateText(t)
	case c.kind == zonedKind:
		return r.db.timestampText(t.UTC(), utcOffset)
	case c.kind == localKind:
		return r.db.timestampText(t, "")
	}
	return textOf(value)
}
