package jdbc

// A session lasts one transaction. Between two transactions, a pool such as PgBouncer gives the server's connection to other
// clients. What a connector leaves there changes their results, and what it expects there is gone, or is another client's. That
// includes the unnamed statement: parsing and running are two round trips, so without a transaction, the second can run another
// client's query. Every statement for PostgreSQL therefore runs in a transaction that begins with its own, local settings.
//
// MySQL has no local settings. Its pools follow each client's variables instead, so those that never change are set on
// connecting, and a session puts back the timeouts that it has lifted.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"time"
)

// sessionOptions say what a session is for. The zero value is a transaction with the server's isolation level and timeouts.
type sessionOptions struct {
	zone          *time.Location // a result of sessionZone; nil if no statement has times
	readCommitted bool
	// independent says that each statement sees the latest rows, and that they need not be atomic. Only PostgreSQL gets a transaction.
	independent bool
	// untimed lifts the server's timeouts, for a result that cannot be resumed, and that arrives only as fast as it is used.
	untimed bool
}

// script holds the statements around a session.
type script struct{ begin, commit, rollback []string }

// session is a connection, from the beginning of a transaction until its end. It is the only way to send a statement.
type session struct {
	*sql.Conn
	ctx         context.Context // for end
	script      script
	isCommitted bool
}

// beginWith begins a session. The caller must end it, and begin no other before that: a pool may have only one connection.
func (db *database) beginWith(ctx context.Context, options sessionOptions) (*session, error) {
	for {
		isReused := db.pool.Stats().Idle > 0
		conn, err := db.pool.Conn(ctx)
		if err != nil {
			return nil, err
		}
		s := &session{Conn: conn, ctx: ctx, script: db.script(conn, db.address, options)}
		if err = s.run(ctx, s.script.begin); err == nil {
			return s, nil
		}
		s.discard()
		mayHaveExpired := isReused && db.classify(err) == temporary // servers and pools close idle connections
		if !mayHaveExpired {
			return nil, err
		}
	}
}

func (s *session) run(ctx context.Context, statements []string) error {
	for _, statement := range statements {
		if _, err := s.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) commit(ctx context.Context) error {
	err := s.run(ctx, s.script.commit)
	s.isCommitted = err == nil
	return err
}

// end rolls back what has not been committed, and frees the connection. All results must be closed.
func (s *session) end() {
	if !s.isCommitted && s.run(s.ctx, s.script.rollback) != nil {
		s.discard()
	}
	s.Close()
}

// discard closes the connection, which makes the server roll back.
func (s *session) discard() {
	_ = s.Raw(func(any) error { return driver.ErrBadConn }) // it returns that error
}

func (db *database) transact(ctx context.Context, f func(*session) error) error {
	return db.transactWith(ctx, sessionOptions{}, f)
}

// transactWith calls f in a session, and commits unless f fails.
func (db *database) transactWith(ctx context.Context, options sessionOptions, f func(*session) error) error {
	s, err := db.beginWith(ctx, options)
	if err != nil {
		return err
	}
	defer s.end()
	if err := f(s); err != nil {
		return err
	}
	return s.commit(ctx)
}

// ask returns the result of f, whose statements are independent, in a session of its own.
func ask[T any](ctx context.Context, db *database, f func(*session) (T, error)) (result T, err error) {
	err = db.transactWith(ctx, sessionOptions{independent: true}, func(s *session) error {
		result, err = f(s)
		return err
	})
	return result, err
}

// exec runs a statement in a session of its own.
func (db *database) exec(ctx context.Context, statement string, args ...any) error {
	_, err := ask(ctx, db, func(s *session) (sql.Result, error) { return s.ExecContext(ctx, statement, args...) })
	return err
}

// scan reads one value in a session of its own.
func (db *database) scan(ctx context.Context, into any, query string, args ...any) error {
	return db.transactWith(ctx, sessionOptions{independent: true}, func(s *session) error {
		return s.QueryRowContext(ctx, query, args...).Scan(into)
	})
}

func (db *database) columnsOf(ctx context.Context, t table) ([]column, error) {
	return ask(ctx, db, func(s *session) ([]column, error) { return db.columns(ctx, s, t) })
}

func (db *database) tablesOf(ctx context.Context, schema string) ([]listed, error) {
	return ask(ctx, db, func(s *session) ([]listed, error) { return db.tables(ctx, s, schema) })
}
