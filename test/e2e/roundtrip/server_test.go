//go:build integration

package roundtrip

import (
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
)

// server is a database server. It keeps a group's tables in a database with the group's name, and their copies in a
// schema with the name that copies returns.
type server interface {
	database() tables.Database
	// create creates the group's database, and returns a connection to it that has run the session statements.
	create(t *testing.T, g *group) *sql.DB
	// login returns the connection options of the JDBC connectors.
	login(g *group) map[string]string
	// capture returns the options of the source for change data capture.
	capture(g *group) map[string]string
	// schema returns the name that qualifies the group's tables.
	schema(g *group) string
	// equal returns a condition for two values of a column. If created is true, the sink has chosen the copy's type.
	equal(c tables.Column, original, copied string, created bool) string
	// show returns an expression for a value in an error message.
	show(value string) string
}

func (g *group) copies() string { return g.name + "_copy" }

func open(t *testing.T, driver, address string, session ...string) *sql.DB {
	t.Helper()
	db, err := sql.Open(driver, address)
	if err != nil {
		t.Fatal(err)
	}
	db.SetMaxOpenConns(1) // keeps the session
	t.Cleanup(func() { db.Close() })
	execute(t, db, session...)
	return db
}

// execute runs statements, each in a transaction of its own.
func execute(t *testing.T, db *sql.DB, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		if _, err := db.Exec(statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
}

type postgresServer struct {
	*connecttest.Postgres
	access
}

func startPostgres(t *testing.T) server {
	p := connecttest.StartPostgres(t)
	p.Script("postgres", "ALTER SYSTEM SET fsync = off", "ALTER SYSTEM SET full_page_writes = off", "ALTER SYSTEM SET autovacuum = off", "SELECT pg_reload_conf()")
	return postgresServer{p, newAccess(p.Manage)}
}

func (postgresServer) database() tables.Database { return tables.PostgreSQL }
func (postgresServer) schema(*group) string      { return "public" }
func (postgresServer) show(value string) string  { return value + "::text" }

func (p postgresServer) create(t *testing.T, g *group) *sql.DB {
	address := fmt.Sprintf("postgres://postgres@127.0.0.1:%d/%%s?sslmode=disable&default_query_exec_mode=exec", p.Port)
	admin := open(t, "pgx", fmt.Sprintf(address, "postgres"),
		fmt.Sprintf("CREATE DATABASE %s ENCODING '%s' LOCALE 'C' TEMPLATE template0", g.name, map[bool]string{false: "UTF8", true: "LATIN1"}[g.latin]))
	for _, setting := range []string{"TimeZone = '" + g.zone + "'", "DateStyle = 'SQL, DMY'", "IntervalStyle = sql_standard", "bytea_output = escape", "extra_float_digits = -2"} {
		execute(t, admin, "ALTER DATABASE "+g.name+" SET "+setting)
	}
	if p.managed != nil { // the connectors' user owns what the test creates
		execute(t, admin, "ALTER DATABASE "+g.name+" OWNER TO "+connecttest.ManagedUser,
			"ALTER ROLE postgres IN DATABASE "+g.name+" SET role = "+connecttest.ManagedUser)
	}
	t.Cleanup(func() { // an old slot would make the server keep its log
		connecttest.Eventually(t, func() bool {
			_, err := admin.Exec("DROP DATABASE " + g.name + " WITH (FORCE)")
			return err == nil
		}, "the database is still in use")
	})
	return open(t, "pgx", fmt.Sprintf(address, g.name), slices.Concat(p.database().Session(), p.database().Setup(), []string{"SET extra_float_digits = 3", "CREATE SCHEMA " + g.copies()})...)
}

func (p postgresServer) login(g *group) map[string]string {
	url := fmt.Sprintf("jdbc:postgresql://127.0.0.1:%d/%s?sslmode=disable", p.Port, g.name)
	return p.jdbcOptions(g, map[string]string{"connection.url": url, "connection.user": "postgres"})
}

func (p postgresServer) capture(g *group) map[string]string {
	options := map[string]string{
		"connector.class": "PostgresConnector", "database.hostname": "127.0.0.1", "database.port": strconv.Itoa(p.Port), "database.user": "postgres", "database.dbname": g.name,
		"slot.name": g.name, "schema.include.list": "public", "publication.autocreate.mode": "filtered", "publish.via.partition.root": strconv.FormatBool(g.viaRoot),
	}
	if g.lossless {
		options["decimal.handling.mode"], options["interval.handling.mode"] = "string", "string"
	}
	return p.captureOptions(options)
}

func (postgresServer) equal(c tables.Column, original, copied string, created bool) string {
	if created {
		switch {
		case c.Family == "json" || c.Family == "jsonb" || c.Family == "hstore":
			original, copied = "to_jsonb("+original+")", "to_jsonb("+copied+")"
		case c.SQL == "bit(1)":
			copied += "::int::bit(1)"
		default:
			copied += "::" + c.SQL
		}
	}
	// Text is the stricter test, and some types have no "=". Records do not tell 1.5 from 1.500, or 1 day from 24 hours.
	if c.Family != "numeric" && c.Family != "interval" {
		original, copied = original+"::text", copied+"::text"
	}
	return original + " IS NOT DISTINCT FROM " + copied
}

type mariadbServer struct {
	*connecttest.MariaDB
	access
}

func startMariaDB(t *testing.T) server {
	m := connecttest.StartMariaDB(t)
	s := mariadbServer{m, newAccess(m.Manage)}
	m.Run("SET GLOBAL innodb_flush_log_at_trx_commit = 0, GLOBAL innodb_file_per_table = 0, GLOBAL innodb_stats_persistent = 0, GLOBAL time_zone = '-03:30'")
	return s
}

func (mariadbServer) database() tables.Database { return tables.MariaDB }
func (mariadbServer) schema(g *group) string    { return g.name }
func (mariadbServer) show(value string) string  { return "CAST(" + value + " AS BINARY)" }

func (m mariadbServer) create(t *testing.T, g *group) *sql.DB {
	encoding := " CHARACTER SET " + map[bool]string{false: "utf8mb4", true: "latin1"}[g.latin]
	return open(t, "mysql", fmt.Sprintf("root@tcp(127.0.0.1:%d)/", m.Port),
		append(m.database().Session(), "CREATE DATABASE "+g.name+encoding, "CREATE DATABASE "+g.copies()+encoding, "USE "+g.name)...)
}

func (m mariadbServer) login(g *group) map[string]string {
	url := fmt.Sprintf("jdbc:mariadb://127.0.0.1:%d/%s", m.Port, g.name)
	return m.jdbcOptions(g, map[string]string{"connection.url": url, "connection.user": "root"})
}

func (m mariadbServer) capture(g *group) map[string]string {
	options := map[string]string{
		"connector.class": "MariaDbConnector", "database.hostname": "127.0.0.1", "database.port": strconv.Itoa(m.Port), "database.user": "root", "database.include.list": g.name,
	}
	if g.lossless {
		options["bigint.unsigned.handling.mode"] = "precise"
	}
	return m.captureOptions(options)
}

func (mariadbServer) equal(c tables.Column, original, copied string, _ bool) string {
	form := "%s"
	switch {
	case strings.HasSuffix(c.Family, "char") || strings.HasSuffix(c.Family, "text") || slices.Contains([]string{"json", "enum", "set", "uuid", "inet4"}, c.Family):
		form = "CAST(CAST(%s AS CHAR CHARACTER SET utf8mb4) AS BINARY)" // collations ignore case, accents and trailing spaces
	case c.Family == "float" || c.Family == "inet6":
		form = "CAST(%s AS " + c.Family + ")"
	}
	return fmt.Sprintf(form+" <=> "+form, original, copied)
}

type mysqlServer struct{ mariadbServer }

func startMySQL(t *testing.T) server {
	m := connecttest.StartMySQL(t)
	s := mariadbServer{m, newAccess(m.Manage)}
	m.Run("SET GLOBAL innodb_flush_log_at_trx_commit = 0, GLOBAL sync_binlog = 0, GLOBAL innodb_file_per_table = 0, " +
		"GLOBAL innodb_stats_persistent = 0, GLOBAL time_zone = '-03:30', GLOBAL max_connections = 1000")
	m.Run("SET GLOBAL sql_mode = 'STRICT_TRANS_TABLES'") // by default, the copies could have no zero dates
	return mysqlServer{s}
}

func (mysqlServer) database() tables.Database { return tables.MySQL }

func (m mysqlServer) equal(c tables.Column, original, copied string, created bool) string {
	if c.Family == "json" { // the sink creates a text column, and records have no spaces between the values
		copied = "CAST(" + copied + " AS JSON)"
	}
	return m.mariadbServer.equal(c, original, copied, created)
}
