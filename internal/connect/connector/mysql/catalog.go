package mysql

import (
	"context"
	"database/sql"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// catalog reads table definitions.
type catalog struct {
	db        *sql.DB
	mariadb   bool
	lowerCase bool               // the server stores the names of tables and databases in lower case
	encrypted bool               // the connections use TLS
	decimals  string             // decimal.handling.mode
	bigints   string             // bigint.unsigned.handling.mode
	charsets  map[uint64]charset // by collation ID
	decoders  map[string]decoder // by character set name
}

type tableName struct{ database, name string }

// identifier quotes the name of a table or column.
func identifier(s string) string { return "`" + strings.ReplaceAll(s, "`", "``") + "`" }

func (t tableName) quoted() string { return identifier(t.database) + "." + identifier(t.name) }
func (t tableName) String() string { return t.database + "." + t.name }

// querier is the database, or one of its connections.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// query runs a query and returns its rows as strings. NULL becomes the empty string.
func query(ctx context.Context, db querier, statement string, args ...any) (all [][]string, err error) {
	rows, err := db.QueryContext(ctx, statement, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	values, into := make([]sql.NullString, len(columns)), make([]any, len(columns))
	for i := range values {
		into[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		row := make([]string, len(columns))
		for i, v := range values {
			row[i] = v.String
		}
		all = append(all, row)
	}
	return all, rows.Err()
}

// status returns the value of a status variable, or "" if it does not exist.
func status(ctx context.Context, db querier, name string) (string, error) {
	rows, err := query(ctx, db, "SHOW STATUS LIKE '"+name+"'")
	if err != nil || len(rows) == 0 {
		return "", err
	}
	return rows[0][1], nil
}

// place returns the end position of the binary log. During a MariaDB snapshot, it returns the position at which the
// snapshot was taken.
func (c *catalog) place(ctx context.Context, db querier) (p place, err error) {
	var position string
	if c.mariadb {
		if p.file, err = status(ctx, db, "binlog_snapshot_file"); err != nil {
			return p, err
		}
		if position, err = status(ctx, db, "binlog_snapshot_position"); err != nil {
			return p, err
		}
		rows, err := query(ctx, db, "SELECT BINLOG_GTID_POS('"+p.file+"', "+position+")")
		if err != nil {
			return p, err
		}
		p.gtids = rows[0][0]
	} else {
		rows, err := query(ctx, db, "SHOW BINARY LOG STATUS")
		if hasNumber(err, syntaxError) { // before MySQL 8.2
			rows, err = query(ctx, db, "SHOW MASTER STATUS")
		}
		if err != nil {
			return p, err
		}
		if len(rows) > 0 {
			p.file, position, p.gtids = rows[0][0], rows[0][1], strings.ReplaceAll(rows[0][4], "\n", "")
		}
		if mode, err := query(ctx, db, "SELECT @@GLOBAL.gtid_mode"); err != nil {
			return p, err
		} else if mode[0][0] != "ON" {
			p.gtids = ""
		}
	}
	p.begin, err = strconv.ParseInt(position, 10, 64)
	if p.file == "" || err != nil {
		return p, fmt.Errorf("the database did not report its binary log position; the user may lack the REPLICATION CLIENT privilege")
	}
	if p.gtids == "" {
		rows, err := query(ctx, db, c.identityQuery())
		if err != nil {
			return p, err
		}
		p.owner = rows[0][0]
	}
	return p, nil
}

// tables returns the tables that a filter allows.
func (c *catalog) tables(ctx context.Context, allows func(database, table string) bool) (all []tableName, err error) {
	rows, err := query(ctx, c.db, `SELECT table_schema, table_name FROM information_schema.tables
		WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') ORDER BY BINARY table_schema, BINARY table_name`)
	for _, r := range rows {
		if allows(r[0], r[1]) {
			all = append(all, tableName{r[0], r[1]})
		}
	}
	return all, err
}

// isTable reports whether a name belongs to a table, and not to a view.
func (c *catalog) isTable(ctx context.Context, t tableName) (bool, error) {
	rows, err := query(ctx, c.db, `SELECT 1 FROM information_schema.tables
		WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND table_schema = ? AND table_name = ?`, t.database, t.name)
	return len(rows) > 0, err
}

// hasRows reports whether a table has rows. If the server refuses to say, for example to this user, it may have some.
func (c *catalog) hasRows(ctx context.Context, t tableName) (bool, error) {
	rows, err := query(ctx, c.db, "SELECT 1 FROM "+t.quoted()+" LIMIT 1")
	switch {
	case hasNumber(err, noSuchTable, noSuchDatabase):
		return false, nil
	case hasNumber(err, tableDenied, columnDenied, tablespaceDiscarded):
		return true, nil
	}
	return len(rows) > 0, err
}

// defaultOfNow is what Debezium makes of the default CURRENT_TIMESTAMP in a NOT NULL column.
const defaultOfNow = "1970-01-01 00:00:00"

// columns returns the current columns of a table, and the names of its primary key columns.
func (c *catalog) columns(ctx context.Context, t tableName) (all []definition, key []string, err error) {
	rows, err := query(ctx, c.db, `SELECT column_name, data_type, column_type, is_nullable, COALESCE(numeric_precision, datetime_precision, character_octet_length, 0),
		COALESCE(numeric_scale, 0), character_set_name, column_default IS NOT NULL, column_default, extra,
		generation_expression, column_key, COALESCE(character_maximum_length, 0)
		FROM information_schema.columns WHERE table_schema = ? AND table_name = ? ORDER BY ordinal_position`, t.database, t.name)
	if err != nil {
		return nil, nil, err
	}
	var primary []string
	for _, r := range rows {
		size, _ := strconv.Atoi(r[4])
		scale, _ := strconv.Atoi(r[5])
		d := newDefinition(r[0], strings.ToLower(r[1]), r[2], size, scale, r[6])
		d.optional, d.endsPeriod = r[3] == "YES", r[10] == "ROW END"
		d.counter = strings.Contains(r[9], "auto_increment")
		if r[1] == "char" || r[1] == "varchar" || r[1] == "binary" || r[1] == "varbinary" {
			d.length, _ = strconv.Atoi(r[12])
		}
		if r[11] == "PRI" {
			primary = append(primary, d.name)
		}
		if r[7] == "1" {
			d.ifUnset, d.hasDefault = c.constant(r[8], r[9])
			if d.hasDefault && (d.kind == "binary" || d.kind == "blob") {
				d.ifUnset, d.hasDefault = c.bytesOf(d.ifUnset, d.size)
			}
			if d.kind == "uuid" { // like Debezium
				d.hasDefault = false
			}
			if !d.optional && strings.HasPrefix(strings.ToLower(r[8]), "current_timestamp") {
				d.ifUnset, d.hasDefault = defaultOfNow, true
			}
		}
		all = append(all, d)
	}
	key, err = c.key(ctx, t, all, withoutPeriod(primary, all))
	return all, key, err
}

// key returns the columns that the catalog marks as primary, in the order of their index. If a table has no primary key,
// the server marks the first unique index whose columns are never NULL. The binary log follows the same rule, unless that
// index is a hash of long values.
func (c *catalog) key(ctx context.Context, t tableName, columns []definition, primary []string) ([]string, error) {
	rows, err := query(ctx, c.db, `SELECT index_name, column_name FROM information_schema.statistics JOIN information_schema.tables USING (table_schema, table_name)
		WHERE statistics.table_schema = ? AND statistics.table_name = ? AND tables.table_schema = ? AND tables.table_name = ?
		AND non_unique = 0 AND (index_type <> 'HASH' OR engine = 'MEMORY')
		ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index`, t.database, t.name, t.database, t.name)
	var key []string
	for i, r := range rows {
		if key = append(key, r[1]); i+1 < len(rows) && rows[i+1][0] == r[0] {
			continue
		}
		key = withoutPeriod(key, columns)
		if r[0] == "PRIMARY" || slices.Equal(slices.Sorted(slices.Values(key)), slices.Sorted(slices.Values(primary))) {
			return key, err
		}
		key = nil
	}
	return nil, err
}

// number matches a numeric default.
var number = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^-?[0-9][0-9.eE+-]*$`)
})

// constant returns a column's default as a string, and reports whether it is a constant rather than an expression.
func (c *catalog) constant(ifUnset, extra string) (text string, isConstant bool) {
	if !c.mariadb {
		return ifUnset, !strings.Contains(extra, "DEFAULT_GENERATED")
	}
	if inner, ok := strings.CutPrefix(ifUnset, "'"); ok {
		return unescape(strings.TrimSuffix(inner, "'")), true
	}
	return ifUnset, number().MatchString(ifUnset) || strings.HasPrefix(ifUnset, "b'")
}

// bytesOf returns the default of a binary column, and reports whether the catalog shows it exactly. size is that of a BINARY.
func (c *catalog) bytesOf(ifUnset string, size int) (bytes string, isExact bool) {
	if c.mariadb {
		return ifUnset, !strings.Contains(ifUnset, "?") // it stands for bytes that are not text
	}
	decoded, err := hex.DecodeString(strings.TrimPrefix(ifUnset, "0x"))
	return string(decoded) + strings.Repeat("\x00", max(size-len(decoded), 0)), err == nil
}

// table converts the rows of a table.
type table struct {
	*debezium.Table
	tableName
	columns   []column // the columns that records contain
	periodEnd int      // the index of the column that ends a row's period, or -1
	isAhead   bool     // see debezium.Chunk
	isNoted   bool     // the table's history knows that it has a record with these columns
}

// newTable returns a table containing the given columns, minus any that are hidden or that the filter excludes.
func (s *source) newTable(ctx context.Context, name tableName, definitions []definition, key []string) (t *table, err error) {
	t = &table{tableName: name, periodEnd: slices.IndexFunc(definitions, func(d definition) bool { return d.endsPeriod })}
	described := debezium.Definition{Container: name.database, Name: name.name}
	var names []string
	for i, d := range definitions {
		if d.hidden {
			continue
		}
		if names = append(names, d.name); !s.filter.Column(name.database, name.name, d.name) {
			continue
		}
		c, err := s.catalog.column(ctx, d, s.filter.AsText(name.database, name.name, d.name))
		if err != nil {
			return nil, fmt.Errorf("column %s of %s: %w", d.name, name, err)
		}
		c.index = i
		t.columns = append(t.columns, c)
		described.Columns = append(described.Columns, connect.Field{Name: d.name, Schema: c.schema})
		described.Lengths = append(described.Lengths, d.length)
	}
	if err := s.changes.CheckHidden(name.database, name.name, names, nil); err != nil {
		return nil, err
	}
	if described.Key, err = s.filter.Key(name.database, name.name, names, key); err != nil {
		return nil, err
	}
	var known pasts
	known, t.isAhead = s.pastsOf(name, definitions)
	described.Fillings = make([]any, len(t.columns))
	for i, c := range t.columns {
		if !slices.Contains(described.Key, c.name) {
			described.Fillings[i] = known.of(c.name).Apply(c.schema, func(text []byte) (any, error) { return c.decode(text) })
		}
	}
	t.Table, err = s.changes.Define(described)
	return t, err
}

// fromLog converts a row in the binary log, in place, to what a query would return. The row can be nil.
func (t *table) fromLog(values []any) (err error) {
	for i := range t.columns {
		if c := &t.columns[i]; values != nil && values[c.index] != nil {
			if values[c.index], err = c.fromLog(values[c.index]); err != nil {
				return fmt.Errorf("column %s of %s: %w", c.name, t, err)
			}
		}
	}
	return nil
}

// row converts a row that a query returned, or nil. If some values cannot be converted, it returns the others, and the
// first error.
func (t *table) row(values []any) (s *connect.Struct, fault *debezium.ColumnError) {
	if values == nil {
		return nil, nil
	}
	s = connect.NewStruct(t.Row)
	for i := range t.columns {
		c := &t.columns[i]
		if values[c.index] == nil {
			continue
		}
		if v, err := c.decode(values[c.index]); err == nil {
			s.Values[i] = v
		} else if fault == nil {
			fault = &debezium.ColumnError{Column: i, Err: err}
		}
	}
	return s, fault
}

// records returns the records for a change. old and row are the row before and after it; either can be nil.
func (s *source) records(t *table, op string, old, row []any, origin *connect.Struct) []connect.SourceRecord {
	var refusals []connect.SourceRecord // of the old row
	before, fault := t.row(old)
	if fault != nil {
		refusal, usable := s.changes.RefuseOld(t.Table, op, before, origin, fault)
		if refusals = append(refusals, refusal); !usable {
			return refusals
		}
		for i, c := range t.columns {
			if before.Values[i] == nil && !c.schema.Optional {
				before.Values[i] = debezium.Zero(c.schema)
			}
		}
	}
	after, fault := t.row(row)
	if fault != nil {
		return []connect.SourceRecord{s.changes.Refuse(t.Table, op, after, origin, fault)}
	}
	return slices.Insert(s.changes.Records(t.Table, op, before, after, t.Key(before), origin), 0, refusals...)
}

// complete takes column definitions that were read from the binary log, and adds what it lacks: defaults and some type names.
// It also converts ENUM and SET labels to UTF-8. known are the columns at that place in the log, or nil. For other columns, it
// asks the catalog. The table may have been altered since, so it adds nothing to a column whose definition there differs from
// that in the log. It takes and returns the names of the key columns.
func (c *catalog) complete(ctx context.Context, name tableName, logged, known []definition, key []string) ([]string, error) {
	present, _, err := c.columns(ctx, name)
	if err != nil {
		return nil, err
	}
	stored := map[string]definition{}
	for _, d := range present {
		stored[d.stored()] = d
	}
	for _, d := range known {
		if today := stored[d.stored()]; d.defaultUnread {
			d.ifUnset, d.hasDefault = today.ifUnset, today.hasDefault
		}
		stored[d.stored()] = d
	}
	for i := range logged {
		d := &logged[i]
		d.unlisted = !slices.ContainsFunc(present, func(p definition) bool { return p.name == d.name })
		if err := c.decodeAll(ctx, d.collation, d.labels); err != nil {
			return nil, err
		}
		if p, ok := stored[d.stored()]; ok {
			d.kind, d.ifUnset, d.hasDefault, d.defaultUnsent = p.kind, p.ifUnset, p.hasDefault, p.defaultUnsent
			d.sqlType, d.length, d.digits, d.counter = p.sqlType, p.length, p.digits, p.counter
		}
	}
	return markHidden(logged, slices.Concat(known, present), key), nil
}
