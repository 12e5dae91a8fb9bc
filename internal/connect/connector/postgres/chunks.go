package postgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// chunkReader implements debezium.ChunkReader. Its source shares no connection and no cache with that of the stream.
type chunkReader struct {
	source   *source
	pacer    debezium.Pacer
	streamed *streamed
	order    keyOrder // of the last table
	orderKey string   // for which order was read
}

// Horizon implements debezium.Database.
func (s *source) Horizon() *debezium.Horizon { return &s.batch.Horizon }

// OpenChunks implements debezium.Database.
func (s *source) OpenChunks(ctx context.Context) (debezium.ChunkReader, error) {
	conn, err := s.dial(ctx, map[string]string{"synchronous_commit": "local", "default_transaction_isolation": "read committed"})
	if err != nil {
		return nil, explain(err)
	}
	r := &chunkReader{streamed: &s.streamed, pacer: debezium.Pacer{Horizon: s.Horizon()}, source: &source{
		config: s.config, database: s.database, filter: s.filter, changes: debezium.NewChanges(s.config, "postgresql", originFields...),
		catalog:   &catalog{conn: conn, types: map[uint32]pgType{}, modes: s.catalog.modes, identityKeys: s.catalog.identityKeys},
		positions: s.positions,
	}}
	if err := r.source.pinSettings(ctx); err != nil {
		r.Close()
		return nil, explain(err)
	}
	return r, nil
}

func (r *chunkReader) Close() { _ = r.source.Close() }

func (r *chunkReader) Read(ctx context.Context, name string, after debezium.Cursor, limit int) (*debezium.Chunk, error) {
	return r.pacer.Read(ctx, func() (*debezium.Chunk, error) { return r.readAndMark(ctx, name, after, limit) })
}

func (r *chunkReader) readAndMark(ctx context.Context, name string, after debezium.Cursor, limit int) (*debezium.Chunk, error) {
	if err := r.streamed.awaitVisible(ctx, r.source.catalog.conn); err != nil {
		return nil, explain(err)
	}
	chunk, err := r.read(ctx, name, after, limit)
	if err == nil {
		chunk.Mark, err = r.Mark(ctx)
	}
	return chunk, explain(restart(explainDenial(name, err)))
}

func (r *chunkReader) Tables(ctx context.Context) (names []string, _ error) {
	all, err := r.source.tables(ctx)
	for _, l := range all {
		if l.published || !l.covered {
			names = append(names, l.String())
		}
	}
	return names, explain(err)
}

func (r *chunkReader) Omission(ctx context.Context) (string, error) {
	var c catalogState
	if _, err := r.source.readOperations(ctx, &c); err != nil || c.leftOut == "" {
		return "", explain(err)
	}
	return r.source.leavesOut(c.leftOut), nil
}

// lock begins a transaction in which a table's definition cannot change.
func (r *chunkReader) lock(ctx context.Context, name string) (listed, error) {
	all, err := r.source.tablesAround(ctx, name)
	if err == nil && !slices.ContainsFunc(all, func(l listed) bool { return l.String() == name }) {
		all, err = r.source.tables(ctx) // for the error
	}
	if err != nil {
		return listed{}, err
	}
	var followed []string
	for _, l := range all {
		if l.String() != name {
			followed = append(followed, l.String())
			continue
		}
		if !l.published {
			return l, fmt.Errorf("the publication %s sends no changes under the name %s; add the table to it, or name its partitions or its root",
				r.source.config["publication.name"], name)
		}
		id, err := query(ctx, r.source.catalog.conn,
			fmt.Sprintf("BEGIN READ ONLY; SELECT FROM %s LIMIT 0; SELECT %s::regclass::oid", l.rows(), literal(l.quoted())))
		if err != nil {
			return l, err
		}
		l.id = uint32(number(id[0][0])) // another table may have taken the name meanwhile
		l.ancestors, err = r.source.catalog.ancestors(ctx, l.id)
		return l, err
	}
	return listed{}, debezium.UnknownTable(name, followed)
}

// publishedRows returns the FROM and WHERE clauses for the rows whose changes the database sends, without the word FROM.
func (l listed) publishedRows() string {
	return fmt.Sprintf("%s WHERE (%s)", l.rows(), cmp.Or(l.condition, "true"))
}

// lockedTable is a table whose definition cannot change until the reader commits.
type lockedTable struct {
	*table  // its rows have only the columns of the records
	from    listed
	keyText string // see debezium.Cursor.Key
}

func (r *chunkReader) open(ctx context.Context, name string) (*lockedTable, error) {
	s := r.source
	l, err := r.lock(ctx, name)
	if err != nil {
		return nil, err
	}
	columns, primary, err := s.sentColumns(ctx, l)
	if err != nil {
		return nil, err
	}
	t := &lockedTable{from: l, keyText: fmt.Sprint(l.id)}
	if t.table, err = s.newTable(ctx, l.relation, columns, primary); err != nil {
		return nil, err
	}
	index, err := debezium.ChunkIndex(name, t.key, primary, func() ([][]string, error) { return s.catalog.uniqueIndexes(ctx, l.id) })
	if err != nil {
		return nil, err
	}
	for _, part := range index.Columns {
		at := slices.IndexFunc(columns, func(d definition) bool { return d.name == part })
		t.keyText += fmt.Sprintf(" %q %d", part, columns[at].typeID)
	}
	if t.keyText != r.orderKey {
		if r.order, err = s.catalog.orderOf(ctx, l.relation, index); err != nil {
			return nil, err
		}
		r.orderKey = t.keyText
	}
	for _, part := range r.order {
		t.keyText += part.encoding
	}
	for i := range t.columns {
		t.columns[i].index = i
	}
	return t, nil
}

