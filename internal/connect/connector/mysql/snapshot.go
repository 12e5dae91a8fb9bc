package mysql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// snapshot reads all rows as of a single position in the binary log.
type snapshot struct {
	source *source
	conn   *sql.Conn
	place  place
	time   time.Time
	copy   debezium.Copy

	tables    []tableName // the tables that remain to be copied
	table     *table      // the table being copied: the first one in tables
	statement *sql.Stmt
	rows      *sql.Rows // nil between two tables
	cancel    context.CancelFunc
	values    []any // the latest row
	into      []any // pointers to values
}

// unfinished is the position, in Debezium's form, that makes the next task start the snapshot over. It also tells that task that
// some rows have been written.
var unfinished = map[string]any{"snapshot": "INITIAL", "snapshot_completed": false}

// startSnapshot starts copying all rows. MariaDB reports the log position of a snapshot. MySQL does not, and nothing
// may change between starting the snapshot and querying the position, so startSnapshot locks the tables for that time.
func (s *source) startSnapshot(ctx context.Context) error {
	conn, err := s.catalog.db.Conn(ctx)
	if err != nil {
		return err
	}
	n := &snapshot{source: s, conn: conn, time: time.Now(), cancel: func() {}}
	s.snapshot = n
	var locked []tableName
	isGlobal := true // the position holds for all tables
	if !s.catalog.mariadb {
		if locked, err = s.catalog.tables(ctx, s.copies); err != nil {
			return err
		}
		var unlock func()
		unlock, isGlobal, err = s.catalog.lock(ctx, locked)
		if err != nil {
			return fmt.Errorf("lock the tables to start the snapshot: %w", err)
		}
		defer unlock()
	}
	limit := "max_execution_time" // disable the query time limit, because large tables take long to read
	if s.catalog.mariadb {
		limit = "max_statement_time"
	}
	for _, statement := range []string{
		"SET SESSION " + limit + " = 0", "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ", "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY", "SAVEPOINT no_table",
	} {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	if n.place, err = s.catalog.place(ctx, conn); err != nil {
		return err
	}
	// List the tables only now. An earlier list could miss a table that was created just before this log position, and
	// the connector would never copy the rows that the table already has.
	n.tables, err = s.catalog.tables(ctx, s.copies)
	if err == nil && !isGlobal && !slices.Equal(n.tables, locked) {
		return &connect.RetryError{Err: errors.New("a table was created or dropped while the snapshot locked the others")}
	}
	return err
}

// copies reports whether the snapshot reads a table.
func (s *source) copies(database, table string) bool {
	return s.follows(database, table) && s.filter.Copies(database, table)
}

// lock blocks all writes until the caller calls unlock. If the user lacks the privilege for that, it only blocks writes
// to the given tables.
func (c *catalog) lock(ctx context.Context, tables []tableName) (unlock func(), isGlobal bool, err error) {
	conn, err := c.db.Conn(ctx)
	if err != nil {
		return nil, false, err
	}
	unlock = func() {
		_, _ = conn.ExecContext(ctx, "UNLOCK TABLES")
		discard(conn)
	}
	// New writes queue up behind the lock while it waits for running statements, so limit the wait.
	if _, err = conn.ExecContext(ctx, "SET SESSION lock_wait_timeout = 10"); err == nil {
		_, err = conn.ExecContext(ctx, "FLUSH TABLES WITH READ LOCK")
	}
	isGlobal = err == nil
	if hasNumber(err, accessDenied, missingPrivilege) { // managed databases do not allow a global lock
		err = lockTables(ctx, conn, tables)
	}
	if err != nil {
		unlock()
		return nil, false, err
	}
	return unlock, isGlobal, nil
}

func lockTables(ctx context.Context, conn *sql.Conn, tables []tableName) error {
	if len(tables) == 0 {
		return nil
	}
	names := make([]string, len(tables))
	for i, t := range tables {
		names[i] = t.quoted() + " READ"
	}
	_, err := conn.ExecContext(ctx, "LOCK TABLES "+strings.Join(names, ", "))
	if hasNumber(err, databaseDenied, tableDenied) {
		return fmt.Errorf("%w; grant the user LOCK TABLES and SELECT on the followed databases, or RELOAD", err)
	}
	return err
}

// discard closes a connection instead of returning it to the pool.
func discard(conn *sql.Conn) {
	_ = conn.Raw(func(any) error { return sqldriver.ErrBadConn })
}

// read returns the next rows, or no rows once all tables have been copied.
func (n *snapshot) read(ctx context.Context) ([]connect.SourceRecord, error) {
	s := n.source
	for !s.batch.Full() && len(n.tables) > 0 {
		if n.rows == nil {
			if err := n.open(ctx); err != nil {
				return nil, err
			}
		}
		if !n.rows.Next() {
			if err := n.end(ctx); err != nil {
				return nil, err
			}
			continue
		}
		if err := n.rows.Scan(n.into...); err != nil {
			return nil, err
		}
		size := sizeOf(n.values)
		origin := s.origin(n.table, moment{time: n.time, snapshot: n.copy.Mark(), file: n.place.file, event: n.place.begin})
		record := s.records(n.table, "r", nil, n.values, origin)[0]
		if s.isFirstSnapshot {
			record.Position = unfinished
		} else { // a restart begins at the earlier position again
			record.Source = nil
		}
		s.batch.Add(size, n.copy.Next(record)...)
	}
	if !s.batch.Full() {
		s.batch.Add(0, n.copy.End(s.changes.Source, n.place.position())...)
		s.batch.Add(0, s.history.take()...)
	}
	return s.batch.Take(), nil
}

// sizeOf returns the bytes in the strings of a row.
func sizeOf(values []any) (size int) {
	for _, v := range values {
		if b, ok := v.([]byte); ok {
			size += len(b)
		}
	}
	return size
}

// open starts reading the next table.
func (n *snapshot) open(ctx context.Context) error {
	name := n.tables[0]
	if err := n.source.checkSnapshotColumns(ctx, n.conn, name); err != nil {
		return err
	}
	definitions, key, err := n.source.catalog.columns(ctx, name)
	if err != nil {
		return err
	}
	if n.table, err = n.source.newTable(ctx, name, definitions, key); err != nil {
		return err
	}
	var estimate sql.NullInt64 // only for progress reports, so errors are ignored
	_ = n.conn.QueryRowContext(ctx, "SELECT table_rows FROM information_schema.tables WHERE table_schema = ? AND table_name = ?",
		name.database, name.name).Scan(&estimate)
	n.copy.StartTable(name.database+"."+name.name, estimate.Int64, len(n.tables)-1)
	columns := []string{"1"} // SELECT needs a column even if the filter excludes all of them
	for i := range n.table.columns {
		n.table.columns[i].index = i + 1
		columns = append(columns, identifier(n.table.columns[i].name))
	}
	n.values, n.into = make([]any, len(columns)), make([]any, len(columns))
	for i := range n.values {
		n.into[i] = &n.values[i]
	}
	// A prepared statement returns floating-point numbers in binary form. In text form, the server would round them.
	if n.statement, err = n.conn.PrepareContext(ctx, "SELECT "+strings.Join(columns, ", ")+" FROM "+name.quoted()); err != nil {
		return err
	}
	ctx, n.cancel = context.WithCancel(ctx)
	n.rows, err = n.statement.QueryContext(ctx)
	return err
}

// end finishes a table after its last row.
func (n *snapshot) end(ctx context.Context) error {
	if err := n.rows.Err(); err != nil {
		return err
	}
	if err := n.rows.Close(); err != nil {
		return err
	}
	if err := n.statement.Close(); err != nil {
		return err
	}
	n.cancel()
	n.rows, n.tables = nil, n.tables[1:]
	n.copy.EndTable()
	// This releases the lock that keeps clients from altering the table.
	_, err := n.conn.ExecContext(ctx, "ROLLBACK TO SAVEPOINT no_table")
	return err
}

// close ends the snapshot. It does not read the remaining rows.
func (n *snapshot) close() {
	n.cancel()
	if n.rows != nil {
		_ = n.rows.Close()
	}
	discard(n.conn)
}
