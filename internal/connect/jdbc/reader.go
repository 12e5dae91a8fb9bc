package jdbc

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// reader reads the new rows of a table, or of a query.
//
// The position of a row is the value of its incrementing column, the time of its last change, or both. If it is only the time,
// several rows can have the same position. So the reader advances its position to a timestamp only once it has returned
// all rows with that timestamp. After a crash, some rows may be duplicated, but none are lost.
type reader struct {
	*source
	table      table    // nil for a query
	number     string   // incrementing.column.name
	times      []string // timestamp.column.name
	due        time.Time
	lastNumber *int64    // nil before the first row
	lastTime   time.Time // zero before the first row

	rows    *sql.Rows // nil between queries
	columns []readColumn
	schema  *connect.Schema
	held    *connect.SourceRecord // held back, because its position depends on the next row
	heldAt  time.Time
}

func (s *source) newReader(t table) *reader {
	r := &reader{source: s, table: t}
	if strings.Contains(s.config["mode"], "incrementing") {
		r.number = s.config["incrementing.column.name"]
	}
	if strings.Contains(s.config["mode"], "timestamp") {
		r.times = s.config.List("timestamp.column.name")
	}
	position := s.positions(r.id())
	if n, ok := position["incrementing"].(int64); ok {
		r.lastNumber = &n
	}
	if ms, ok := position["timestamp"].(int64); ok {
		nanos, _ := position["timestamp_nanos"].(int64)
		r.lastTime = time.Unix(ms/1000, nanos)
	} else if initial := s.config["timestamp.initial"]; initial == "-1" {
		r.lastTime = time.Now()
	} else if initial != "" {
		r.lastTime = time.UnixMilli(int64(s.config.Int("timestamp.initial")))
	}
	return r
}

func (r *reader) String() string {
	if r.table == nil {
		return "the query result"
	}
	return "the table " + r.table.String()
}

// id returns the SourceRecord.Source of the rows, in the same format as Confluent's connector.
func (r *reader) id() map[string]any {
	if r.table == nil {
		return map[string]any{"query": "query"}
	}
	return map[string]any{"protocol": "1", "table": r.table.String()}
}

// findColumns returns an error if the table lacks a column that is needed to track the position, or if that column is
// nullable. Setting validate.non.null=false allows nullable columns. If there are several timestamp columns, they may
// always be nullable, because a row needs a value in only one of them.
func (r *reader) findColumns(ctx context.Context) error {
	columns, err := r.db.columns(ctx, r.db, r.table)
	if err != nil {
		return fmt.Errorf("read the columns of %s: %w", r, err)
	}
	needed := slices.Clone(r.times)
	if r.number != "" {
		needed = append(needed, r.number)
	}
	for i, name := range needed {
		found := slices.IndexFunc(columns, func(c column) bool { return c.name == name })
		switch {
		case found < 0:
			return fmt.Errorf("%s has no column %s; exclude the table with table.whitelist or table.blacklist, or correct the name", r, name)
		case !columns[found].required && r.config.Bool("validate.non.null") && (i >= len(r.times) || len(r.times) == 1):
			return fmt.Errorf("the column %s of %s can be null, and the connector would miss rows without a value; make it NOT NULL, or set validate.non.null=false", name, r)
		}
	}
	return nil
}

// start sends the query for rows after the last position.
func (r *reader) start(ctx context.Context) error {
	statement := r.config["query"]
	if r.table != nil {
		statement = "SELECT * FROM " + r.table.quoted(r.db)
	}
	var args []any
	parameter := func(value any) string {
		args = append(args, value)
		return r.db.placeholder(len(args))
	}
	at := func(t time.Time) string { return parameter(t.In(r.db.zone).Format(timestampLayout)) }
	var conditions, order []string
	changed := ""
	if len(r.times) > 0 {
		names := make([]string, len(r.times))
		for i, name := range r.times {
			names[i] = r.db.quote(name)
		}
		if changed = strings.Join(names, ", "); len(names) > 1 {
			changed = "COALESCE(" + changed + ")"
		}
		now, err := r.clock(ctx)
		if err != nil {
			return err
		}
		conditions = append(conditions, changed+" < "+at(now.Add(-r.config.Milliseconds("timestamp.delay.interval.ms"))))
		order = append(order, changed)
	}
	if r.number != "" {
		order = append(order, r.db.quote(r.number))
	}
	switch {
	case !r.lastTime.IsZero() && changed != "" && r.lastNumber != nil && r.number != "":
		conditions = append(conditions, fmt.Sprintf("(%s > %s OR %s = %s AND %s > %s)", changed, at(r.lastTime), changed, at(r.lastTime), r.db.quote(r.number), parameter(*r.lastNumber)))
	case !r.lastTime.IsZero() && changed != "":
		conditions = append(conditions, changed+" > "+at(r.lastTime))
	case r.lastNumber != nil && r.number != "":
		conditions = append(conditions, r.db.quote(r.number)+" > "+parameter(*r.lastNumber))
	}
	if len(conditions) > 0 {
		statement += " WHERE " + strings.Join(conditions, " AND ")
	}
	if len(order) > 0 {
		statement += " ORDER BY " + strings.Join(order, ", ")
	}
	if r.number != "" { // the position is exact, so the next query can continue after each batch
		statement += " LIMIT " + strconv.Itoa(r.config.Int("batch.max.rows"))
	}
	rows, err := r.db.QueryContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	r.rows = rows
	if err := r.describe(ctx); err != nil {
		r.stop()
		return err
	}
	return nil
}

