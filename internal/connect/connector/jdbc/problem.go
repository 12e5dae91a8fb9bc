package jdbc

import (
	"database/sql/driver"
	"errors"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
	sqlitedriver "modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"
)

// problem is a kind of error.
type problem int

const (
	permanent problem = iota
	temporary         // a later attempt may succeed
	badRecord         // the database does not accept one of the records, or not all of them in one statement
)

// classifyConnection classifies an error that does not come from the database itself, such as a closed connection.
func classifyConnection(err error) problem {
	var network net.Error
	if errors.As(err, &network) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, driver.ErrBadConn) || errors.Is(err, mysql.ErrInvalidConn) {
		return temporary
	}
	return permanent
}

// isRefusal reports whether the database has answered a COMMIT with a rollback. After any other error, the outcome is not known.
func isRefusal(err error) bool {
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok {
		return refused.SeverityUnlocalized == "ERROR" && !strings.HasPrefix(refused.Code, "08") && refused.Code != "40003"
	}
	if refused, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return slices.Contains([]uint16{1205, 1213, 1290, 3100, 3101}, refused.Number)
	}
	_, fromSQLite := errors.AsType[*sqlitedriver.Error](err)
	return fromSQLite
}

// violatesForeignKey reports whether a row lacks its parent, or a deleted row still has children.
func violatesForeignKey(err error) bool {
	var fromPostgres *pgconn.PgError
	if errors.As(err, &fromPostgres) {
		return fromPostgres.Code == "23503"
	}
	var fromMySQL *mysql.MySQLError
	return errors.As(err, &fromMySQL) && slices.Contains([]uint16{1216, 1217, 1451, 1452}, fromMySQL.Number)
}

// alterationHint returns what to do about a change record that the database has refused, if a change of the source's table can
// explain that. It returns "" otherwise.
func alterationHint(err error) string {
	state, number := "", uint16(0)
	if fromPostgres, ok := errors.AsType[*pgconn.PgError](err); ok {
		state = fromPostgres.Code
	} else if fromMySQL, ok := errors.AsType[*mysql.MySQLError](err); ok {
		state, number = string(fromMySQL.SQLState[:]), fromMySQL.Number
	}
	fromSQLite, isSQLite := errors.AsType[*sqlitedriver.Error](err)
	switch {
	case isSQLite && fromSQLite.Code() == codes.SQLITE_CONSTRAINT_NOTNULL, state == "23502" || number == 1048 || number == 1364:
		return "; if the source has dropped or renamed the column, or allows null now, let it be null in this table too"
	case strings.HasPrefix(state, "22") || number == 1265 || number == 1366:
		return "; if the source has altered the column, change its type in this table too"
	}
	return ""
}

// postgresProblems classifies SQLSTATE codes, and classes of them. A code takes precedence over its class.
var postgresProblems = map[string]problem{
	"08":    temporary, // connections
	"2200H": temporary, // a sequence is used up
	"25006": temporary, // the server is read-only, as during a failover
	"25P03": temporary, // idle_in_transaction_session_timeout
	"25P04": temporary, // transaction_timeout
	"26":    temporary, // a connection pool has lost a prepared statement
	"40":    temporary, // deadlocks and serialization failures
	"53":    temporary, // disk space, memory and connections
	"55006": temporary, // an object is in use
	"55P03": temporary, // a lock is not available
	"57":    temporary, // canceled statements and shutdowns
	"58000": temporary, // system errors
	"58030": temporary, // I/O errors
	"72":    temporary, // the snapshot is too old

	"21":    badRecord, // two rows of one upsert have keys that the database finds equal
	"22":    badRecord, // invalid values
	"23":    badRecord, // violated constraints
	"27":    badRecord, // a trigger has changed another row of the same statement
	"44":    badRecord, // a view's CHECK OPTION
	"54000": badRecord, // a row or an index entry is too large
	"54001": badRecord, // a document is nested too deeply
	"P0":    badRecord, // a trigger has raised an exception
}

// serverLimits are the functions of PostgreSQL that report limits which no row has caused: it has run out of transaction ids
// until the next VACUUM, or a table has its largest size.
var serverLimits = []string{"GetNewTransactionId", "GetNewMultiXactId", "mdextend", "mdzeroextend", "ExtendBufferedRelShared"}

