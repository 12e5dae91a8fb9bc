package jdbc

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
)

// mysqlDialect is for MariaDB and MySQL.
type mysqlDialect struct{}

func (mysqlDialect) open(a *address, watch *sqlwatch.Watch) (*sql.DB, error) {
	c := mysql.NewConfig()
	c.User, c.Passwd, c.Net, c.Addr, c.DBName = a.user, a.password, "tcp", a.host, a.database
	if _, _, err := net.SplitHostPort(a.host); err != nil {
		c.Addr = net.JoinHostPort(strings.Trim(a.host, "[]"), "3306")
	}
	c.Timeout, c.InterpolateParams, c.Logger = 10*time.Second, true, &mysql.NopLogger{}
	c.ClientFoundRows, c.MaxAllowedPacket = true, 0 // 0 asks the server
	c.MultiStatements = a.isSink
	if err := c.Apply(mysql.Charset("utf8mb4", "")); err != nil {
		return nil, err
	}
	// Strict mode makes the database reject values that it would otherwise silently alter. The two other modes alter
	// strings. Without autocommit, a source would see the same snapshot forever. For the time zone, see sessionZone.
	modes := ",STRICT_ALL_TABLES"
	if a.keyed {
		modes += ",NO_AUTO_VALUE_ON_ZERO"
	}
	c.Params = map[string]string{
		"time_zone": "'+00:00'", "autocommit": "1",
		"sql_mode": "CONCAT(REPLACE(REPLACE(@@sql_mode, 'EMPTY_STRING_IS_NULL', 'STRICT_ALL_TABLES'), 'PAD_CHAR_TO_FULL_LENGTH', 'STRICT_ALL_TABLES'), '" + modes + "')",
	}
	if err := a.setMySQLTLS(c); err != nil {
		return nil, err
	}
	return sql.OpenDB(watch.MySQL(c)), nil
}

func (mysqlDialect) name() string             { return mysqlName }
func (mysqlDialect) quote(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }
func (mysqlDialect) placeholder(int) string   { return "?" }
func (mysqlDialect) now() string              { return "CURRENT_TIMESTAMP(6)" }

// whereTable returns the condition for a table's rows in information_schema. The server opens only the one table if both names are
// plain constants.
func whereTable(t table) (condition string, args []any) {
	if t.schema() == "" {
		return "table_name = ? AND table_schema = DATABASE()", []any{t.name()}
	}
	return "table_name = ? AND table_schema = ?", []any{t.name(), t.schema()}
}

func (d mysqlDialect) columns(ctx context.Context, db querier, t table) ([]column, error) {
	condition, args := whereTable(t)
	more := func(c *column) []any { return []any{&c.precision, &c.length, &c.loose, &c.counts} }
	return readColumns(ctx, db, d, t, more, `SELECT column_name, data_type, COALESCE(numeric_scale, datetime_precision), is_nullable = 'NO', column_key = 'PRI',
		COALESCE(generation_expression, '') <> '', IF(data_type = 'decimal', numeric_precision, 0), COALESCE(character_maximum_length, 0),
		collation_name IS NOT NULL AND data_type NOT IN ('enum', 'set') AND collation_name NOT IN ('utf8mb4_nopad_bin', 'utf8mb4_0900_bin'),
		extra LIKE '%auto_increment%' FROM information_schema.columns WHERE `+condition+` ORDER BY ordinal_position`, args...)
}

// uniqueColumns takes an index on a prefix for one on the column, which is then unique too.
func (mysqlDialect) uniqueColumns(ctx context.Context, db querier, t table) ([]listed, error) {
	condition, args := whereTable(t)
	return readTables(ctx, db, `SELECT '', index_name, COALESCE(column_name, '') FROM information_schema.statistics
		WHERE non_unique = 0 AND `+condition, args...)
}

func (mysqlDialect) tables(ctx context.Context, db querier, schema string) ([]listed, error) {
	return readTables(ctx, db, `SELECT IF(table_type = 'VIEW', 'VIEW', 'TABLE'), table_schema, table_name FROM information_schema.tables
		WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED', 'VIEW') AND table_schema = COALESCE(NULLIF(?, ''), DATABASE()) ORDER BY 3`, schema)
}

var mysqlKinds = map[string]kind{
	"char": textKind, "varchar": textKind, "decimal": decimalKind, "float": singleKind, "bit": bitsKind, "json": jsonKind,
	"tinyint": integerKind, "smallint": integerKind, "mediumint": integerKind, "int": integerKind, "bigint": integerKind,
	"double": doubleKind, "date": dateKind, "time": clockKind, "datetime": localKind, "timestamp": zonedKind,
	"geometry": geometryKind, "point": geometryKind, "linestring": geometryKind, "polygon": geometryKind, "multipoint": geometryKind,
	"multilinestring": geometryKind, "multipolygon": geometryKind, "geometrycollection": geometryKind, "geomcollection": geometryKind,
}

func (mysqlDialect) kindOf(dataType string) kind { return mysqlKinds[dataType] }

func (mysqlDialect) fold(_ context.Context, _ *database, name string) (string, error) {
	return strings.ToLower(name), nil
}