// clock returns the database's current time.
func (r *reader) clock(ctx context.Context) (time.Time, error) {
	rows, err := r.db.QueryContext(ctx, "SELECT "+r.db.now())
	if err != nil {
		return time.Time{}, err
	}
	defer rows.Close()
	var now any
	if !rows.Next() {
		return time.Time{}, errors.Join(errors.New("the database returned no time"), rows.Err())
	}
	if err := rows.Scan(&now); err != nil {
		return time.Time{}, err
	}
	return parseTime(now, r.db.zone)
}

func (r *reader) stop() {
	if r.rows != nil {
		r.rows.Close()
		r.rows = nil
	}
}

// next returns the next batch of rows. The argument limits the number of rows. At the end of the query, next sets
// r.rows to nil.
func (r *reader) next(most int) ([]connect.SourceRecord, error) {
	var records []connect.SourceRecord
	values, into := make([]any, len(r.columns)), make([]any, len(r.columns))
	for i := range values {
		into[i] = &values[i]
	}
	for len(records) < most {
		if !r.rows.Next() {
			err := errors.Join(r.rows.Err(), r.rows.Close())
			r.rows = nil
			if r.held != nil { // no other row has the same time
				r.lastTime = r.heldAt
				r.held.Position = r.position()
				records, r.held = append(records, *r.held), nil
			}
			return records, err
		}
		if err := r.rows.Scan(into...); err != nil {
			return nil, err
		}
		record, at, err := r.record(values)
		if err != nil {
			return nil, err
		}
		if r.number != "" || len(r.times) == 0 {
			if len(r.times) > 0 {
				r.lastTime = at
			}
			record.Position = r.position()
			records = append(records, *record)
			continue
		}
		if r.held != nil {
			if !at.Equal(r.heldAt) {
				r.lastTime = r.heldAt
			}
			r.held.Position = r.position()
			records = append(records, *r.held)
		}
		r.held, r.heldAt = record, at
	}
	if r.number != "" {
		r.stop()
		r.due = time.Now()
	}
	return records, nil
}

// position returns the last position in the format that Confluent's connector uses.
func (r *reader) position() map[string]any {
	position := map[string]any{}
	if r.lastNumber != nil {
		position["incrementing"] = *r.lastNumber
	}
	if !r.lastTime.IsZero() && len(r.times) > 0 {
		position["timestamp"], position["timestamp_nanos"] = r.lastTime.UnixMilli(), int64(r.lastTime.Nanosecond())
	}
	return position
}

// record converts a row to a record, and also returns the row's timestamp. It remembers the value of the incrementing
// column.
func (r *reader) record(values []any) (*connect.SourceRecord, time.Time, error) {
	row := connect.NewStruct(r.schema)
	var at time.Time
	for i, c := range r.columns {
		value, err := c.convert(values[i], r.db.zone)
		if err != nil {
			return nil, at, fmt.Errorf("column %s: %w", c.name, err)
		}
		row.Values[i] = value
		if c.name == r.number && value != nil {
			n, err := strconv.ParseInt(fmt.Sprint(value), 10, 64)
			if err != nil {
				return nil, at, fmt.Errorf("the column %s contains %v, which is not an integer", c.name, value)
			}
			r.lastNumber = &n
		}
	}
	for _, name := range r.times {
		i := slices.IndexFunc(r.columns, func(c readColumn) bool { return c.name == name })
		if i >= 0 && values[i] != nil {
			var err error
			if at, err = parseTime(values[i], r.db.zone); err != nil {
				return nil, at, fmt.Errorf("column %s: %w", name, err)
			}
			break
		}
	}
	topic := r.config["topic.prefix"]
	if r.table != nil {
		topic += r.table.name()
	}
	return &connect.SourceRecord{Record: connect.Record{Topic: topic, ValueSchema: r.schema, Value: row}, Source: r.id()}, at, nil
}

