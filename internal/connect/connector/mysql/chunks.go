package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// markAt returns the mark for a position in a file such as binlog.000012.
func markAt(file string, position uint64) debezium.Mark {
	sequence, _ := strconv.ParseUint(file[strings.LastIndexByte(file, '.')+1:], 10, 64)
	return debezium.Mark{File: sequence, Offset: position}
}

// reach moves the horizon past an event that the stream has handled, unless its changes can still be rolled back.
func (s *stream) reach(event *replication.BinlogEvent) {
	end := uint64(event.Header.LogPos)
	if rotation, ok := event.Event.(*replication.RotateEvent); ok {
		end = rotation.Position // in the new file
	}
	if s.changed == nil {
		s.source.batch.Reach(markAt(s.now.file, end))
	}
}

// transaction identifies a transaction in the log.
type transaction struct {
	begin debezium.Mark
	gtid  fmt.Stringer // may be nil
}

// chunkReader implements debezium.ChunkReader. Its source shares no connection and no cache with that of the stream.
type chunkReader struct {
	source   *source
	pacer    debezium.Pacer
	conn     *sql.Conn
	streamed *atomic.Pointer[transaction]
	stored   *debezium.Ledger[knownTable] // see storedTables

	lacksGTIDs bool
}

// Horizon implements debezium.Database.
func (s *source) Horizon() *debezium.Horizon { return &s.batch.Horizon }

// OpenChunks implements debezium.Database.
func (s *source) OpenChunks(ctx context.Context) (debezium.ChunkReader, error) {
	own := &source{config: s.config, filter: s.filter, changes: debezium.NewChanges(s.config, s.connector, originFields...)}
	own.changes.Placeholder, own.positions, own.sessions = "", s.positions, s.sessions
	r := &chunkReader{source: own, streamed: &s.streamed, pacer: debezium.Pacer{Horizon: s.Horizon()}}
	if err := r.open(ctx); err != nil {
		r.Close()
		return nil, explain(err)
	}
	return r, nil
}

func (r *chunkReader) open(ctx context.Context) (err error) {
	if r.source.catalog, err = r.source.openCatalog(ctx); err != nil {
		return err
	}
	if r.conn, err = r.source.catalog.db.Conn(ctx); err != nil {
		return err
	}
	limit := "max_execution_time" // counting a large table takes long
	if r.source.catalog.mariadb {
		limit = "max_statement_time"
	}
	if _, err = r.conn.ExecContext(ctx, "SET SESSION "+limit+" = 0"); err != nil {
		return err
	}
	_, err = r.conn.ExecContext(ctx, "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")
	if err != nil || r.source.catalog.mariadb {
		return err
	}
	mode, err := query(ctx, r.conn, "SELECT @@GLOBAL.gtid_mode")
	r.lacksGTIDs = err == nil && mode[0][0] != "ON"
	return err
}

func (r *chunkReader) Close() {
	if r.conn != nil {
		discard(r.conn)
	}
	_ = r.source.Close()
}

func (r *chunkReader) Read(ctx context.Context, name string, after debezium.Cursor, limit int) (*debezium.Chunk, error) {
	if r.lacksGTIDs {
		return nil, errors.New("without GTIDs, MySQL does not tell which changes a query sees; set gtid_mode=ON")
	}
	return r.pacer.Read(ctx, func() (*debezium.Chunk, error) { return r.readAndMark(ctx, name, after, limit) })
}

func (r *chunkReader) readAndMark(ctx context.Context, name string, after debezium.Cursor, limit int) (*debezium.Chunk, error) {
	if err := r.awaitVisible(ctx); err != nil {
		return nil, explain(err)
	}
	chunk, err := r.read(ctx, name, after, limit)
	if err == nil {
		chunk.Mark, err = r.Mark(ctx)
	}
	return chunk, explain(err)
}

func (r *chunkReader) Tables(ctx context.Context) (names []string, _ error) {
	all, err := r.source.catalog.tables(ctx, r.source.follows)
	if err != nil {
		return nil, explain(err)
	}
	for _, t := range all {
		names = append(names, t.String())
	}
	denied, err := r.deniedTables(ctx, slices.Sorted(slices.Values(names)))
	for _, t := range denied {
		names = append(names, t.String())
	}
	return names, explain(err)
}

