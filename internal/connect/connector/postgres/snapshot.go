package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// snapshot reads all rows as of a single point in time.
type snapshot struct {
	source *source
	moment moment
	tables []copied

	current int                       // the table that is being read
	rows    *pgconn.MultiResultReader // nil between two tables
	hasRows bool                      // in the current table
	copy    debezium.Copy
}

// copied is a table in a snapshot.
type copied struct {
	*table
	from listed
}

func (s *source) newCopied(ctx context.Context, l listed) (copied, error) {
	columns, key, err := s.sentColumns(ctx, l)
	if err != nil {
		return copied{}, err
	}
	if l.ancestors, err = s.catalog.ancestors(ctx, l.id); err != nil {
		return copied{}, err
	}
	t, err := s.newTable(ctx, l.relation, columns, key)
	if err != nil {
		return copied{}, err
	}
	for i := range t.columns { // the query selects only these columns
		t.columns[i].index = i
	}
	return copied{t, l}, nil
}

// selection returns the query for the table's rows.
func (t copied) selection() string {
	names := make([]string, len(t.columns))
	for i, c := range t.columns {
		names[i] = identifier(c.name)
	}
	return fmt.Sprintf("SELECT %s FROM %s WHERE %s", strings.Join(names, ", "), t.from.rows(), cmp.Or(t.from.condition, "true"))
}

func (s *source) newSnapshot(ctx context.Context, name string) (*snapshot, error) {
	conn := s.catalog.conn
	if _, err := query(ctx, conn, "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; SET TRANSACTION SNAPSHOT "+literal(name)); err != nil {
		return nil, err
	}
	xid, err := query(ctx, conn, "SELECT txid_snapshot_xmax(txid_current_snapshot())")
	if err != nil {
		return nil, err
	}
	if !s.snapshotOnly { // the ledger gets the tables as the snapshot sees them
		c, err := s.describe(ctx)
		if err != nil {
			return nil, err
		}
		s.watch.adopt(c)
	}
	all, err := s.tables(ctx)
	if err != nil {
		return nil, err
	}
	n := &snapshot{source: s, moment: moment{time: time.Now(), lsn: s.slotPosition, xid: uint32(number(xid[0][0]))}}
	for _, l := range all {
		if !s.copies(l, s.snapshotOnly) {
			continue
		}
		t, err := s.newCopied(ctx, l)
		if err != nil {
			return nil, err
		}
		n.tables = append(n.tables, t)
		if debezium.Mode(s.config, "snapshot.locking.mode") == "shared" {
			if err := n.lock(ctx, l); err != nil {
				return nil, restart(err)
			}
		}
	}
	return n, n.reportOldTopics(ctx)
}

func (n *snapshot) reportOldTopics(ctx context.Context) error {
	var tables []*debezium.Table
	for _, t := range n.tables {
		tables = append(tables, t.Table)
	}
	return debezium.ReportOldTopics(ctx, tables, "snapshot at "+n.moment.lsn.String(), n.source.repeatsSnapshot)
}

// copies reports whether the snapshot reads a table. It reads the tables under whose names the database reports changes.
// takesUnpublished adds the tables outside the publication, as when no changes follow.
func (s *source) copies(l listed, takesUnpublished bool) bool {
	return s.filter.Copies(l.schema, l.name) && (l.published || takesUnpublished && !l.partitioned && !l.covered && !l.unlogged)
}

// lock keeps other sessions from replacing a table's files, and checks that none has done so since the snapshot began.
// TRUNCATE, ALTER TABLE and VACUUM FULL write new files, which can look empty to an older snapshot. Queries of pg_class
// see the catalog as of the snapshot, whereas functions and casts see the current one.
func (n *snapshot) lock(ctx context.Context, l listed) error {
	then, now := fmt.Sprintf("SELECT %d::oid", l.id), fmt.Sprintf("SELECT %s::regclass::oid", literal(l.quoted()))
	if l.partitioned {
		then += " UNION SELECT inhrelid FROM pg_inherits JOIN earlier ON inhparent = id"
		now = fmt.Sprintf("SELECT relid::oid FROM pg_partition_tree(%s)", literal(l.quoted()))
	}
	// Unlike LOCK TABLE, SELECT needs no privilege on the whole table.
	same, err := query(ctx, n.source.catalog.conn, fmt.Sprintf(`SELECT FROM %s LIMIT 0; WITH RECURSIVE earlier(id) AS (%s), later(id) AS (%s)
		SELECT ARRAY(SELECT (id, relfilenode)::text FROM earlier JOIN pg_class c ON c.oid = id ORDER BY id)
		= ARRAY(SELECT (id, COALESCE(pg_relation_filenode(id), 0))::text FROM later ORDER BY id)`, l.rows(), then, now))
	if err == nil && same[0][0] != "t" {
		err = &connect.RetryError{Err: fmt.Errorf("the table %s was rewritten or replaced during the snapshot, which therefore starts over; "+
			"if this keeps happening, set snapshot.locking.mode=shared", l.relation)}
	}
	return err
}

