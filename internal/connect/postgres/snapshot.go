package postgres

import (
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
	tables []*table

	current int                       // the table that is being read
	rows    *pgconn.MultiResultReader // nil between two tables
	copy    debezium.Copy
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
	all, err := s.tables(ctx)
	if err != nil {
		return nil, err
	}
	n := &snapshot{source: s, moment: moment{time: time.Now(), lsn: s.slotPosition, xid: uint32(number(xid[0][0]))}}
	for _, l := range all {
		columns, key, err := s.catalog.columns(ctx, l.id)
		if err != nil {
			return nil, err
		}
		t, err := s.newTable(ctx, l.schema, l.name, columns, key)
		if err != nil {
			return nil, err
		}
		for i := range t.columns { // the query selects only these columns
			t.columns[i].index = i
		}
		if len(t.columns) > 0 {
			n.tables = append(n.tables, t)
		}
	}
	return n, nil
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
			n.rows = nil
			n.current++
			n.copy.EndTable()
			continue
		}
		values, size := reader.Values(), 0
		for _, v := range values {
			size += len(v)
		}
		row, err := t.row(func(i int) ([]byte, bool) { return values[i], true }, nil)
		if err != nil {
			return nil, err
		}
		m := n.moment
		m.snapshot = n.copy.Mark()
		record := s.changes.Records(t.Table, "r", nil, row, nil, s.origin(t, m))[0]
		record.Position = position
		s.batch.Add(size, n.copy.Next(record)...)
	}
	if !s.batch.Full() {
		s.batch.Add(0, n.copy.End(s.changes.Source, n.position(true))...)
	}
	return s.batch.Take(), nil
}

// open starts reading a table.
func (n *snapshot) open(ctx context.Context, t *table) error {
	conn, from := n.source.catalog.conn, identifier(t.schema)+"."+identifier(t.name)
	estimate, err := query(ctx, conn, "SELECT greatest(reltuples, 0)::bigint FROM pg_class WHERE oid = "+literal(from)+"::regclass")
	if err != nil {
		return err
	}
	rows := int64(0)
	if len(estimate) > 0 { // the name may belong to a table that is newer than the snapshot
		rows = int64(number(estimate[0][0]))
	}
	n.copy.StartTable(t.schema+"."+t.name, rows, len(n.tables)-n.current-1)
	names := make([]string, len(t.columns))
	for i, c := range t.columns {
		names[i] = identifier(c.name)
	}
	n.rows = conn.Exec(ctx, fmt.Sprintf("SELECT %s FROM %s", strings.Join(names, ", "), from))
	n.rows.NextResult()
	return nil
}

// restart returns a *connect.RetryError if err says that a table or column no longer exists. That table or column was
// dropped or renamed after the snapshot began, so a new snapshot will not have this problem.
func restart(err error) error {
	var refused *pgconn.PgError
	if errors.As(err, &refused) && (refused.Code == "42P01" || refused.Code == "42703") {
		return &connect.RetryError{Err: err}
	}
	return err
}

// position returns the position for a record of the snapshot. last is true for the final record. Until that record is
// written, a restart makes the snapshot start over.
func (n *snapshot) position(last bool) map[string]any {
	return map[string]any{
		"snapshot": "INITIAL", "snapshot_completed": last, "last_snapshot_record": last, "lsn": int64(n.moment.lsn), "txId": int64(n.moment.xid), "ts_usec": n.moment.time.UnixMicro(),
	}
}

func (n *snapshot) close(ctx context.Context) error {
	_, err := query(ctx, n.source.catalog.conn, "COMMIT")
	return err
}
