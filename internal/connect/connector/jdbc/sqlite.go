package jdbc

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"time"

	sqlitedriver "modernc.org/sqlite"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
)

type sqlite struct{}

func (sqlite) open(a *address, _ *sqlwatch.Watch) (*sql.DB, error) {
	if a.database == "" || strings.HasPrefix(a.database, ":") {
		return nil, errors.New("the file name is missing")
	}
	if err := registerTime(); err != nil {
		return nil, err
	}
	zones.Store(a.zone.String(), a.zone)
	name := strings.NewReplacer("%", "%25", "?", "%3f", "#", "%23").Replace(filepath.Clean(a.database))
	options := fmt.Sprintf("?_pragma=busy_timeout(%d)&_timezone=%s", sqliteBusyTimeout, url.QueryEscape(a.zone.String()))
	return sql.Open("sqlite", "file:"+name+options)
}

// sqliteBusyTimeout is how many milliseconds a statement waits for a lock.
const sqliteBusyTimeout = 10000

// zones holds the values of db.timezone by name, for the function gregor_time.
var zones sync.Map

// registerTime defines the SQL function gregor_time. SQLite has no type for times, and its own functions know neither
// time zones nor microseconds.
var registerTime = sync.OnceValue(func() error {
	return sqlitedriver.RegisterDeterministicScalarFunction("gregor_time", 2, func(_ *sqlitedriver.FunctionContext, args []driver.Value) (micros driver.Value, err error) {
		err = host.Guard(func() error {
			zone, ok := zones.Load(textOf(args[1]))
			if args[0] == nil || !ok {
				return nil
			}
			t, err := parseTime(args[0], zone.(*time.Location))
			micros = t.UnixMicro()
			return err
		})
		return micros, err
	})
})

// sqliteTime returns an expression for the microseconds since 1970 of a time in any format that parseTime knows.
func sqliteTime(expression string, zone *time.Location) string {
	return "gregor_time(" + expression + ", '" + strings.ReplaceAll(zone.String(), "'", "''") + "')"
}

func (sqlite) name() string             { return sqliteName }
func (sqlite) quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
func (sqlite) placeholder(int) string   { return "?" }
func (sqlite) now() string              { return "strftime('%Y-%m-%d %H:%M:%fZ', 'now')" }

func (d sqlite) columns(ctx context.Context, db querier, t table) ([]column, error) {
	more := func(c *column) []any { return []any{&c.loose} }
	return readColumns(ctx, db, d, t, more, `SELECT name, type, NULL, "notnull" OR pk AND type = 'INTEGER', pk > 0, hidden > 1,
		name IN (SELECT x.name FROM pragma_index_list(?1) l, pragma_index_xinfo(l.name) x
			WHERE l."unique" AND x.name IS NOT NULL AND upper(x.coll) <> 'BINARY')
		FROM pragma_table_xinfo(?1) WHERE hidden <> 1`, t.name())
}

func (sqlite) uniqueColumns(ctx context.Context, db querier, t table) ([]listed, error) {
	// An INTEGER PRIMARY KEY has no index.
	return readTables(ctx, db, `SELECT '', '', name FROM pragma_table_info(?1) WHERE pk > 0
		UNION ALL SELECT '', l.name, COALESCE(i.name, '') FROM pragma_index_list(?1) l, pragma_index_info(l.name) i
		WHERE l."unique" AND NOT l.partial`, t.name())
}

func (sqlite) tables(ctx context.Context, db querier, _ string) ([]listed, error) {
	return readTables(ctx, db, "SELECT upper(type), name FROM sqlite_schema WHERE type IN ('table', 'view') AND name NOT LIKE 'sqlite~_%' ESCAPE '~' ORDER BY 2")
}

func (sqlite) kindOf(dataType string) kind {
	switch name, _, _ := strings.Cut(dataType, "("); strings.TrimSpace(name) {
	case "date":
		return dateKind
	case "time":
		return clockKind
	case "numeric", "decimal", "integer", "int", "bigint":
		return affineKind
	case "real", "float", "double", "double precision":
		return doubleKind
	case "json", "jsonb":
		return jsonKind
	}
	return otherKind
}

// fold ignores the case of ASCII letters.
func (sqlite) fold(_ context.Context, _ *database, name string) (string, error) {
	return strings.Map(func(r rune) rune {
		if r >= 'A' && r <= 'Z' {
			r += 'a' - 'A'
		}
		return r
	}, name), nil
}

// sqliteDigits is how many digits SQLite keeps of a number that is not an integer.
const sqliteDigits = 15

func (sqlite) typeOf(schema *connect.Schema, _ bool) (string, error) {
	switch debezium.Logical(schema) {
	case "decimal":
		if connect.Config(schema.Parameters).Int("connect.decimal.precision") > sqliteDigits {
			return "TEXT", nil
		}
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

func (d sqlite) write(ctx context.Context, conn *sql.Conn, batches ...*batch) ([]*batch, error) {
	steps := stepsFor(d, batches, func(b *batch, names []string) string {
		var set, spelledAlike []string
		for _, name := range names[b.keys:] {
			set = append(set, name+" = excluded."+name)
		}
		for _, i := range b.spelled {
			set = append(set, names[i]+" = excluded."+names[i])
			spelledAlike = append(spelledAlike, names[i]+" = excluded."+names[i]+" COLLATE BINARY")
		}
		action := "NOTHING"
		if len(set) > 0 {
			action = "UPDATE SET " + strings.Join(set, ", ")
		}
		if b.guardsSpelling() {
			action += " WHERE " + strings.Join(spelledAlike, " AND ")
		}
		return " ON CONFLICT (" + strings.Join(names[:b.keys], ", ") + ") DO " + action
	})
	return runEach(ctx, conn, steps)
}
