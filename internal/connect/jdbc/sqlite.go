package jdbc

import (
	"context"
	"database/sql"
	"errors"
	"net/url"
	"path/filepath"
	"strings"

	driver "modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

type sqlite struct{}

func (sqlite) open(a *address) (*sql.DB, error) {
	if a.database == "" || strings.HasPrefix(a.database, ":") {
		return nil, errors.New("the file name is missing")
	}
	name := strings.NewReplacer("%", "%25", "?", "%3f", "#", "%23").Replace(filepath.Clean(a.database))
	return sql.Open("sqlite", "file:"+name+"?_pragma=busy_timeout(10000)&_timezone="+url.QueryEscape(a.zone.String()))
}

func (sqlite) quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
func (sqlite) placeholder(int) string   { return "?" }
func (sqlite) now() string              { return "strftime('%Y-%m-%d %H:%M:%fZ', 'now')" }
func (sqlite) atomic() bool             { return false }

func (sqlite) columns(ctx context.Context, db querier, t table) ([]column, error) {
	return readColumns(ctx, db, `SELECT name, type, "notnull" OR pk AND type = 'INTEGER' FROM pragma_table_info(?)`, t.name())
}

func (sqlite) tables(ctx context.Context, db querier, _ string) ([]table, error) {
	return readTables(ctx, db, "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT LIKE 'sqlite~_%' ESCAPE '~' ORDER BY 1")
}

func (sqlite) typeOf(schema *connect.Schema, _ bool) (string, error) {
	switch debezium.Logical(schema) {
	case "decimal":
		return "NUMERIC", nil
	case "date", "time", "timestamp", "zoned":
		return strings.ToUpper(strings.Replace(debezium.Logical(schema), "zoned", "timestamp", 1)), nil
	}
	switch schema.Type {
	case connect.TypeInt8, connect.TypeInt16, connect.TypeInt32, connect.TypeInt64, connect.TypeBoolean:
		return "INTEGER", nil
	case connect.TypeFloat32, connect.TypeFloat64:
		return "REAL", nil
	case connect.TypeBytes:
		return "BLOB", nil
	}
	return "TEXT", nil
}

func (d sqlite) write(ctx context.Context, conn *sql.Conn, b *batch) error {
	return writeRows(ctx, conn, d, b, 1000, func(names []string) string {
		var set []string
		for _, name := range names[b.keys:] {
			set = append(set, name+" = excluded."+name)
		}
		action := "NOTHING"
		if len(set) > 0 {
			action = "UPDATE SET " + strings.Join(set, ", ")
		}
		return " ON CONFLICT (" + strings.Join(names[:b.keys], ", ") + ") DO " + action
	})
}

func (sqlite) classify(err error) problem {
	var refused *driver.Error
	if !errors.As(err, &refused) {
		return permanent
	}
	switch refused.Code() & 0xff {
	case codes.SQLITE_CONSTRAINT, codes.SQLITE_MISMATCH, codes.SQLITE_TOOBIG:
		return badRecord
	case codes.SQLITE_BUSY, codes.SQLITE_LOCKED, codes.SQLITE_FULL:
		return temporary
	}
	return permanent
}