// origin returns the "source" field for a row. As in Debezium, such a row has no place in the log.
func (r *chunkReader) origin(t *table, at time.Time) *connect.Struct {
	return r.source.origin(t, moment{time: at, snapshot: "incremental"}).Set("txId", nil).Set("lsn", nil).Set("sequence", nil)
}

// withoutIndexes makes the queries of a transaction read the table itself, so that they do not repeat the errors of a damaged index.
const withoutIndexes = `SET LOCAL enable_seqscan = on; SET LOCAL enable_indexscan = off; SET LOCAL enable_indexonlyscan = off;
	SET LOCAL enable_bitmapscan = off`

func (r *chunkReader) read(ctx context.Context, name string, after debezium.Cursor, limit int) (*debezium.Chunk, error) {
	s, now := r.source, time.Now()
	t, err := r.open(ctx, name)
	if err != nil {
		return nil, err
	}
	chunk := &debezium.Chunk{Estimate: t.from.estimate, Next: debezium.Cursor{Key: t.keyText}}
	chunk.IsAhead = t.isAhead && limit > 0
	chunk.Template = s.changes.Template(t.Table, r.origin(t.table, now))
	if limit == 0 {
		count, err := query(ctx, s.catalog.conn, withoutIndexes+"; SELECT count(*) FROM "+t.from.publishedRows()+"; COMMIT")
		if err != nil {
			return nil, err
		}
		chunk.Count = number(count[0][0])
		return chunk, nil
	}
	if after.Key != chunk.Next.Key {
		after.Values = nil
	}
	var names []string
	for _, c := range t.columns {
		names = append(names, identifier(c.name))
	}
	rows := s.catalog.conn.ExecParams(ctx, r.order.query(t.from, names, after.Values != nil, limit), after.Values, nil, nil, nil)
	for !chunk.Full() && rows.NextRow() {
		values, size := rows.Values(), 0
		for _, v := range values[:len(names)] {
			size += len(v)
		}
		chunk.Next.Values = chunk.Next.Values[:0]
		for _, v := range values[len(names):] {
			chunk.Next.Values = append(chunk.Next.Values, bytes.Clone(v))
		}
		chunk.Add(size, s.existingRow(t.table, values, r.origin(t.table, now)))
	}
	if _, err := rows.Close(); err != nil {
		return nil, err
	}
	_, err = query(ctx, s.catalog.conn, "COMMIT")
	return chunk, err
}

func (r *chunkReader) Keys(ctx context.Context, name string, visit func(key *connect.Struct) error) error {
	return explain(restart(explainDenial(name, r.keys(ctx, name, visit))))
}

func (r *chunkReader) keys(ctx context.Context, name string, visit func(key *connect.Struct) error) error {
	s := r.source
	t, err := r.open(ctx, name)
	if err != nil {
		return err
	}
	names := slices.Repeat([]string{"NULL"}, len(t.columns))
	for i, c := range t.columns {
		if slices.Contains(t.key, c.name) {
			names[i] = identifier(c.name)
		}
	}
	if _, err := query(ctx, s.catalog.conn, withoutIndexes); err != nil {
		return err
	}
	origin := r.origin(t.table, time.Now())
	rows := s.catalog.conn.ExecParams(ctx, "SELECT "+strings.Join(names, ", ")+" FROM "+t.from.publishedRows(), nil, nil, nil, nil)
	for rows.NextRow() {
		record := s.existingRow(t.table, rows.Values(), origin)
		if record.Err != nil {
			return record.Err
		}
		if err := visit(record.Key.(*connect.Struct)); err != nil {
			return err
		}
	}
	if _, err := rows.Close(); err != nil {
		return err
	}
	_, err = query(ctx, s.catalog.conn, "COMMIT")
	return err
}

// explainDenial adds the remedy to an error about a missing privilege.
func explainDenial(table string, err error) error {
	refused, fromServer := errors.AsType[*pgconn.PgError](err)
	if fromServer && refused.Code == "42501" && refused.Routine == "aclcheck_error" {
		return fmt.Errorf("%w; grant the connector's user USAGE on the schema of %s, and SELECT on each column that it publishes", err, table)
	}
	return err
}

// Mark returns the end of the log. The stream reads only what is on disk, so it forces out a part that is not, with a message
// that any user may log.
func (r *chunkReader) Mark(ctx context.Context) (debezium.Mark, error) {
	rows, err := query(ctx, r.source.catalog.conn, `SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
		WHEN inserted <= pg_current_wal_flush_lsn() THEN inserted ELSE pg_logical_emit_message(true, 'gregor', '') END
		FROM (SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_insert_lsn() END) AS log (inserted)`)
	if err != nil {
		return debezium.Mark{}, err
	}
	lsn, err := pglogrepl.ParseLSN(rows[0][0])
	return debezium.Mark{Offset: uint64(lsn)}, err
}
