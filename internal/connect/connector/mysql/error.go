package mysql

import (
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/mysql"
	driver "github.com/go-sql-driver/mysql"

	"github.com/gregorhq/gregor/connect"
)

// MySQL and MariaDB error numbers.
const (
	tooManyConnections  = 1040
	accessDenied        = 1045
	noSuchDatabase      = 1049
	serverStops         = 1053
	unknownColumn       = 1054
	syntaxError         = 1064
	tableDenied         = 1142
	columnDenied        = 1143
	noSuchTable         = 1146
	unknownVariable     = 1193
	lockTimeout         = 1205
	deadlock            = 1213
	missingPrivilege    = 1227
	brokenLog           = 1236 // the server cannot send the binary log
	tableChanged        = 1412 // the table's definition is newer than the snapshot
	tablespaceDiscarded = 1814
	connectionKilled    = 1927 // only in MariaDB; MySQL returns serverStops
)

// hasNumber reports whether err is a database error with one of the given numbers.
func hasNumber(err error, numbers ...uint16) bool {
	var refused *driver.MySQLError
	return errors.As(err, &refused) && slices.Contains(numbers, refused.Number)
}

const keepLonger = `keep the log for longer, with binlog_expire_logs_seconds or, on RDS and Aurora, "binlog retention hours"`

var errPurged = errors.New("the database has purged part of its binary log that the connector has not read yet, so some changes are lost; " +
	"to copy all rows again, reset the connector's offsets, or set snapshot.mode=when_needed; first, " + keepLonger)

// explain returns a *connect.RetryError for errors that restarting the task resolves, and errPurged if part of the
// binary log is missing. It returns other errors unchanged.
func explain(err error) error {
	var refused *driver.MySQLError
	var ended *mysql.MyError // from the binary log connection
	var network net.Error
	retry := false
	switch {
	case errors.As(err, &refused):
		// noSuchTable and tableChanged mean that a table changed during the snapshot, so the snapshot must restart.
		retry = hasNumber(err, noSuchTable, tableChanged, tooManyConnections, serverStops, connectionKilled, lockTimeout, deadlock)
	case errors.As(err, &ended):
		text := strings.ToLower(ended.Message)
		if ended.Code == brokenLog && (strings.Contains(text, "purged") || strings.Contains(text, "could not find first log")) {
			return fmt.Errorf("%w (%s)", errPurged, ended.Message)
		}
		retry = slices.Contains([]uint16{tooManyConnections, serverStops, connectionKilled}, ended.Code)
	case errors.As(err, &network):
		retry = true
	default:
		for _, broken := range []error{io.EOF, io.ErrUnexpectedEOF, sql.ErrConnDone, sqldriver.ErrBadConn, driver.ErrInvalidConn, mysql.ErrBadConn} {
			retry = retry || errors.Is(err, broken)
		}
	}
	if retry {
		return &connect.RetryError{Err: err}
	}
	return err
}
