package jdbc

import (
	"fmt"
	"strings"
	"time"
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

func (*postgres) script(a *address, options sessionOptions) script {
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
	return transactionScript(begin + fmt.Sprintf(postgresSettings, strings.Join(settings, ", ")))
}

// mysqlTimeouts sets the limits for a silent client, and then those for a statement. MariaDB and MySQL each run only one of the comments.
const mysqlTimeouts = "SET wait_timeout = %[1]s, net_write_timeout = %[1]s " +
	"/*M!100102 , max_statement_time = %[2]s */ /*!50708 , max_execution_time = %[2]s */"

// mysqlLongestTimeout is in seconds. On Windows, the server allows no more.
const mysqlLongestTimeout = "2147483"

func (mysqlDialect) script(a *address, options sessionOptions) (s script) {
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
		restore := fmt.Sprintf(mysqlTimeouts, "DEFAULT", "DEFAULT")
		s.begin = append(s.begin, fmt.Sprintf(mysqlTimeouts, mysqlLongestTimeout, "0"))
		s.commit = append(s.commit, restore)
		s.rollback = append(s.rollback, restore)
	}
	return s
}

func (sqlite) script(_ *address, options sessionOptions) script {
	if options.independent {
		return script{}
	}
	return transactionScript("BEGIN")
}

func transactionScript(begin ...string) script {
	return script{begin: begin, commit: []string{"COMMIT"}, rollback: []string{"ROLLBACK"}}
}
