package jdbc

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// mysqlDialect is for MariaDB and MySQL.
type mysqlDialect struct{}

// mysqlTLSModes maps the values of sslMode in the JDBC drivers of MySQL and MariaDB to those of the Go driver.
var mysqlTLSModes = map[string]string{
	"disabled": "false", "disable": "false", "preferred": "preferred", "required": "skip-verify", "trust": "skip-verify",
	"verify_ca": "true", "verify-ca": "true", "verify_identity": "true", "verify-full": "true",
}

// legacyTLSMode derives an sslMode value from the older TLS options that the JDBC drivers used before sslMode existed.
func legacyTLSMode(options url.Values) string {
	switch {
	case strings.EqualFold(options.Get("verifyServerCertificate"), "true"):
		return "verify_ca"
	case strings.EqualFold(options.Get("requireSSL"), "true"):
		return "required"
	}
	return "preferred"
}

func (mysqlDialect) open(a *address) (*sql.DB, error) {
	c := mysql.NewConfig()
	c.User, c.Passwd, c.Net, c.Addr, c.DBName = a.user, a.password, "tcp", a.host, a.database
	if _, _, err := net.SplitHostPort(a.host); err != nil {
		c.Addr = net.JoinHostPort(strings.Trim(a.host, "[]"), "3306")
	}
	c.Timeout, c.InterpolateParams, c.Logger = 10*time.Second, true, &mysql.NopLogger{}
	// Strict mode makes the database reject values that it would otherwise silently alter.
	c.Params = map[string]string{"time_zone": "'" + a.zone.String() + "'", "sql_mode": "CONCAT(@@sql_mode, ',STRICT_ALL_TABLES')"}
	if a.zone == time.UTC {
		c.Params["time_zone"] = "'+00:00'" // named zones need time zone tables, which a new server lacks
	}
	mode := cmp.Or(a.options.Get("sslmode"), a.options.Get("sslMode"), legacyTLSMode(a.options))
	if c.TLSConfig = mysqlTLSModes[strings.ToLower(mode)]; c.TLSConfig == "" {
		return nil, fmt.Errorf("unknown sslMode %q in connection.url: use DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY", mode)
	}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector), nil
}

func (mysqlDialect) quote(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }
func (mysqlDialect) placeholder(int) string   { return "?" }
func (mysqlDialect) now() string              { return "CURRENT_TIMESTAMP(6)" }
func (mysqlDialect) atomic() bool             { return false }

func (mysqlDialect) columns(ctx context.Context, db querier, t table) ([]column, error) {
	return readColumns(ctx, db, `SELECT column_name, data_type, is_nullable = 'NO' FROM information_schema.columns
		WHERE table_schema = COALESCE(NULLIF(?, ''), DATABASE()) AND table_name = ? ORDER BY ordinal_position`, t.schema(), t.name())
}

func (mysqlDialect) tables(ctx context.Context, db querier, schema string) ([]table, error) {
	return readTables(ctx, db, `SELECT table_schema, table_name FROM information_schema.tables
		WHERE table_type = 'BASE TABLE' AND table_schema = COALESCE(NULLIF(?, ''), DATABASE()) ORDER BY 2`, schema)
}

func (mysqlDialect) typeOf(schema *connect.Schema, key bool) (string, error) {
	switch debezium.Logical(schema) {
	case "decimal":
		return "DECIMAL(65," + schema.Parameters[connect.ScaleParameter] + ")", nil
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
			return "VARCHAR(256)", nil // a longer string cannot be a key
		}
		return "LONGTEXT", nil
	case connect.TypeBytes:
		if key {
			return "VARBINARY(256)", nil
		}
		return "LONGBLOB", nil
	}
	return "JSON", nil
}

