package postgres

// The log leaves out a large value that an update has not changed, unless the table has REPLICA IDENTITY FULL. A consumer that starts
// later, or after compaction, would never get that value. So the stream reads such values from the table, with one query for each
// table in a batch.
//
// The table may have a newer value by then. That does no harm, because the change that has set it follows. An older value would stay,
// so the query waits until it sees the stream's transactions. If the row is gone, its record keeps the placeholder, and its deletion
// follows. If the table cannot be read, a repair completes the rows later.

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

const (
	// A batch has up to maxIncomplete such rows, and about unchangedBytes of their values. The size is known only afterwards, so the
	// limit begins at minIncomplete.
	minIncomplete, maxIncomplete, unchangedBytes = 8, 1024, 8 << 20
	// unchangedWait limits how long the stream waits for a commit or a lock. The commit may be waiting for the stream itself, if
	// that counts as a synchronous standby.
	unchangedWait = 5 * time.Second
)

// incomplete has the rows of a batch that lack values.
type incomplete struct {
	rows  []incompleteRow
	limit int // 0 before the first ones
}

type incompleteRow struct {
	table    *table
	row      *connect.Struct
	identity []string // the texts of the table's lookupColumns
	columns  []int    // indexes into table.columns
}

func (c *incomplete) isFull() bool { return len(c.rows) >= max(c.limit, minIncomplete) }

// readsUnchanged reports whether every update gets its unchanged values, and not only one that changes the key.
func readsUnchanged(config connect.Config) bool {
	return config[debezium.PlaceholderOption] == "" || config[postProcessorsOption] != ""
}

// lookupColumns returns the columns that identify a row.
func (t *table) lookupColumns() []string {
	if hasWholeRow := len(t.identity) == len(t.definitions); hasWholeRow || len(t.identity) == 0 {
		return t.key
	}
	return t.identity
}

// add notes the new row of an update if it has placeholders. old can be nil.
func (c *incomplete) add(t *table, old, row *pglogrepl.TupleData, after *connect.Struct) {
	lacking := incompleteRow{table: t, row: after}
	for i, column := range t.columns {
		isInOld := old != nil && old.Columns[column.index].DataType == pglogrepl.TupleDataTypeText
		if row.Columns[column.index].DataType == pglogrepl.TupleDataTypeToast && !isInOld {
			lacking.columns = append(lacking.columns, i)
		}
	}
	if lacking.columns == nil || t.lookupColumns() == nil {
		return
	}
	for _, name := range t.lookupColumns() {
		at := slices.IndexFunc(t.definitions, func(d definition) bool { return d.name == name })
		value := row.Columns[at]
		if value.DataType == pglogrepl.TupleDataTypeToast && old != nil {
			value = old.Columns[at]
		}
		lacking.identity = append(lacking.identity, string(value.Data))
	}
	c.rows = append(c.rows, lacking)
}

// completeRows replaces the placeholders in the batch.
func (s *stream) completeRows(ctx context.Context) error {
	rows, byTable := s.incomplete.rows, map[*table][]incompleteRow{}
	if s.incomplete.rows = nil; rows == nil {
		return nil
	}
	for _, r := range rows {
		byTable[r.table] = append(byTable[r.table], r)
	}
	isVisible, err := s.source.streamed.awaitSome(ctx, s.source.catalog.conn, s.source.streamed.list(), unchangedWait)
	if err != nil {
		return err
	}
	bytes := 0
	for t, rows := range byTable {
		size, isComplete := 0, false
		if isVisible {
			size, isComplete, err = s.readUnchanged(ctx, t, rows)
		}
		if _, isRefused := explain(err).(*pgconn.PgError); err != nil && !isRefused && !isBusy(err) {
			return err
		}
		if bytes += size; !isComplete {
			const reason = "some updates lack large values that the connector could not read at the time"
			s.source.watch.report(host.Mismatch{Table: t.String(), Reason: reason, Event: s.now.change.String(), Extent: host.ChangedValues})
		}
	}
	s.markSuperseded(rows)
	fitting := len(rows) * unchangedBytes / (bytes + 1)
	s.incomplete.limit = max(min(fitting, 4*len(rows), maxIncomplete), minIncomplete)
	return nil
}