func (mysqlDialect) typeOf(schema *connect.Schema, key bool) (string, error) {
	switch debezium.Logical(schema) {
	case "decimal":
		return fmt.Sprintf("DECIMAL(65,%d)", max(connect.Config(schema.Parameters).Int(connect.ScaleParameter), 0)), nil
	case "numeric":
		return "DECIMAL(65,30)", nil
	case "bits":
		if length := connect.Config(schema.Parameters).Int("length"); length > 0 && length <= 64 {
			return fmt.Sprintf("BIT(%d)", length), nil
		}
	case "point":
		return "POINT", nil
	case "geometry":
		return "GEOMETRY", nil
	case "date":
		return "DATE", nil
	case "time":
		return "TIME(6)", nil
	case "timestamp", "zoned":
		return "DATETIME(6)", nil
	case "uuid":
		return "CHAR(36)", nil
	}
	switch schema.Type {
	case connect.TypeInt8:
		return "TINYINT", nil
	case connect.TypeInt16:
		return "SMALLINT", nil
	case connect.TypeInt32:
		return "INT", nil
	case connect.TypeInt64:
		return "BIGINT", nil
	case connect.TypeFloat32:
		return "FLOAT", nil
	case connect.TypeFloat64:
		return "DOUBLE", nil
	case connect.TypeBoolean:
		return "TINYINT", nil
	case connect.TypeString:
		if key {
			// A longer string cannot be a key. With the default collation, "a" and "Ä" would be the same key.
			return "VARCHAR(256) CHARACTER SET utf8mb4 COLLATE " + paddedCollation, nil
		}
		return "LONGTEXT CHARACTER SET utf8mb4", nil
	case connect.TypeBytes:
		if key {
			return "VARBINARY(256)", nil
		}
		return "LONGBLOB", nil
	}
	return "JSON", nil
}

func (d mysqlDialect) write(ctx context.Context, conn *sql.Conn, batches ...*batch) ([]*batch, error) {
	steps := stepsFor(d, batches, func(b *batch, names []string) string {
		var set []string
		if b.keys > 0 {
			set = append(set, sameKeyGuard(b, names[:b.keys]))
		}
		for _, i := range b.spelled {
			if i > 0 { // the guard assigns the first column
				set = append(set, names[i]+" = VALUES("+names[i]+")")
			}
		}
		for _, name := range names[b.keys:] {
			set = append(set, name+" = VALUES("+name+")")
		}
		return " ON DUPLICATE KEY UPDATE " + strings.Join(set, ", ")
	})
	suspects, err := runJoined(ctx, conn, steps)
	return suspects, explainGuard(err)
}

// An INSERT statement ends after this many parameters, or bytes of strings.
const statementParameters, statementBytes = 1000, 1 << 20

// stepsFor returns statements that have a parameter for each value. An upsert ends with the clause that onConflict returns for
// the quoted column names.
func stepsFor(d dialect, batches []*batch, onConflict func(b *batch, names []string) string) (steps []step) {
	for _, b := range batches {
		switch names := b.quotedColumns(d); {
		case b.truncate:
			steps = append(steps, truncationStep(b))
		case b.deleted || b.update:
			steps = append(steps, changeSteps(d, b, names)...)
		case b.upsert:
			steps = append(steps, insertSteps(d, b, names, onConflict(b, names))...)
		default:
			steps = append(steps, insertSteps(d, b, names, "")...)
		}
	}
	return steps
}

func insertSteps(d dialect, b *batch, names []string, ending string) (steps []step) {
	one := "(" + strings.TrimSuffix(strings.Repeat("?, ", len(names)), ", ") + ")"
	for rest := b.rows; len(rest) > 0; {
		count := rowsInStatement(rest)
		statement := "INSERT INTO " + b.table.quoted(d) + " (" + strings.Join(names, ", ") + ") VALUES " + strings.TrimSuffix(strings.Repeat(one+", ", count), ", ") + ending
		steps = append(steps, step{b, statement, slices.Concat(rest[:count]...), count})
		rest = rest[count:]
	}
	return steps
}

// rowsInStatement returns how many of the rows the next INSERT statement takes.
func rowsInStatement(rows [][]any) int {
	size := 0
	for i, row := range rows {
		size += textBytes(row)
		if i > 0 && (size > statementBytes || (i+1)*len(row) > statementParameters) {
			return i
		}
	}
	return len(rows)
}

// textBytes returns the size of the strings among some values.
func textBytes(values []any) (size int) {
	for _, value := range values {
		switch v := value.(type) {
		case string:
			size += len(v)
		case []byte:
			size += len(v)
		}
	}
	return size
}

// changeSteps returns an update or a deletion for each row.
func changeSteps(d dialect, b *batch, names []string) (steps []step) {
	var equal, set []string
	for i, c := range b.columns {
		switch {
		case i >= b.keys:
			set = append(set, names[i]+" = ?")
		case b.findsNull(i): // each column takes a parameter
			equal = append(equal, names[i]+" IS NULL AND ? IS NULL")
		case c.kind == decimalKind: // MySQL would compare it with a string as two floating-point numbers
			equal = append(equal, fmt.Sprintf("%s = CAST(? AS DECIMAL(65,%d))", names[i], c.digits))
		default:
			equal = append(equal, names[i]+" = ?")
		}
	}
	for _, i := range b.spelled {
		if b.deleted {
			equal = append(equal, sameSpelling(d, b.columns[i]))
		} else {
			set = append(set, names[i]+" = ?")
		}
	}
	if len(set) == 0 { // there is nothing to change
		set = []string{names[0] + " = " + names[0]}
	}
	statement := fmt.Sprintf("DELETE FROM %s WHERE %s", b.table.quoted(d), strings.Join(equal, " AND "))
	if !b.deleted {
		statement = fmt.Sprintf("UPDATE %s SET %s WHERE %s", b.table.quoted(d), strings.Join(set, ", "), strings.Join(equal, " AND "))
	}
	for _, row := range b.rows {
		var spellings []any
		for _, i := range b.spelled {
			spellings = append(spellings, row[i])
		}
		args := slices.Concat(row[b.keys:], spellings, row[:b.keys])
		if b.deleted {
			args = slices.Concat(row, spellings)
		}
		steps = append(steps, step{b, statement, args, 1})
	}
	return steps
}
