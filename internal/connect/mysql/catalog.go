package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// catalog reads table definitions.
type catalog struct {
	db           *sql.DB
	mariadb      bool
	encrypted    bool               // the connections use TLS
	decimals     string             // decimal.handling.mode
	exactBigints bool               // bigint.unsigned.handling.mode=precise
	charsets     map[uint64]charset // by collation ID
	decoders     map[string]decoder // by character set name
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

// columns returns the current columns of a table, and the names of its primary key columns.
func (c *catalog) columns(ctx context.Context, t tableName) (all []definition, key []string, err error) {
	rows, err := query(ctx, c.db, `SELECT column_name, data_type, column_type, is_nullable, COALESCE(numeric_precision, datetime_precision, character_octet_length, 0),
		COALESCE(numeric_scale, 0), character_set_name, column_default IS NOT NULL, column_default, extra
		FROM information_schema.columns WHERE table_schema = ? AND table_name = ? ORDER BY ordinal_position`, t.database, t.name)
	if err != nil {
		return nil, nil, err
	}
	for _, r := range rows {
		size, _ := strconv.Atoi(r[4])
		scale, _ := strconv.Atoi(r[5])
		d := newDefinition(r[0], strings.ToLower(r[1]), r[2], size, scale, r[6])
		d.optional = r[3] == "YES"
		if r[7] == "1" {
			d.ifUnset, d.hasDefault = c.constant(r[8], r[9])
			if !d.optional && strings.HasPrefix(strings.ToLower(r[8]), "current_timestamp") {
				d.ifUnset, d.hasDefault = "1970-01-01 00:00:00", true // like Debezium
			}
		}
		all = append(all, d)
	}
	// If a table has no primary key, the first unique index whose columns are never NULL serves as the key. The binary
	// log follows the same rule.
	rows, err = query(ctx, c.db, `SELECT index_name, column_name, nullable = 'YES' OR sub_part IS NOT NULL AND index_name <> 'PRIMARY' FROM information_schema.statistics
		WHERE table_schema = ? AND table_name = ? AND non_unique = 0 ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index`, t.database, t.name)
	unusable := map[string]bool{}
	for _, r := range rows {
		unusable[r[0]] = unusable[r[0]] || r[2] == "1"
	}
	index := ""
	for _, r := range rows {
		if !unusable[r[0]] && (index == "" || index == r[0]) {
			index = r[0]
			key = append(key, r[1])
		}
	}
	return all, key, err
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
		return strings.NewReplacer("''", "'", `\\`, `\`).Replace(strings.TrimSuffix(inner, "'")), true
	}
	return ifUnset, number().MatchString(ifUnset) || strings.HasPrefix(ifUnset, "b'")
}

// table converts the rows of a table.
type table struct {
	*debezium.Table
	tableName
	columns []column // the columns that records contain
}

// newTable returns a table containing the given columns, minus any that the filter excludes.
func (s *source) newTable(ctx context.Context, name tableName, definitions []definition, key []string) (*table, error) {
	t := &table{tableName: name}
	var fields []connect.Field
	for i, d := range definitions {
		if !s.filter.Column(name.database, name.name, d.name) {
			continue
		}
		c, err := s.catalog.column(ctx, d)
		if err != nil {
			return nil, fmt.Errorf("column %s of %s: %w", d.name, name, err)
		}
		c.index = i
		t.columns = append(t.columns, c)
		fields = append(fields, connect.Field{Name: d.name, Schema: c.schema})
	}
	var err error
	t.Table, err = s.changes.NewTable(name.database, name.name, fields, key)
	return t, err
}

// row converts a row. If logged is true, the row comes from the binary log; otherwise it comes from a query.
func (t *table) row(values []any, logged bool) (*connect.Struct, error) {
	s := connect.NewStruct(t.Row)
	for i, c := range t.columns {
		value := values[c.index]
		if value == nil {
			continue
		}
		var err error
		if logged {
			value, err = c.fromLog(value)
		}
		if err == nil {
			s.Values[i], err = c.decode(value)
		}
		if err != nil {
			return nil, fmt.Errorf("column %s of %s: %w", c.name, t, err)
		}
	}
	return s, nil
}

// complete takes column definitions that were read from the binary log, and adds what only the catalog provides:
// defaults and some type names. It also converts ENUM and SET labels to UTF-8. The table may have been altered since
// the log entry was written, so complete adds nothing to a column whose definition in the catalog differs from its
// definition in the log.
func (c *catalog) complete(ctx context.Context, name tableName, logged []definition) error {
	present, _, err := c.columns(ctx, name)
	if err != nil {
		return err
	}
	stored := map[string]definition{}
	for _, d := range present {
		stored[d.stored()] = d
	}
	for i := range logged {
		d := &logged[i]
		if err := c.decodeAll(ctx, d.collation, d.labels); err != nil {
			return err
		}
		if p, ok := stored[d.stored()]; ok {
			d.kind, d.ifUnset, d.hasDefault = p.kind, p.ifUnset, p.hasDefault
		}
	}
	return nil
}