// read returns the records for the next rows. It returns no records once all rows have been read.
func (n *snapshot) read(ctx context.Context) ([]connect.SourceRecord, error) {
	s, position := n.source, n.position(false)
	for !s.batch.Full() && n.current < len(n.tables) {
		t := n.tables[n.current]
		if n.rows == nil {
			if err := n.open(ctx, t); err != nil {
				return nil, restart(err)
			}
		}
		reader := n.rows.ResultReader()
		if reader == nil || !reader.NextRow() {
			if err := n.rows.Close(); err != nil {
				return nil, restart(err)
			}
			if !n.hasRows {
				s.watch.noteEmpty(t.String())
			}
			n.rows, n.hasRows = nil, false
			n.current++
			n.copy.EndTable()
			continue
		}
		values, size := reader.Values(), 0
		for _, v := range values {
			size += len(v)
		}
		n.hasRows = true
		m := n.moment
		m.snapshot = n.copy.Mark()
		record := s.existingRow(t.table, values, s.origin(t.table, m))
		record.Position = position
		s.batch.Add(size, n.copy.Next(record)...)
	}
	if !s.batch.Full() {
		if last := n.copy.End(s.changes.Source, n.position(true)); last != nil {
			s.batch.Add(0, s.watch.appendNews(last)...)
		}
	}
	return s.batch.Take(), nil
}

// existingRow returns the record for a row that a query has returned.
func (s *source) existingRow(t *table, values [][]byte, origin *connect.Struct) connect.SourceRecord {
	row, fault := t.row(func(i int) ([]byte, bool) { return values[i], true }, nil)
	if fault != nil {
		return s.changes.Refuse(t.Table, "r", row, origin, fault)
	}
	return s.changes.Records(t.Table, "r", nil, row, nil, origin)[0]
}

// open starts reading a table.
func (n *snapshot) open(ctx context.Context, t copied) error {
	if err := n.lock(ctx, t.from); err != nil {
		return err
	}
	n.copy.StartTable(t.String(), t.from.estimate, len(n.tables)-n.current-1)
	n.rows = n.source.catalog.conn.Exec(ctx, t.selection())
	n.rows.NextResult()
	return nil
}

// restart returns a *connect.RetryError if err says that a table or column no longer exists. That table or column was
// dropped or renamed after the snapshot began, so a new snapshot will not have this problem. It adds the
// remedy to an error about privileges or row-level security.
func restart(err error) error {
	var refused *pgconn.PgError
	if errors.As(err, &refused) && (refused.Code == "42P01" || refused.Code == "42703") {
		return &connect.RetryError{Err: err}
	}
	if refused != nil && refused.Routine == "check_enable_rls" {
		return fmt.Errorf("%w; the snapshot would lack rows whose changes the database sends; give the connector's user the attribute BYPASSRLS, or exclude the table", err)
	}
	if refused != nil && refused.Code == "42501" {
		return fmt.Errorf("%w; grant the connector's user SELECT on the table and USAGE on its schema, or exclude the table", err)
	}
	return err
}

// position returns the position for a record of the snapshot. last is true for the final record. Until that record is
// written, a restart makes the snapshot start over.
func (n *snapshot) position(last bool) map[string]any {
	return map[string]any{
		"snapshot": "INITIAL", "snapshot_completed": last, "last_snapshot_record": last, "lsn": int64(n.moment.lsn), "txId": int64(n.moment.xid), "ts_usec": n.moment.time.UnixMicro(),
		confirmableField: int64(n.moment.lsn), timelineField: n.source.timeline, slotField: slotOf(n.source.config).Name,
	}
}

func (n *snapshot) close(ctx context.Context) error {
	_, err := query(ctx, n.source.catalog.conn, "COMMIT")
	return err
}
