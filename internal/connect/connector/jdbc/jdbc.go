// Package jdbc implements connectors that write topics to database tables and read tables into topics.
//
// They understand the configuration of Confluent's JDBC connectors, but need no JVM and no drivers. They support
// PostgreSQL, MariaDB, MySQL and SQLite. A dialect hides the differences between these databases.
package jdbc

import (
	"cmp"
	"context"
	"crypto/tls"
	"database/sql"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
)

// dialect abstracts over the differences between databases.
type dialect interface {
	name() string
	open(*address, *sqlwatch.Watch) (*sql.DB, error)
	// script returns the statements that begin and end a session.
	script(*sql.Conn, *address, sessionOptions) script
	quote(name string) string
	// placeholder returns the placeholder for a statement's nth parameter, counting from 1.
	placeholder(n int) string
	// columns returns the columns of a table, or none if it does not exist.
	columns(context.Context, querier, table) ([]column, error)
	// uniqueColumns returns an entry for each column of the unique indexes that cover all rows. Its table has the names of the
	// index and the column; the latter is empty for an expression.
	uniqueColumns(context.Context, querier, table) ([]listed, error)
	// tables returns the tables in a schema, or in the default schema if schema is empty.
	tables(ctx context.Context, db querier, schema string) ([]listed, error)
	// kindOf returns the kind of a column type, whose name is in lower case.
	kindOf(dataType string) kind
	// fold returns the same text for all names that refer to the same column. It may begin a session.
	fold(ctx context.Context, db *database, name string) (string, error)
	// typeOf returns the type of a new column. The key argument says whether the column is part of the primary key.
	typeOf(schema *connect.Schema, key bool) (string, error)
	// literal returns a result of values.convert as the default for a column whose type is a result of typeOf.
	literal(value any, dataType string) string
	// write writes batches in their order. With an error, it returns the batches that may have caused it.
	write(context.Context, *sql.Conn, ...*batch) (suspects []*batch, err error)
	// classify returns which kind of problem a database error indicates.
	classify(error) problem
	// now returns an SQL expression for the database's current time.
	now() string
}

// querier is a session, or its connection.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// address holds the parsed connection.url and the credentials.
type address struct {
	host, database string // host can include a port, and be a list for PostgreSQL
	options        url.Values
	user, password string
	zone           *time.Location
	keyed          bool // records may bring their own primary keys
	isSink         bool

	socketTimeout time.Duration // 0 if unset
	trust         *tls.Config   // only the authorities and the client certificate; see url_trust.go
}

// place names the database in messages.
func (a *address) place() string { return "the database at " + cmp.Or(a.host, a.database) }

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

// The names of the dialects.
const postgresName, mysqlName, sqliteName = "postgresql", "mysql", "sqlite"

var databases = map[string]func() dialect{
	"postgresql": func() dialect { return &postgres{} },
	"mysql":      func() dialect { return mysqlDialect{} },
	"mariadb":    func() dialect { return mysqlDialect{} },
	"sqlite":     func() dialect { return sqlite{} },
}

// connectionOptions are the options that both connectors share.
var connectionOptions = []connect.Option{
	{Name: "connection.url", Required: true, Importance: "HIGH", Group: "Database", Doc: "The database URL, such as jdbc:postgresql://localhost:5432/shop.", Check: func(s string) error { _, _, err := parseURL(s); return err }, File: fileOf,
		Parts: urlParts},
	{Name: "connection.user", Importance: "HIGH", Group: "Database", Doc: "The user to log in as."},
	{Name: "connection.password", Type: connect.PasswordOption, Importance: "HIGH", Group: "Database", Doc: "The user's password."},
	{Name: "db.timezone", Default: "UTC", Group: "Database", Doc: "The time zone for columns that do not have their own.", Check: func(s string) error { _, err := time.LoadLocation(s); return err }},
}

// lossOption is precision.loss, without the default.
var lossOption = connect.Option{
	Name: "precision.loss", Allowed: []string{"warn", "fail", "allow"}, Importance: "LOW", Group: "Database",
	Doc: "What happens to a number or time with more digits than its destination holds: " +
		"it is rounded, with a warning in the log and in a sink's status (warn) or only in the log (allow), " +
		"or it is an error of its record (fail).",
}

// database is an open database.
type database struct {
	dialect
	pool    *sql.DB // see session.go
	watch   *sqlwatch.Watch
	address *address
	zone    *time.Location
	logger  *slog.Logger
	warned  map[string]bool // the warnings that have been logged
}

// open connects to the database that a configuration names.
func open(ctx context.Context, config connect.Config, isSink bool) (*database, error) {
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
	a.isSink = isSink
	a.keyed = !strings.EqualFold(config["pk.mode"], "none")
	for _, err := range a.applyParameters(host.Of(ctx), d, config) {
		host.Of(ctx).Warn("it connects without a parameter of connection.url; correct or remove " + err.Error())
	}
	watch := sqlwatch.New(host.Of(ctx), a.socketTimeout)
	db, err := d.open(a, watch)
	if err != nil {
		return nil, fmt.Errorf("invalid connection.url: %w", err)
	}
	found := &database{
		dialect: d, pool: db, address: a, zone: a.zone, logger: cmp.Or(host.Of(ctx).Logger, slog.New(slog.DiscardHandler)),
		warned: map[string]bool{}, watch: watch,
	}
	if err := found.transact(ctx, func(*session) error { return nil }); err != nil {
		db.Close()
		return nil, found.explain(fmt.Errorf("connect to the database: %w", err))
	}
	return found, nil
}

func (db *database) Close() error { return db.pool.Close() }

// warn logs a warning, unless the task has already logged the same one.
func (db *database) warn(message string, attributes ...any) {
	if key := fmt.Sprint(message, attributes); !db.warned[key] {
		db.warned[key] = true
		db.logger.Warn(message, attributes...)
	}
}

// rounds handles a value that is about to lose digits. That is an error if it must be exact. The reason must not contain the value.
func (db *database) rounds(c *column, exact bool, reason error) error {
	if exact {
		return reason
	}
	if !c.rounded {
		c.rounded = true
		db.warn("values lose precision; set precision.loss=fail to reject them", "table", c.table, "column", c.name, "reason", reason.Error())
	}
	return nil
}

// explain wraps err in a RetryError if the problem is transient. Otherwise, it returns err unchanged.
func (db *database) explain(err error) error {
	if err != nil && db.classify(err) == temporary {
		// After a failover, an open connection may lead to a server that stays read-only.
		db.pool.SetMaxIdleConns(0)
		db.pool.SetMaxIdleConns(2)
		err = db.watch.Explain(err)
		if strings.Contains(err.Error(), "not allowed in statement pooling mode") { // PgBouncer has one code for all errors
			err = fmt.Errorf("%w; set pool_mode=transaction in PgBouncer, or connect to PostgreSQL directly", err)
		}
		if !strings.Contains(err.Error(), db.address.host) {
			err = fmt.Errorf("%s: %w", db.address.place(), err)
		}
		return &connect.RetryError{Err: err}
	}
	return err
}

// Plugins returns the connectors.
func Plugins(version string) []*connect.Plugin {
	return []*connect.Plugin{withURLCheck(sinkPlugin(version)), withURLCheck(sourcePlugin(version))}
}
