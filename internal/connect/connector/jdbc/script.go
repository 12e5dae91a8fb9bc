package jdbc

import (
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/stdlib"

	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
)

// postgresSettings pins the settings that change the text of values. It takes further pairs, and leaves out what the server lacks.
//
// The locale C gives money two fractional digits, so it would move the decimal point of a currency that has more or
// fewer. A database without an encoding can hold any bytes; if the server checked them, one value would end each query.
const postgresSettings = `SELECT count(set_config(name, value, true)) FROM (VALUES ('DateStyle', 'ISO'), ('IntervalStyle', 'postgres'),
	('bytea_output', 'hex'), ('extra_float_digits', '3'), ('xmloption', 'content'), ('array_nulls', 'on'),
	('lc_monetary', CASE scale(0::money::numeric) WHEN 2 THEN 'C' END),
	('client_encoding', CASE current_setting('server_encoding') WHEN 'SQL_ASCII' THEN 'SQL_ASCII' END), %s) v (name, value)
	WHERE value IS NOT NULL AND current_setting(name, true) IS NOT NULL`

const postgresUntimed = `('statement_timeout', '0'), ('idle_in_transaction_session_timeout', '0'), ('transaction_timeout', '0'),
	('tcp_user_timeout', '0')`

var postgresEscapes = strings.NewReplacer(`\`, `\\`, `'`, `''`)

func postgresSetting(name, value string) string {
	return "('" + name + "', E'" + postgresEscapes.Replace(value) + "')"
}

func (*postgres) script(conn *sql.Conn, a *address, options sessionOptions) script {
	begin := "BEGIN; "
	if options.readCommitted || options.independent {
		begin = "BEGIN ISOLATION LEVEL READ COMMITTED; "
	}
	settings := []string{postgresSetting("TimeZone", a.zone.String())}
	if schema := a.options.Get("currentSchema"); schema != "" {
		settings = append(settings, postgresSetting("search_path", schema))
	}
	if options.untimed {
		settings = append(settings, postgresUntimed)
	}
	return transactionScript(begin + nameStatement(conn) + fmt.Sprintf(postgresSettings, strings.Join(settings, ", ")))
}

// nameStatement sets application_name. Behind a pool, the watch finds the session by that name, and other clients must not inherit it.
func nameStatement(conn *sql.Conn) string {
	var name string
	_ = conn.Raw(func(driver any) error { // if the connection is closed, the statement fails too
		name = sqlwatch.LocalName(driver.(*stdlib.Conn).Conn().PgConn())
		return nil
	})
	if isDirect := name == ""; isDirect {
		return "SET application_name = 'gregor-connect'; "
	}
	return "SET LOCAL application_name = '" + name + "'; "
}

// mysqlLift saves and lifts the timeouts, and mysqlRestore puts them back. MariaDB and MySQL each run only one of the comments.
// The number is the most seconds that every server allows.
const (
	mysqlLift = `SET @gregor_idle = @@wait_timeout, @gregor_write = @@net_write_timeout, wait_timeout = 2147483, net_write_timeout = 2147483
		/*M!100102 , @gregor_statement = @@max_statement_time, max_statement_time = 0 */
		/*!50708 , @gregor_statement = @@max_execution_time, max_execution_time = 0 */`
	mysqlRestore = `SET wait_timeout = @gregor_idle, net_write_timeout = @gregor_write
		/*M!100102 , max_statement_time = @gregor_statement */ /*!50708 , max_execution_time = @gregor_statement */`
)

func (mysqlDialect) script(_ *sql.Conn, a *address, options sessionOptions) (s script) {
	switch {
	case options.readCommitted:
		s = transactionScript("SET TRANSACTION ISOLATION LEVEL READ COMMITTED", "BEGIN")
	case !options.independent:
		s = transactionScript("BEGIN")
	}
	if options.zone != nil && options.zone != a.zone {
		s.begin = append(s.begin, time.Now().In(options.zone).Format("SET time_zone = '-07:00'"))
	}
	if options.untimed {
		s.begin = append(s.begin, mysqlLift)
		s.commit = append(s.commit, mysqlRestore)
		s.rollback = append(s.rollback, mysqlRestore)
	}
	return s
}

func (sqlite) script(_ *sql.Conn, _ *address, options sessionOptions) script {
	if options.independent {
		return script{}
	}
	return transactionScript("BEGIN")
}

func transactionScript(begin ...string) script {
	return script{begin: begin, commit: []string{"COMMIT"}, rollback: []string{"ROLLBACK"}}
}