var supersededHeader = connect.Header{Name: record.SupersededHeader, Schema: &connect.Schema{Type: connect.TypeString}, Value: "superseded"}

// markSuperseded marks the records of those rows that still have a placeholder.
func (s *stream) markSuperseded(rows []incompleteRow) {
	isLacking := map[*connect.Struct]bool{}
	for _, r := range rows {
		if slices.ContainsFunc(r.row.Values, s.source.changes.Placeholder.Is) {
			isLacking[r.row] = true
		}
	}
	if len(isLacking) == 0 {
		return
	}
	for i := range s.source.batch.Records {
		r := &s.source.batch.Records[i]
		if row, _ := debezium.Unwrap(r.Value).(*connect.Struct); isLacking[row] {
			r.Headers = append(slices.Clip(r.Headers), supersededHeader)
		}
	}
}

// readUnchanged completes the rows of one table. It returns the size of their new values, and whether only deleted rows lack some.
func (s *stream) readUnchanged(ctx context.Context, t *table, rows []incompleteRow) (bytes int, isComplete bool, _ error) {
	if t.from == nil {
		all, err := s.source.tablesAround(ctx, t.String())
		at := slices.IndexFunc(all, func(l listed) bool { return l.id == t.id && l.published })
		if at < 0 {
			return 0, false, err
		}
		t.from = &all[at]
	}
	sql, selected := t.unchangedQuery(rows)
	results, err := s.source.catalog.conn.Exec(ctx, sql).ReadAll()
	if err != nil {
		return 0, false, err
	}
	keys, found := len(t.lookupColumns()), map[string][][]byte{}
	for _, values := range results[len(results)-1].Rows {
		found[fmt.Sprintf("%q", values[:keys])] = values[keys:]
	}
	isComplete = len(found) == len(results[len(results)-1].Rows) // otherwise, the key is not unique
	for _, r := range rows {
		values := found[fmt.Sprintf("%q", r.identity)]
		for i := 0; i < len(r.columns) && values != nil && isComplete; i++ {
			text := values[slices.Index(selected, r.columns[i])]
			bytes, isComplete = bytes+len(text), t.complete(r.row, r.columns[i], text)
		}
	}
	return bytes, isComplete, nil
}

// unchangedQuery returns the query for the lookup columns of some rows, followed by the selected columns. It keeps to the rows that
// the publication has.
func (t *table) unchangedQuery(rows []incompleteRow) (sql string, selected []int) {
	var keys, names, tuples []string
	for _, name := range t.lookupColumns() {
		keys = append(keys, identifier(name))
	}
	for _, r := range rows {
		literals := make([]string, len(r.identity))
		for i, text := range r.identity {
			literals[i] = literal(text)
		}
		tuples = append(tuples, "("+strings.Join(literals, ", ")+")")
		for _, column := range r.columns {
			if !slices.Contains(selected, column) {
				selected, names = append(selected, column), append(names, identifier(t.columns[column].name))
			}
		}
	}
	return fmt.Sprintf("SET LOCAL lock_timeout = %d; SELECT %s, %s FROM %s AND (%[2]s) IN (%[5]s)", unchangedWait.Milliseconds(),
		strings.Join(keys, ", "), strings.Join(names, ", "), t.from.publishedRows(), strings.Join(tuples, ", ")), selected
}

// complete reports false if the column has been altered since, so that its value does not fit.
func (t *table) complete(row *connect.Struct, column int, text []byte) (fits bool) {
	if text == nil {
		if fits = t.columns[column].schema.Optional; fits {
			t.Complete(row, column, nil)
		}
		return fits
	}
	value, err := t.columns[column].decode(string(text))
	if err == nil {
		t.Complete(row, column, value)
	}
	return err == nil
}