func (d mysqlDialect) write(ctx context.Context, conn *sql.Conn, b *batch) error {
	return writeRows(ctx, conn, d, b, 1000, func(names []string) string {
		var set []string
		for _, name := range names[b.keys:] {
			set = append(set, name+" = VALUES("+name+")")
		}
		if len(set) == 0 { // there is nothing to change
			set = []string{names[0] + " = " + names[0]}
		}
		return " ON DUPLICATE KEY UPDATE " + strings.Join(set, ", ")
	})
}

func (mysqlDialect) classify(err error) problem {
	var refused *mysql.MySQLError
	if !errors.As(err, &refused) {
		return classifyConnection(err)
	}
	// Too many connections, server shutdown, lock wait timeout, deadlock.
	if slices.Contains([]uint16{1040, 1053, 1205, 1213}, refused.Number) {
		return temporary
	}
	// The SQLSTATE classes 22 and 23 mean invalid values and violated constraints. Other errors that a bad record
	// causes can have a more general class, so match them by error number: missing values, invalid or overlong strings,
	// and failed CHECK constraints.
	if class := string(refused.SQLState[:2]); class == "22" || class == "23" || slices.Contains([]uint16{1264, 1265, 1364, 1366, 1406, 3819, 4025}, refused.Number) {
		return badRecord
	}
	return permanent
}

// writeRows writes a batch with statements that have a parameter for each value. The argument named "most" is the
// maximum number of parameters in one INSERT statement. An upsert ends with the clause that onConflict returns for the
// quoted column names.
func writeRows(ctx context.Context, conn *sql.Conn, d dialect, b *batch, most int, onConflict func(names []string) string) error {
	names := make([]string, len(b.names))
	var equal, set []string
	for i, name := range b.names {
		names[i] = d.quote(name)
		if i < b.keys {
			equal = append(equal, names[i]+" = ?")
		} else {
			set = append(set, names[i]+" = ?")
		}
	}
	target := b.table.quoted(d)
	if b.deleted || b.update {
		statement := fmt.Sprintf("DELETE FROM %s WHERE %s", target, strings.Join(equal, " AND "))
		if b.update {
			statement = fmt.Sprintf("UPDATE %s SET %s WHERE %s", target, strings.Join(set, ", "), strings.Join(equal, " AND "))
		}
		if b.update && len(set) == 0 {
			return nil
		}
		prepared, err := conn.PrepareContext(ctx, statement)
		if err != nil {
			return err
		}
		defer prepared.Close()
		for _, row := range b.rows {
			if _, err := prepared.ExecContext(ctx, slices.Concat(row[b.keys:], row[:b.keys])...); err != nil {
				return err
			}
		}
		return nil
	}
	ending := ""
	if b.upsert {
		ending = onConflict(names)
	}
	one := "(" + strings.TrimSuffix(strings.Repeat("?, ", len(names)), ", ") + ")"
	for rows := range slices.Chunk(b.rows, max(most/len(names), 1)) {
		statement := "INSERT INTO " + target + " (" + strings.Join(names, ", ") + ") VALUES " + strings.TrimSuffix(strings.Repeat(one+", ", len(rows)), ", ") + ending
		if _, err := conn.ExecContext(ctx, statement, slices.Concat(rows...)...); err != nil {
			return err
		}
	}
	return nil
}

// readColumns reads the names and types of columns, and whether they are NOT NULL.
func readColumns(ctx context.Context, db querier, query string, args ...any) ([]column, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var columns []column
	for rows.Next() {
		var c column
		if err := rows.Scan(&c.name, &c.dataType, &c.required); err != nil {
			return nil, err
		}
		c.dataType = strings.ToLower(c.dataType)
		columns = append(columns, c)
	}
	return columns, rows.Err()
}

// readTables reads table names. Each result column holds one part of the qualified name.
func readTables(ctx context.Context, db querier, query string, args ...any) ([]table, error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	parts, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	var tables []table
	for rows.Next() {
		t := make(table, len(parts))
		into := make([]any, len(parts))
		for i := range t {
			into[i] = &t[i]
		}
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		tables = append(tables, t)
	}
	return tables, rows.Err()
}