// Identify implements debezium.Identifier. The catalog has no IDs.
func (r *chunkReader) Identify(
	ctx context.Context, _ []string, _ func(map[string]any) map[string]any,
) (map[string]debezium.Identity, error) {
	visible, err := r.source.catalog.tables(ctx, func(_, _ string) bool { return true })
	if err != nil {
		return nil, explain(err)
	}
	names, err := r.Tables(ctx) // also those that the user may not see
	for _, t := range visible {
		names = append(names, t.String())
	}
	identities := map[string]debezium.Identity{}
	for _, name := range names {
		identities[name] = debezium.Identity{Exists: true}
	}
	return identities, err
}

func (*chunkReader) Omission(context.Context) (string, error) { return "", nil }

// awaitVisible waits until queries see the last transaction that the stream has begun. A commit is in the log first, and with
// semisynchronous replication, it can stay invisible for long. Commits become visible in the order of the log.
func (r *chunkReader) awaitVisible(ctx context.Context) error {
	last := r.streamed.Load()
	pauses := backoff.New(time.Millisecond, 200*time.Millisecond)
	for last != nil {
		if visible, err := r.isVisible(ctx, last); visible || err != nil {
			return err
		}
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *chunkReader) isVisible(ctx context.Context, t *transaction) (visible bool, err error) {
	if r.source.catalog.mariadb {
		committed, err := r.Mark(ctx)
		return t.begin.Before(committed), err
	}
	if t.gtid == nil { // it was committed before GTIDs were turned on, or its GTID has a tag
		return true, nil
	}
	err = r.conn.QueryRowContext(ctx, "SELECT GTID_SUBSET(?, @@GLOBAL.gtid_executed)", t.gtid.String()).Scan(&visible)
	return visible, err
}

// Mark returns a place after all transactions that queries see. For MariaDB, it is also before all others.
func (r *chunkReader) Mark(ctx context.Context) (debezium.Mark, error) {
	if !r.source.catalog.mariadb {
		end, err := r.source.catalog.place(ctx, r.conn)
		return markAt(end.file, uint64(end.begin)), err
	}
	if _, err := r.conn.ExecContext(ctx, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY"); err != nil {
		return debezium.Mark{}, err
	}
	file, fileErr := status(ctx, r.conn, "binlog_snapshot_file")
	text, positionErr := status(ctx, r.conn, "binlog_snapshot_position")
	position, parseErr := strconv.ParseUint(text, 10, 64)
	_, commitErr := r.conn.ExecContext(ctx, "COMMIT")
	return markAt(file, position), errors.Join(fileErr, positionErr, parseErr, commitErr)
}

// lock begins a transaction in which a table's definition cannot change.
func (r *chunkReader) lock(ctx context.Context, name string) (tableName, error) {
	all, err := r.source.catalog.tables(ctx, r.source.follows)
	if err != nil {
		return tableName{}, err
	}
	var followed []string
	for _, t := range all {
		followed = append(followed, t.String())
	}
	at := slices.Index(followed, name)
	if at < 0 {
		return tableName{}, r.unlistedError(ctx, name, followed)
	}
	if _, err = r.conn.ExecContext(ctx, "START TRANSACTION READ ONLY"); err == nil {
		_, err = query(ctx, r.conn, "SELECT 1 FROM "+all[at].quoted()+" LIMIT 0")
	}
	if hasNumber(err, tableDenied, columnDenied) {
		err = deniedTable(all[at])
	}
	return all[at], err
}

// openTable locks a table, and describes it.
func (r *chunkReader) openTable(ctx context.Context, qualified string) (*table, keyOrder, error) {
	s := r.source
	name, err := r.lock(ctx, qualified)
	if err != nil {
		return nil, nil, err
	}
	definitions, primary, err := s.catalog.columns(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	if err := r.checkAccess(ctx, name, definitions); err != nil {
		return nil, nil, err
	}
	t, err := s.newTable(ctx, name, definitions, primary)
	if err != nil {
		return nil, nil, err
	}
	key, err := s.orderOf(ctx, name, definitions, primary)
	return t, key, err
}

func (r *chunkReader) read(ctx context.Context, qualified string, after debezium.Cursor, limit int) (*debezium.Chunk, error) {
	t, key, err := r.openTable(ctx, qualified)
	if err != nil {
		return nil, err
	}
	name := t.tableName
	chunk := &debezium.Chunk{Next: debezium.Cursor{Key: key.String()}}
	chunk.IsAhead = t.isAhead && limit > 0
	if after.Key != chunk.Next.Key {
		after.Values = nil
	}
	// The estimate is only for progress reports, so errors are ignored.
	_ = r.conn.QueryRowContext(ctx, "SELECT table_rows FROM information_schema.tables WHERE table_schema = ? AND table_name = ?",
		name.database, name.name).Scan(&chunk.Estimate)
	if limit == 0 {
		if err := r.conn.QueryRowContext(ctx, "SELECT COUNT(*) FROM "+name.quoted()).Scan(&chunk.Count); err != nil {
			return nil, err
		}
	}
	columns := key.cursorColumns()
	for i := range t.columns {
		t.columns[i].index = len(columns)
		columns = append(columns, identifier(t.columns[i].name))
	}
	// The parameter makes it a prepared statement, which does not round floating-point numbers.
	rows, err := r.conn.QueryContext(ctx, "SELECT "+strings.Join(columns, ", ")+" FROM "+name.quoted()+key.after(after.Values)+" LIMIT ?", limit)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(r.scan(rows, t, len(key), chunk), rows.Close()); err != nil {
		return nil, err
	}
	_, err = r.conn.ExecContext(ctx, "COMMIT")
	return chunk, err
}

func (r *chunkReader) Keys(ctx context.Context, name string, visit func(key *connect.Struct) error) error {
	return explain(r.keys(ctx, name, visit))
}

func (r *chunkReader) keys(ctx context.Context, name string, visit func(key *connect.Struct) error) error {
	t, key, err := r.openTable(ctx, name)
	if err != nil {
		return err
	}
	columns := slices.Repeat([]string{"NULL"}, len(t.columns))
	values, into := make([]any, len(columns)), make([]any, len(columns))
	for i, c := range t.columns {
		t.columns[i].index, into[i] = i, &values[i]
		if slices.Contains(namesOf(key), c.name) {
			columns[i] = identifier(c.name)
		}
	}
	// As for a chunk, the parameter makes it a prepared statement, so the values have the same types.
	rows, err := r.conn.QueryContext(ctx, "SELECT "+strings.Join(columns, ", ")+" FROM "+t.quoted()+" WHERE ?", 1)
	if err != nil {
		return err
	}
	defer rows.Close()
	origin := r.source.origin(t, moment{time: time.Now(), snapshot: "incremental"})
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		record := r.source.records(t, "r", nil, values, origin)[0]
		if record.Err != nil {
			return record.Err
		}
		if err := visit(record.Key.(*connect.Struct)); err != nil {
			return err
		}
	}
	if err := rows.Err(); err != nil {
		return err
	}
	_, err = r.conn.ExecContext(ctx, "COMMIT")
	return err
}

// scan adds rows to a chunk. Each begins with the values of its cursor.
func (r *chunkReader) scan(rows *sql.Rows, t *table, keys int, chunk *debezium.Chunk) error {
	values, into := make([]any, keys+len(t.columns)), make([]any, keys+len(t.columns))
	chunk.Next.Values = make([][]byte, keys)
	for i := range into {
		into[i] = &values[i]
		if i < keys {
			into[i] = &chunk.Next.Values[i]
		}
	}
	m := moment{time: time.Now(), snapshot: "incremental"}
	chunk.Template = r.source.changes.Template(t.Table, r.source.origin(t, m))
	for !chunk.Full() && rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		chunk.Add(sizeOf(values), r.source.records(t, "r", nil, values, r.source.origin(t, m))[0])
	}
	return rows.Err()
}
