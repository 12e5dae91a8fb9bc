package mysql

import (
	"errors"
	"fmt"
	"testing"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
	driver "github.com/go-sql-driver/mysql"

	"github.com/gregorhq/gregor/connect"
)

func TestKilledConnectionIsRetried(t *testing.T) {
	for _, err := range []error{&driver.MySQLError{Number: connectionKilled}, &mysql.MyError{Code: connectionKilled}} {
		var retry *connect.RetryError
		if !errors.As(explain(err), &retry) {
			t.Errorf("%T: the error is not retried", err)
		}
	}
}

// TestErrorHasNoRows checks that the error for an invalid event does not contain the event's rows.
func TestErrorHasNoRows(t *testing.T) {
	err := fmt.Errorf("parse: %w", &replication.EventError{Header: &replication.EventHeader{}, Data: []byte("secret"), Err: `unsupported type, data "secret"`})
	if got := cause(err); got != "unsupported type" {
		t.Errorf("got %q, want only the message", got)
	}
}
