package postgres

// A DEFERRABLE key lets two rows share a key until the end of a statement or transaction. In UPDATE t SET id = id + 1, row 1
// takes the key 2 before row 2 gives it up. A consumer that keeps one row for each key would delete the wrong one. So the
// stream remembers the rows that a transaction has written, and after a row has left a key, writes the one that stays again.

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// maxSharedBytes limits the memory of sharedKeys. Beyond it, the stream asks the table for the rows that stay.
const maxSharedBytes = 32 << 20

// sharedKeys has the rows that the current transaction has written to tables with a deferrable key.
type sharedKeys struct {
	holders map[string]*holders
	bytes   int
}

// holders are the rows with one key.
type holders struct {
	written []*pglogrepl.TupleData
	isWhole bool // the transaction has changed the row that had the key before, so there are no others
}

// stayer is the row that has a key after another has left it.
type stayer struct {
	row     *pglogrepl.TupleData
	unknown bool // only the table can tell whether there is one
}

func (k *sharedKeys) of(t *table, row *pglogrepl.TupleData) *holders {
	key := fmt.Sprint(t.id)
	for _, c := range t.columns {
		if slices.Contains(t.key, c.name) {
			key += fmt.Sprintf(" %q", row.Columns[c.index].Data)
		}
	}
	if k.holders == nil {
		k.holders = map[string]*holders{}
	}
	if k.holders[key] == nil {
		k.holders[key] = &holders{}
		k.bytes += len(key) + 100
	}
	return k.holders[key]
}

// apply notes a change. old must be a whole row. Either row can be nil.
func (k *sharedKeys) apply(t *table, old, row *pglogrepl.TupleData) (s stayer) {
	row = completed(row, old)
	if k.bytes > maxSharedBytes {
		k.holders = nil
		keeps := old == nil || row != nil && k.of(t, old) == k.of(t, row)
		return stayer{unknown: !keeps}
	}
	if old != nil {
		h := k.of(t, old)
		if at := slices.IndexFunc(h.written, func(r *pglogrepl.TupleData) bool { return isSameRow(r, old) }); at >= 0 {
			h.written = slices.Delete(h.written, at, at+1)
		} else {
			h.isWhole = true
		}
		switch {
		case row != nil && k.of(t, row) == h:
		case len(h.written) > 0:
			s.row = h.written[len(h.written)-1]
		default:
			s.unknown = !h.isWhole
		}
	}
	if row != nil {
		h := k.of(t, row)
		h.written = append(h.written, row)
		for _, c := range row.Columns {
			k.bytes += len(c.Data) + 48
		}
	}
	return s
}

// completed returns a copy of a row, with the unchanged large values of the old one.
func completed(row, old *pglogrepl.TupleData) *pglogrepl.TupleData {
	if row == nil {
		return nil
	}
	whole := &pglogrepl.TupleData{ColumnNum: row.ColumnNum}
	for i, c := range row.Columns {
		if c.DataType == pglogrepl.TupleDataTypeToast && old != nil {
			c = old.Columns[i]
		}
		whole.Columns = append(whole.Columns, &pglogrepl.TupleDataColumn{DataType: c.DataType, Data: bytes.Clone(c.Data)})
	}
	return whole
}

func isSameRow(a, b *pglogrepl.TupleData) bool {
	return slices.EqualFunc(a.Columns, b.Columns, func(x, y *pglogrepl.TupleDataColumn) bool {
		return x.DataType == y.DataType && bytes.Equal(x.Data, y.Data)
	})
}

// restore returns the record for the row that still has the key of old, if there is one.
func (s *stream) restore(ctx context.Context, t *table, old *pglogrepl.TupleData, stays stayer, m moment) ([]connect.SourceRecord, error) {
	if stays.unknown {
		var err error
		if stays.row, err = s.fetchStayer(ctx, t, old); err != nil {
			return nil, err
		}
	}
	if stays.row == nil {
		return nil, nil
	}
	if len(stays.row.Columns) != len(t.definitions) {
		s.reportSharedKey(t)
		return nil, nil
	}
	t, err := s.allowNulls(ctx, t.id, []*pglogrepl.TupleData{stays.row})
	if err != nil {
		return nil, err
	}
	return s.records(t, "c", 0, nil, stays.row, s.source.origin(t, m)), nil
}

// fetchStayer reads the row with the key of old. It may be newer than the stream, but then the change that made it follows.
func (s *stream) fetchStayer(ctx context.Context, t *table, old *pglogrepl.TupleData) (*pglogrepl.TupleData, error) {
	names, conditions := slices.Repeat([]string{"NULL"}, len(t.definitions)), []string{}
	for _, c := range t.columns {
		names[c.index] = identifier(c.name)
		if slices.Contains(t.key, c.name) {
			conditions = append(conditions, identifier(c.name)+" = "+literal(string(old.Columns[c.index].Data)))
		}
	}
	visible, err := s.awaitVisible(ctx)
	if err != nil {
		return nil, err
	}
	from := listed{relation: t.relation}
	if d := s.source.watch.tables[t.String()]; d != nil {
		from.partitioned = d.partitioned
	}
	sql := fmt.Sprintf("SELECT %s FROM %s WHERE %s", strings.Join(names, ", "), from.rows(), strings.Join(conditions, " AND "))
	results, err := s.source.catalog.conn.Exec(ctx, sql).ReadAll()
	if _, isRefused := explain(err).(*pgconn.PgError); isRefused || !visible {
		s.reportSharedKey(t)
		return nil, nil
	}
	if err != nil || len(results[0].Rows) == 0 {
		return nil, err
	}
	row := &pglogrepl.TupleData{}
	for _, text := range results[0].Rows[0] {
		c := &pglogrepl.TupleDataColumn{DataType: pglogrepl.TupleDataTypeText, Data: text}
		if text == nil {
			c.DataType = pglogrepl.TupleDataTypeNull
		}
		row.Columns = append(row.Columns, c)
	}
	return row, nil
}

func (s *stream) reportSharedKey(t *table) {
	reason := "two rows may have shared a deferrable key, and the connector cannot read the one that has kept it"
	s.source.watch.report(host.Mismatch{Table: t.String(), Reason: reason, Event: s.transaction.FinalLSN.String()})
}