// readColumn is a result column.
type readColumn struct {
	name   string
	schema *connect.Schema
}

// describe reads the names and types of the columns, which can differ from those of the previous query.
func (r *reader) describe(ctx context.Context) error {
	types, err := r.rows.ColumnTypes()
	if err != nil {
		return err
	}
	required := map[string]bool{}
	if r.table != nil {
		known, err := r.db.columns(ctx, r.db, r.table)
		if err != nil {
			return err
		}
		for _, c := range known {
			required[c.name] = c.required
		}
	}
	r.columns = nil
	schema := &connect.Schema{Type: connect.TypeStruct}
	if r.table != nil {
		schema.Name = r.table.name()
	}
	signature := r.String()
	for _, t := range types {
		c := readColumn{t.Name(), schemaOf(t, r.config["numeric.mapping"])}
		if _, ok := r.db.dialect.(sqlite); ok && c.schema.Name == "" { // SQLite column types don't limit the range
			switch c.schema.Type {
			case connect.TypeInt8, connect.TypeInt16, connect.TypeInt32:
				c.schema.Type = connect.TypeInt64
			case connect.TypeFloat32:
				c.schema.Type = connect.TypeFloat64
			}
		}
		c.schema.Optional = !required[c.name]
		r.columns = append(r.columns, c)
		schema.Fields = append(schema.Fields, connect.Field{Name: c.name, Schema: c.schema})
		signature += fmt.Sprintf(" %q %d %t %s %v", c.name, c.schema.Type, c.schema.Optional, c.schema.Name, c.schema.Parameters)
	}
	// Converters cache schemas by pointer, so equal schemas must share the same pointer.
	if known := r.schemas[signature]; known != nil {
		schema = known
	}
	r.schemas[signature], r.schema = schema, schema
	return nil
}

// schemaOf returns the schema for a result column. The numeric argument is the value of numeric.mapping.
func schemaOf(t *sql.ColumnType, numeric string) *connect.Schema {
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
	case "BYTEA", "BLOB", "TINYBLOB", "MEDIUMBLOB", "LONGBLOB", "BINARY", "VARBINARY", "BIT":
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
		return decimalSchema(int(digits), int(scale), numeric)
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

// convert converts a column value for use in a record. Drivers return some types as text.
func (c readColumn) convert(value any, zone *time.Location) (any, error) {
	if value == nil {
		return nil, nil
	}
	if b, ok := value.([]byte); ok && c.schema.Type != connect.TypeBytes || ok && c.schema.Name != "" {
		value = string(b)
	}
	text := fmt.Sprint(value)
	switch c.schema.Name {
	case connect.DecimalName:
		d, err := connect.ParseDecimal(text)
		return d, err
	case connect.DateName, connect.TimeName, connect.TimestampName:
		t, err := parseTime(value, zone)
		if c.schema.Name == connect.DateName {
			t = time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, time.UTC)
		}
		return t, err
	}
	size := map[connect.Type]int{connect.TypeInt8: 8, connect.TypeInt16: 16, connect.TypeInt32: 32, connect.TypeInt64: 64}[c.schema.Type]
	switch c.schema.Type {
	case connect.TypeInt8, connect.TypeInt16, connect.TypeInt32, connect.TypeInt64:
		n, err := strconv.ParseInt(text, 10, size)
		switch size {
		case 8:
			return int8(n), err
		case 16:
			return int16(n), err
		case 32:
			return int32(n), err
		}
		return n, err
	case connect.TypeFloat32:
		f, err := strconv.ParseFloat(text, 32)
		return float32(f), err
	case connect.TypeFloat64:
		return strconv.ParseFloat(text, 64)
	case connect.TypeBoolean:
		return strconv.ParseBool(text)
	case connect.TypeBytes:
		if s, ok := value.(string); ok {
			return []byte(s), nil
		}
		return value, nil
	}
	if t, ok := value.(time.Time); ok {
		return t.Format(time.RFC3339Nano), nil
	}
	return text, nil
}

// parseTime parses a time returned by a driver. A time without a time zone is interpreted in the given zone.
func parseTime(value any, zone *time.Location) (time.Time, error) {
	if t, ok := value.(time.Time); ok {
		return t, nil
	}
	text := fmt.Sprint(value)
	if b, ok := value.([]byte); ok {
		text = string(b)
	}
	for _, layout := range []string{timestampLayout, "2006-01-02T15:04:05.999999", time.RFC3339Nano, timestampLayout + "Z07:00", dateLayout} {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, nil
		}
	}
	if t, err := time.Parse(clockLayout, text); err == nil {
		return time.Date(1970, 1, 1, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), time.UTC), nil
	}
	return time.Time{}, fmt.Errorf("%q is not a time", text)
}
