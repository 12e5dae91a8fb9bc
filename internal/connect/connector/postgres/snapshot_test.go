package postgres

import (
	"errors"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
)

func TestDroppedTableRestartsSnapshot(t *testing.T) {
	for code, want := range map[string]bool{"42P01": true, "42703": true, "42501": false} {
		var retry *connect.RetryError
		if got := errors.As(explain(restart(&pgconn.PgError{Code: code})), &retry); got != want {
			t.Errorf("%s: got %t, want %t", code, got, want)
		}
	}
}
