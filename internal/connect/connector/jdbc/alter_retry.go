package jdbc

// ALTER TABLE harms the table's other users twice: they queue behind it while it waits for its lock, and they wait while it
// rewrites the table. So the sink waits only briefly for the lock, and pauses longer after each failure. The rewrite keeps the
// server's statement timeout, which is the owner's limit for such harm. Once canceled, it would be canceled each time, so the task
// leaves it to the user.
//
// Meanwhile, Put returns a RetryError, which the status shows. Each Put reads the columns again, and so notices the user's change.

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/backoff"
)

const (
	// lockWait is longer than PostgreSQL takes to make autovacuum give up its lock.
	lockWait                     = 2 * time.Second
	minAlterPause, maxAlterPause = time.Second, time.Minute
	// pausePerWork applies to work that is lost repeatedly. MySQL, for example, needs its lock again after it has copied the table.
	pausePerWork = 10
)

// The wait for a lock must end before the statement's timeout, or it would look like a canceled rewrite. PostgreSQL counts in
// milliseconds. MySQL counts in whole seconds, and only in MariaDB does the timeout apply to ALTER TABLE.
const (
	postgresLockLimit = `SELECT set_config('lock_timeout', LEAST(%d, ceil(min(setting::int) * 0.75))::text, true)
		FROM pg_settings WHERE name IN ('statement_timeout', 'lock_timeout') AND setting <> '0'`
	mysqlLockLimit = "SET lock_wait_timeout = 1 /*M!100300 - (@@max_statement_time > 0 AND @@max_statement_time < 1.5) */"
)

// redefine calls f in a session that waits only briefly for locks.
func (db *database) redefine(ctx context.Context, f func(*session) error) error {
	tx, err := db.beginWith(ctx, sessionOptions{independent: true})
	if err != nil {
		return err
	}
	defer tx.end()
	switch db.name() {
	case postgresName:
		_, err = tx.ExecContext(ctx, fmt.Sprintf(postgresLockLimit, lockWait.Milliseconds()))
	case mysqlName:
		defer tx.discard() // with its setting, and the lock of lockDefinition
		_, err = tx.ExecContext(ctx, mysqlLockLimit)
	}
	if err != nil {
		return err
	}
	if err := f(tx); err != nil {
		return err
	}
	return tx.commit(ctx)
}

var errRewriteCanceled = errors.New("the task does not repeat the statement, because it blocks the table; " +
	"run it yourself without a timeout, and the task continues")

// runDefinition runs a statement of redefine's session.
func runDefinition(ctx context.Context, tx *session, statement string, mayRewrite bool) error {
	_, err := tx.ExecContext(ctx, statement)
	switch {
	case err == nil:
		return nil
	case mayRewrite && isCanceled(err) && ctx.Err() == nil:
		return fmt.Errorf("%s: %w; %w", statement, err, errRewriteCanceled)
	}
	return fmt.Errorf("%s: %w", statement, err)
}

// isCanceled reports whether a timeout or an administrator has ended a statement.
func isCanceled(err error) bool {
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok {
		return refused.Code == "57014" || refused.Code == "25P04"
	}
	refused, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && (refused.Number == 1317 || refused.Number == 1969)
}

func isLockTimeout(err error) bool {
	if refused, ok := errors.AsType[*pgconn.PgError](err); ok {
		return refused.Code == "55P03"
	}
	refused, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && refused.Number == 1205
}

// setback is the last temporary failure of a change to a table's definition.
type setback struct {
	err     error
	pause   time.Duration
	retryAt time.Time
}

// attempt calls change, unless an earlier failure of it forbids that. It returns temporary failures as a *connect.RetryError.
// The name tells the change from others.
func (s *sink) attempt(name string, change func() error) error {
	last, start := s.setbacks[name], time.Now()
	if errors.Is(last.err, errRewriteCanceled) || start.Before(last.retryAt) {
		return last.err
	}
	err := change()
	if err == nil || !errors.Is(err, errColumnBusy) && s.db.classify(err) != temporary {
		return err
	}
	if isLockTimeout(err) {
		err = fmt.Errorf("%w; end the long transactions that use the table", err)
	}
	pause := backoff.Double(last.pause, minAlterPause, maxAlterPause)
	if last.err != nil {
		pause = max(pause, pausePerWork*(time.Since(start)-lockWait))
	}
	s.setbacks[name] = setback{&connect.RetryError{Err: err}, pause, time.Now().Add(pause)}
	return s.setbacks[name].err
}

// extend runs a statement that creates a table, or adds a column.
func (s *sink) extend(ctx context.Context, statement string, create bool) error {
	mayRewrite := !create && s.db.name() == mysqlName
	return s.attempt(statement, func() error {
		return s.db.redefine(ctx, func(tx *session) error { return runDefinition(ctx, tx, statement, mayRewrite) })
	})
}