func (*postgres) classify(err error) problem {
	var refused *pgconn.PgError
	if !errors.As(err, &refused) {
		hasOtherRole := errors.Is(err, pgconn.ErrStandbyConnection) || errors.Is(err, pgconn.ErrPrimaryConnection) // see targetServerType
		if pgconn.SafeToRetry(err) || hasOtherRole {
			return temporary
		}
		return classifyConnection(err)
	}
	switch {
	case refused.Code == "42601" && refused.Position == 0 && refused.InternalPosition == 0:
		return badRecord // a syntax error that is not in a statement, but in a value such as a tsquery
	case refused.Code == "42501" && refused.Routine == "ExecWithCheckOptions":
		return badRecord // row-level security
	case refused.Code == "XX000" && refused.File == "hstore_io.c":
		return badRecord // before PostgreSQL 16, a syntax error in an hstore has no code of its own
	case refused.Code == "54000" && slices.Contains(serverLimits, refused.Routine):
		return temporary
	}
	if p, ok := postgresProblems[refused.Code]; ok {
		return p
	}
	return postgresProblems[refused.Code[:min(2, len(refused.Code))]]
}

// mysqlTemporary and mysqlBadRecord list the error numbers of MariaDB and MySQL whose SQLSTATE does not tell the problem.
var (
	mysqlTemporary = []uint16{
		1021, 1037, 1038, 1041, 1114, 1135, 1206, // disk space, memory and threads
		1040, 1203, 1226, 1461, // too many connections, queries or prepared statements
		1047, 1053, 3032, // the server is starting, shutting down or offline
		1152, 1154, 1156, 1157, 1158, 1159, 1160, 1161, 1184, 1927, // broken and killed connections
		1020, 1205, 1213, 1412, 1615, 1637, 1689, 3058, 3572, // conflicts with other transactions and with ALTER TABLE
		1180, 1181, 3100, 3101, // a cluster has refused to commit
		1290, 1792, 1836, 1874, // the server is read-only, as during a failover
		1317, 1969, 3024, // interrupted statements
	}
	mysqlBadRecord = []uint16{
		1264, 1265, 1292, 1366, 1367, 1406, 1416, 1525, 1690, 3037, 3643, // invalid values
		1267, 1270, 1300, 1977, 3854, 3988, // characters that the column's character set lacks
		1118, 1153, 1301, // too large
		1364,             // a missing value
		1369, 3819, 4025, // failed checks
		1526, 1748, // no partition for the row
		1644,                         // a trigger has signaled an error
		3751, 3752, 3903, 3904, 3907, // values that a functional index cannot hold
	}
)

func (mysqlDialect) classify(err error) problem {
	var refused *mysql.MySQLError
	if errors.Is(err, mysql.ErrPktTooLarge) || errors.Is(err, errOtherUniqueKey) {
		return badRecord
	} else if !errors.As(err, &refused) {
		return classifyConnection(err)
	}
	switch class := string(refused.SQLState[:2]); {
	case slices.Contains(mysqlTemporary, refused.Number), class == "40":
		return temporary
	case slices.Contains(mysqlBadRecord, refused.Number), class == "22", class == "23", class == "45",
		refused.Number == 1105 && strings.Contains(refused.Message, "max_allowed_packet"):
		return badRecord
	}
	return permanent
}

func (sqlite) classify(err error) problem {
	var refused *sqlitedriver.Error
	if !errors.As(err, &refused) {
		return permanent
	}
	switch refused.Code() & 0xff {
	case codes.SQLITE_CONSTRAINT, codes.SQLITE_MISMATCH, codes.SQLITE_TOOBIG:
		return badRecord
	case codes.SQLITE_BUSY, codes.SQLITE_LOCKED, codes.SQLITE_FULL, codes.SQLITE_NOMEM, codes.SQLITE_IOERR, codes.SQLITE_INTERRUPT, codes.SQLITE_PROTOCOL, codes.SQLITE_SCHEMA:
		return temporary
	}
	return permanent
}
