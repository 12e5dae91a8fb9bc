package catalog

// This file runs a rewritten statement in SQLite, within limits.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"modernc.org/libc"
	"modernc.org/sqlite"
	sqlite3 "modernc.org/sqlite/lib"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	engineCount    = 2
	maxTime        = 2 * time.Second  // of an attempt
	timePerSample  = time.Millisecond // more, for each topic whose columns it can list
	maxHeap        = 48 << 20         // of all engines, outside of Go's heap
	maxLength      = 4 << 20          // of a text or an array
	maxRows        = 500_000
	maxResultBytes = 64 << 20
)

// engine is a connection to SQLite. It stores no rows, so it keeps nothing of one run for the next.
type engine struct {
	// driver has the functions and tables, so they stay away from other users of SQLite in the process.
	driver sqlite.Driver
	conn   *sql.Conn
	run    *run
}

var (
	startOnce sync.Once
	idle      chan *engine
	errStart  error
)

func startEngines() {
	idle, errStart = make(chan *engine, engineCount), limitHeap()
	for i := 0; i < engineCount && errStart == nil; i++ {
		e := new(engine)
		errStart = e.open()
		idle <- e
	}
}

// limitHeap affects the whole process, which is the port's own. SQLite counts its memory only if it is told so before its first use.
func limitHeap() error {
	tls := libc.NewTLS()
	defer tls.Close()
	arguments := libc.NewVaList(int32(1))
	defer libc.Xfree(tls, arguments)
	if sqlite3.Xsqlite3_config(tls, sqlite3.SQLITE_CONFIG_MEMSTATUS, arguments) != sqlite3.SQLITE_OK {
		return errors.New("its memory cannot be limited, because the process already uses it")
	}
	sqlite3.Xsqlite3_hard_heap_limit64(tls, maxHeap)
	return nil
}

// Connect implements driver.Connector.
func (e *engine) Connect(context.Context) (driver.Conn, error) {
	return e.driver.Open(":memory:?_dqs=0&_pragma=temp_store(memory)")
}

// Driver implements driver.Connector.
func (e *engine) Driver() driver.Driver { return &e.driver }

func (e *engine) open() (err error) {
	ctx := context.Background()
	e.driver.MustRegisterDeterministicScalarFunction("stable", -1, e.call)
	e.driver.MustRegisterScalarFunction("volatile", -1, e.call)
	e.driver.MustRegisterScalarFunction("failure", -1, e.fail)
	if err := e.driver.RegisterModule("pg_catalog", module{e}); err != nil {
		return err
	}
	if e.conn, err = sql.OpenDB(e).Conn(ctx); err != nil {
		return err
	}
	for _, t := range builtin().tableNamed { // any order
		if t.rows == nil {
			continue
		}
		if _, err := e.conn.ExecContext(ctx, fmt.Sprintf("CREATE VIRTUAL TABLE %s USING pg_catalog(%s)", t.name, t.schema)); err != nil {
			return err
		}
	}
	if _, err := sqlite.Limit(e.conn, sqlite3.SQLITE_LIMIT_LENGTH, maxLength); err != nil {
		return err
	}
	return e.conn.Raw(func(conn any) error { return conn.(sqlite.AuthorizerRegisterer).RegisterAuthorizer(onlyRead) })
}

// onlyRead is a second guard, since the rewriter writes nothing but queries.
func onlyRead(action sqlite.AuthorizerActionCode, _, _, _, _ string) sqlite.AuthorizerReturnCode {
	switch action {
	case sqlite.AuthSelect, sqlite.AuthRead, sqlite.AuthFunction, sqlite.AuthRecursive:
		return sqlite.AuthorizerOK
	}
	return sqlite.AuthorizerDeny
}

// call takes the name of a function, and then its arguments.
func (e *engine) call(_ *sqlite.FunctionContext, values []driver.Value) (result driver.Value, err error) {
	err = e.run.guard(func() { result = builtin().functions[values[0].(string)].evaluate(e.run, values[1:]) })
	return result, err
}

func (e *engine) fail(_ *sqlite.FunctionContext, values []driver.Value) (driver.Value, error) {
	return nil, e.run.guard(func() { panic(e.run.failures[values[0].(int64)]) })
}

// execute makes one attempt.
func execute(ctx context.Context, r *run) ([][]value.Value, error) {
	if startOnce.Do(startEngines); errStart != nil {
		return nil, fmt.Errorf("cannot start SQLite for the catalog: %w", errStart)
	}
	var e *engine
	select {
	case e = <-idle:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	defer func() { e.run = nil; idle <- e }()
	limit := maxTime + time.Duration(len(r.samples))*timePerSample
	ctx, cancel := context.WithTimeoutCause(ctx, limit, failf(syntax.QueryCanceled, "canceling a query of the catalog after %v", limit))
	defer cancel()
	e.run, r.ctx = r, ctx
	rows, err := e.query(ctx)
	switch {
	case err == nil:
		return rows, nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case r.err != nil:
		return nil, r.err
	}
	return nil, translated(err)
}

func (e *engine) query(ctx context.Context) (result [][]value.Value, _ error) {
	r := e.run
	rows, err := e.conn.QueryContext(ctx, r.sql)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	cells, targets := make([]any, len(r.kinds)), make([]any, len(r.kinds))
	for i := range cells {
		targets[i] = &cells[i]
	}
	for bytes := 0; rows.Next(); {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		row := make([]value.Value, len(cells))
		err := r.guard(func() {
			for i, cell := range cells {
				row[i] = r.export(cell, r.kinds[i])
			}
			if bytes += value.SizeOf(row); bytes > maxResultBytes || len(result) == maxRows {
				panic(failf(syntax.ProgramLimitExceeded, "the catalog returns at most %d rows and %d MiB", maxRows, maxResultBytes>>20))
			}
		})
		if err != nil {
			return nil, err
		}
		result = append(result, row)
	}
	return result, rows.Err()
}

func errTooLong() error {
	return failf(syntax.ProgramLimitExceeded, "a value in a query of the catalog can have at most %d MiB", maxLength>>20)
}

// translated takes an error of SQLite itself.
func translated(err error) error {
	if own, isOwn := errors.AsType[*sqlite.Error](err); isOwn && own.Code() == sqlite3.SQLITE_NOMEM {
		return failf(syntax.OutOfMemory, "out of memory: the queries of the catalog have %d MiB", maxHeap>>20)
	} else if isOwn && own.Code() == sqlite3.SQLITE_TOOBIG {
		return errTooLong()
	}
	return failf(syntax.FeatureNotSupported, "the catalog cannot run this query: %s", strings.TrimPrefix(err.Error(), "SQL logic error: "))
}
