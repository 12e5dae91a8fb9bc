package postgres

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// chunkReader implements debezium.ChunkReader. Its source shares no connection and no cache with that of the stream.
type chunkReader struct {
	source   *source
	streamed *streamed
}

// Horizon implements debezium.Database.
func (s *source) Horizon() *debezium.Horizon { return &s.batch.Horizon }

// OpenChunks implements debezium.Database.
func (s *source) OpenChunks(ctx context.Context) (debezium.ChunkReader, error) {
	conn, err := s.dial(ctx, map[string]string{"synchronous_commit": "local", "default_transaction_isolation": "read committed"})
	if err != nil {
		return nil, explain(err)
	}
	r := &chunkReader{streamed: &s.streamed, source: &source{
		config: s.config, database: s.database, filter: s.filter, changes: debezium.NewChanges(s.config, "postgresql", originFields...),
		catalog: &catalog{conn: conn, types: map[uint32]pgType{}, modes: s.catalog.modes},
	}}
	if err := r.source.pinSettings(ctx); err != nil {
		r.Close()
		return nil, explain(err)
	}
	return r, nil
}

func (r *chunkReader) Close() { _ = r.source.Close() }

func (r *chunkReader) Read(ctx context.Context, name string, after debezium.Cursor, limit int) (*debezium.Chunk, error) {
	if err := r.streamed.awaitVisible(ctx, r.source.catalog.conn); err != nil {
		return nil, explain(err)
	}
	chunk, err := r.read(ctx, name, after, limit)
	if err == nil {
		chunk.Mark, err = r.mark(ctx)
	}
	return chunk, explain(restart(err))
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
	all, err := r.source.tables(ctx)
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

func (r *chunkReader) read(ctx context.Context, name string, after debezium.Cursor, limit int) (*debezium.Chunk, error) {
	s := r.source
	l, err := r.lock(ctx, name)
	if err != nil {
		return nil, err
	}
	columns, primary, err := s.sentColumns(ctx, l)
	if err != nil {
		return nil, err
	}
	t, err := s.newTable(ctx, l.relation, columns, primary)
	if err != nil {
		return nil, err
	}
	if err := debezium.CheckChunkKey(name, t.key, primary); err != nil {
		return nil, err
	}
	chunk := &debezium.Chunk{Estimate: l.estimate, Next: debezium.Cursor{Key: fmt.Sprint(l.id)}}
	var key []int // indexes into t.columns
	for _, part := range primary {
		at := slices.IndexFunc(t.columns, func(c column) bool { return c.name == part })
		key = append(key, at)
		chunk.Next.Key += fmt.Sprintf(" %q %d", part, columns[t.columns[at].index].typeID)
	}
	if after.Key != chunk.Next.Key {
		after.Values = nil
	}
	for i := range t.columns { // the query selects only these columns
		t.columns[i].index = i
	}
	rows := s.catalog.conn.ExecParams(ctx, chunkQuery(t, l, primary, after.Values != nil, limit), after.Values, nil, nil, nil)
	m := moment{time: time.Now(), snapshot: "incremental"}
	chunk.Template = s.changes.Template(t.Table, s.origin(t, m).Set("txId", nil).Set("lsn", nil).Set("sequence", nil))
	for !chunk.Full() && rows.NextRow() {
		values, size := rows.Values(), 0
		for _, v := range values {
			size += len(v)
		}
		chunk.Next.Values = chunk.Next.Values[:0]
		for _, at := range key {
			chunk.Next.Values = append(chunk.Next.Values, bytes.Clone(values[at]))
		}
		// As in Debezium, such a row has no place in the log.
		chunk.Add(size, s.existingRow(t, values, s.origin(t, m).Set("txId", nil).Set("lsn", nil).Set("sequence", nil)))
	}
	if _, err := rows.Close(); err != nil {
		return nil, err
	}
	_, err = query(ctx, s.catalog.conn, "COMMIT")
	return chunk, err
}

// chunkQuery returns the query for a table's next rows. If it continues, its parameters are the values of the last key.
func chunkQuery(t *table, l listed, primary []string, continues bool, limit int) string {
	var names, key, parameters []string
	for _, c := range t.columns {
		names = append(names, identifier(c.name))
	}
	for i, name := range primary {
		key, parameters = append(key, identifier(name)), append(parameters, fmt.Sprint("$", i+1))
	}
	order, condition := strings.Join(key, ", "), cmp.Or(l.condition, "true")
	if continues {
		condition = fmt.Sprintf("(%s) AND (%s) > (%s)", condition, order, strings.Join(parameters, ", "))
	}
	return fmt.Sprintf("SELECT %s FROM %s WHERE %s ORDER BY %s LIMIT %d", strings.Join(names, ", "), l.rows(), condition, order, limit)
}

// mark returns the end of the log. The stream reads only what is on disk, so it forces out a part that is not, with a message
// that any user may log.
func (r *chunkReader) mark(ctx context.Context) (debezium.Mark, error) {
	rows, err := query(ctx, r.source.catalog.conn, `SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
		WHEN inserted <= pg_current_wal_flush_lsn() THEN inserted ELSE pg_logical_emit_message(true, 'gregor', '') END
		FROM (SELECT CASE WHEN NOT pg_is_in_recovery() THEN pg_current_wal_insert_lsn() END) AS log (inserted)`)
	if err != nil {
		return debezium.Mark{}, err
	}
	lsn, err := pglogrepl.ParseLSN(rows[0][0])
	return debezium.Mark{Offset: uint64(lsn)}, err
}
