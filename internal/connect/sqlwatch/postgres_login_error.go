package sqlwatch

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// loginError has the attempts that explain why a login has failed.
type loginError struct {
	causes []string
	all    error
}

func (e *loginError) Error() string { return strings.Join(e.causes, ", and ") }

// Unwrap returns a list, so that a trace does not print the other attempts.
func (e *loginError) Unwrap() []error { return []error{e.all} }

var loginRemedies = map[string]string{"28P01": "correct the user name or the password", "3D000": "correct the name of the database"}

// explain shortens the driver's error, which lists an attempt for each address, with and without TLS.
func (l *postgresLogin) explain(err error) error {
	failed, ok := errors.AsType[*pgconn.ConnectError](err)
	if !ok {
		return err
	}
	attempts := []error{failed.Unwrap()}
	if joined, ok := failed.Unwrap().(interface{ Unwrap() []error }); ok {
		attempts = joined.Unwrap()
	}
	refusal, hasAnswered := errors.AsType[*pgconn.PgError](err)
	mayBePlain := l.config.TLSConfig == nil ||
		slices.ContainsFunc(l.config.Fallbacks, func(f *pgconn.FallbackConfig) bool { return f.TLSConfig == nil })
	short := &loginError{all: err}
	for _, attempt := range attempts {
		cause := attempt.Error()
		if answer, ok := errors.AsType[*pgconn.PgError](attempt); ok {
			cause = fmt.Sprintf("%s (SQLSTATE %s)", answer.Message, answer.Code)
		} else if network, ok := errors.AsType[*net.OpError](attempt); ok && network.Op == "dial" {
			if hasAnswered {
				continue
			}
			cause = network.Error()
		} else if errors.Is(attempt, context.DeadlineExceeded) {
			cause = "timeout during the login"
		} else if mayBePlain && len(attempts) > 1 && strings.HasSuffix(cause, "server refused TLS connection") { // it has no type
			continue
		}
		if !slices.Contains(short.causes, cause) {
			short.causes = append(short.causes, cause)
		}
	}
	if len(short.causes) == 0 {
		return err
	}
	f := host.FailureAt(l.peer("one of several addresses"), short)
	if hasAnswered && loginRemedies[refusal.Code] != "" {
		f.Remedies = []string{loginRemedies[refusal.Code]}
	}
	return f
}
