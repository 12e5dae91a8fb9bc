// Package jdbc implements connectors that write topics to database tables and read tables into topics.
//
// They understand the configuration of Confluent's JDBC connectors, but need no JVM and no drivers. They support
// PostgreSQL, MariaDB, MySQL and SQLite. A dialect hides the differences between these databases.
package jdbc

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strings"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"github.com/go-sql-driver/mysql"

	"github.com/gregorhq/gregor/connect"
)

// dialect abstracts over the differences between databases.
type dialect interface {
	open(*address) (*sql.DB, error)
	quote(name string) string
	// placeholder returns the placeholder for a statement's nth parameter, counting from 1.
	placeholder(n int) string
	// columns returns the columns of a table, or none if it does not exist.
	columns(context.Context, querier, table) ([]column, error)
	// tables returns the tables in a schema, or in the default schema if schema is empty.
	tables(ctx context.Context, db querier, schema string) ([]table, error)
	// typeOf returns the type of a new column. The key argument says whether the column is part of the primary key.
	typeOf(schema *connect.Schema, key bool) (string, error)
	// write writes a batch.
	write(context.Context, *sql.Conn, *batch) error
	// atomic reports whether write writes all rows or none, even without a transaction.
	atomic() bool
	// classify returns which kind of problem a database error indicates.
	classify(error) problem
	// now returns an SQL expression for the database's current time.
	now() string
}

// querier is a database, or one of its connections.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// problem is a kind of error.
type problem int

const (
	permanent problem = iota
	temporary         // a later attempt may succeed
	badRecord         // the database does not accept one of the records
)

// classifyConnection classifies an error that does not come from the database itself, such as a closed connection.
func classifyConnection(err error) problem {
	var network net.Error
	if errors.As(err, &network) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, driver.ErrBadConn) || errors.Is(err, mysql.ErrInvalidConn) {
		return temporary
	}
	return permanent
}

// address holds the parsed connection.url and the credentials.
type address struct {
	host, database string // host can include a port
	options        url.Values
	user, password string
	zone           *time.Location
}

// table is a table name, optionally qualified with database and schema names.
type table []string

func parseTable(name string) table { return strings.Split(name, ".") }

func (t table) String() string { return strings.Join(t, ".") }
func (t table) name() string   { return t[len(t)-1] }

// schema returns the schema name, or "" for the default schema.
func (t table) schema() string {
	if len(t) < 2 {
		return ""
	}
	return t[len(t)-2]
}

func (t table) quoted(d dialect) string {
	parts := make([]string, len(t))
	for i, part := range t {
		parts[i] = d.quote(part)
	}
	return strings.Join(parts, ".")
}

// column is a column of a table.
type column struct {
	name, dataType string // the type is in lower case
	required       bool   // the column is NOT NULL
}

var databases = map[string]func() dialect{
	"postgresql": func() dialect { return &postgres{} },
	"mysql":      func() dialect { return mysqlDialect{} },
	"mariadb":    func() dialect { return mysqlDialect{} },
	"sqlite":     func() dialect { return sqlite{} },
}

const wantURL = "use a URL such as jdbc:postgresql://host:5432/database, jdbc:mariadb://host:3306/database or jdbc:sqlite:/path/to/file"

// parseURL returns the dialect and the address for a JDBC URL.
func parseURL(text string) (dialect, *address, error) {
	rest, ok := strings.CutPrefix(text, "jdbc:")
	kind, place, found := strings.Cut(rest, ":")
	if !ok || !found {
		return nil, nil, errors.New(wantURL)
	}
	if databases[kind] == nil {
		return nil, nil, fmt.Errorf("unsupported database type %q; %s", kind, wantURL)
	}
	a := &address{zone: time.UTC}
	if kind == "sqlite" {
		a.database = place
		return databases[kind](), a, nil
	}
	u, err := url.Parse(kind + ":" + place)
	if err != nil || u.Host == "" || strings.Contains(u.Host, ",") {
		return nil, nil, errors.New(wantURL)
	}
	a.host, a.database, a.options = u.Host, strings.TrimPrefix(u.Path, "/"), u.Query()
	a.user, a.password = a.options.Get("user"), a.options.Get("password")
	return databases[kind](), a, nil
}

// fileOf returns the file on this machine that a JDBC URL refers to, or "".
func fileOf(text string) string {
	d, a, err := parseURL(text)
	if err != nil {
		return ""
	}
	if _, ok := d.(sqlite); ok {
		return a.database
	}
	return a.options.Get("sslrootcert")
}

// connectionOptions are the options that both connectors share.
var connectionOptions = []connect.Option{
	{Name: "connection.url", Required: true, Importance: "HIGH", Group: "Database", Doc: "The database URL, such as jdbc:postgresql://localhost:5432/shop.", Check: func(s string) error { _, _, err := parseURL(s); return err }, File: fileOf},
	{Name: "connection.user", Importance: "HIGH", Group: "Database", Doc: "The user to log in as."},
	{Name: "connection.password", Type: connect.PasswordOption, Importance: "HIGH", Group: "Database", Doc: "The user's password."},
	{Name: "db.timezone", Default: "UTC", Group: "Database", Doc: "The time zone for columns that do not have their own.", Check: func(s string) error { _, err := time.LoadLocation(s); return err }},
}

// database is an open database.
type database struct {
	dialect
	*sql.DB
	zone *time.Location
}

// open connects to the database that a configuration names.
func open(ctx context.Context, config connect.Config) (*database, error) {
	d, a, err := parseURL(config["connection.url"])
	if err != nil {
		return nil, err
	}
	if config["connection.user"] != "" {
		a.user, a.password = config["connection.user"], config["connection.password"]
	}
	if a.zone, err = time.LoadLocation(config["db.timezone"]); err != nil {
		return nil, err
	}
	db, err := d.open(a)
	if err != nil {
		return nil, fmt.Errorf("invalid connection.url: %w", err)
	}
	found := &database{d, db, a.zone}
	if err := db.PingContext(ctx); err != nil {
		db.Close()
		return nil, found.explain(fmt.Errorf("connect to the database: %w", err))
	}
	return found, nil
}

// explain wraps err in a RetryError if the problem is transient. Otherwise, it returns err unchanged.
func (db *database) explain(err error) error {
	if err != nil && db.classify(err) == temporary {
		return &connect.RetryError{Err: err}
	}
	return err
}

// Plugins returns the connectors.
func Plugins(version string) []*connect.Plugin {
	return []*connect.Plugin{sinkPlugin(version), sourcePlugin(version)}
}
