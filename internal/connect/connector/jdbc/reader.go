package jdbc

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// reader reads the new rows of a table, or of a query.
//
// Several rows can have the same mark: a timestamp is not unique, and a join repeats an id. If the cursor moved to the
// mark of each row that the reader returns, the next query would skip the other rows with that mark. So the reader
// looks one row ahead, and ends a batch between two marks. Only if more rows have one mark than a batch holds does it
// return some of them without moving the cursor. After a crash, those rows are duplicated, but none are lost.
type reader struct {
	*source
	table table    // nil for a query
	known []column // those of the table, as of the current query
	due   time.Time
	cursor
	holdback
	result

	isTable         bool   // and no view
	storage         string // see postgresStorage
	isAdmitted      bool   // see admit
	firstTopic      string // see firstTopicField
	policiesChecked time.Time
	advanced        func() // tells the host that the query would not start over after an error

	tx        *session
	statement *sql.Stmt // nil unless the query is prepared
	rows      *sql.Rows // nil between queries
	unlimited bool      // the query has no LIMIT, although it could, because more rows have one mark than a batch holds
	pending   []connect.SourceRecord
	marks     []mark // of the pending rows
	count     int    // how many rows the query has returned
}

func (s *source) newReader(t table) *reader {
	r := &reader{source: s, table: t}
	position := s.positions(r.id())
	r.cursor = newCursor(s.config, position)
	r.storage, _ = position[storageField].(string)
	r.findFirstTopic(position)
	return r
}

func (r *reader) String() string {
	if r.table == nil {
		return "the query result"
	}
	return "the table " + r.table.String()
}

// id returns the SourceRecord.Source of the rows, in the same format as Confluent's connector.
func (r *reader) id() map[string]any {
	if r.table == nil {
		return map[string]any{"query": "query"}
	}
	return partitionOf(r.table)
}

func partitionOf(t table) map[string]any {
	return map[string]any{"protocol": "1", "table": t.String()}
}

// findColumns returns an error if the table lacks a column that is needed to track the position, or if that column is
// nullable. Setting validate.non.null=false allows nullable columns. If there are several timestamp columns, they may
// always be nullable, because a row needs a value in only one of them.
func (r *reader) findColumns(ctx context.Context) error {
	columns, err := r.db.columnsOf(ctx, r.table)
	if err != nil {
		return fmt.Errorf("read the columns of %s: %w", r, err)
	}
	needed := slices.Clone(r.times)
	if r.number != "" {
		needed = append(needed, r.number)
	}
	for i, name := range needed {
		found := slices.IndexFunc(columns, func(c column) bool { return c.name == name })
		switch {
		case found < 0:
			return fmt.Errorf("%s has no column %s; exclude the table with table.whitelist or table.blacklist, or correct the name", r, name)
		case !columns[found].required && r.config.Bool("validate.non.null") && (i >= len(r.times) || len(r.times) == 1):
			return fmt.Errorf("the column %s of %s can be null, and the connector would miss rows without a value; make it NOT NULL, or set validate.non.null=false", name, r)
		}
	}
	return nil
}

// start sends the query for the rows after the cursor. After an error, the caller must call stop.
func (r *reader) start(ctx context.Context) (err error) {
	r.advanced = sync.OnceFunc(r.host.Begin(fmt.Sprintf("the copy of %s from %s", r, r.db.address.place())))
	r.session = r.db.sessionZone()
	if err := r.warnOfPolicies(ctx); err != nil {
		return err
	}
	if r.tx, err = r.db.beginWith(ctx, r.sessionOptions()); err != nil {
		return err
	}
	q := &query{dialect: r.db, text: r.selectAll()}
	if r.table != nil {
		if r.known, err = r.db.columns(ctx, r.tx, r.table); err != nil {
			return err
		}
	}
	if r.columns == nil && len(r.times) > 0 { // the conditions depend on the types of the timestamp columns
		if err := r.probe(ctx, q.text, r.known); err != nil {
			return err
		}
	}
	if q, err = r.restrict(ctx, q); err != nil {
		return err
	}
	text := q.String()
	if r.limited() {
		text += " LIMIT " + strconv.Itoa(r.config.Int("batch.max.rows")+1)
	}
	if r.db.name() == mysqlName { // without a prepared statement, the server rounds a FLOAT to six digits
		if r.statement, err = r.tx.PrepareContext(ctx, text); err != nil {
			return err
		}
		r.rows, err = r.statement.QueryContext(ctx, q.args...)
	} else {
		r.rows, err = r.tx.QueryContext(ctx, text, q.args...)
	}
	if err != nil {
		return err
	}
	r.count = 0
	return r.describe(r.rows, r.known)
}

// sessionOptions keeps the server's timeouts for a query that returns only one batch.
func (r *reader) sessionOptions() sessionOptions {
	return sessionOptions{zone: r.session, independent: true, untimed: !r.limited()}
}

func (r *reader) selectAll() string {
	if r.table == nil {
		return r.config["query"]
	}
	return "SELECT * FROM " + r.table.quoted(r.db)
}

// probe finds the columns of a statement's result without reading any rows.
func (r *reader) probe(ctx context.Context, statement string, known []column) error {
	rows, err := r.tx.QueryContext(ctx, statement+" WHERE 1 = 0")
	if err != nil {
		return err
	}
	defer rows.Close()
	return r.describe(rows, known)
}

// limited reports whether a query returns only one batch. Short queries hold no locks or snapshots for long, and let
// the other tables have their turn.
func (r *reader) limited() bool { return r.number != "" && !r.unlimited }

// finish ends a query that has returned all its rows. It commits, because a query can call functions that write. If that fails,
// as when a pool has closed the idle connection, the rows are still right, and an error would only repeat them.
func (r *reader) finish(ctx context.Context) {
	r.advanced()
	r.rows.Close()
	if err := r.tx.commit(ctx); err != nil && ctx.Err() == nil {
		r.db.logger.Warn("cannot commit after a complete query", "reading", r.String(), "error", err)
	}
	r.stop()
}

// stop ends the query, and forgets the rows that it has not returned.
func (r *reader) stop() {
	if r.rows != nil {
		r.rows.Close()
	}
	if r.statement != nil {
		r.statement.Close()
	}
	if r.tx != nil {
		r.tx.end()
	}
	r.rows, r.statement, r.tx, r.pending, r.marks = nil, nil, nil, nil, nil
}

// next returns the next batch of rows. The argument limits the number of rows. At the end of the query, next sets
// r.rows to nil.
func (r *reader) next(ctx context.Context, most int) ([]connect.SourceRecord, error) {
	if err := r.fill(most + 1); err != nil {
		return nil, err
	}
	ended := len(r.pending) <= most
	count := min(len(r.pending), most)
	for !ended && count > 0 && r.marks[count-1].equal(r.marks[count]) {
		count--
	}
	if count > 0 {
		r.last = r.marks[count-1]
		if canResume := r.last.timed || r.last.increased; canResume {
			r.advanced()
		}
	} else if !ended && !r.limited() {
		count = most
	}
	r.isBehind = !ended
	records := r.pending[:count:count]
	r.pending, r.marks = slices.Clone(r.pending[count:]), slices.Delete(r.marks, 0, count)
	if ended {
		r.finish(ctx)
		r.unlimited = false
	} else if r.limited() {
		r.finish(ctx)
		r.due, r.unlimited = time.Now(), count == 0
	}
	if len(records) == 0 && r.unstored {
		records = []connect.SourceRecord{{Source: r.id()}}
	}
	if len(records) > 0 {
		records[len(records)-1].Position, r.unstored = r.last.position(), false
		if r.storage != "" {
			records[len(records)-1].Position[storageField] = r.storage
		}
		if r.firstTopic != "" {
			records[len(records)-1].Position[firstTopicField] = r.firstTopic
		}
	}
	return records, nil
}

// fill reads rows until the given number of them is pending, or the query ends.
func (r *reader) fill(count int) error {
	values, into := make([]any, len(r.columns)), make([]any, len(r.columns))
	for i := range values {
		into[i] = &values[i]
	}
	topic, id := r.config["topic.prefix"], r.id()
	if r.table != nil {
		topic = r.topicOf(r.table).Topic
	}
	for len(r.pending) < count {
		if !r.rows.Next() {
			return errors.Join(r.rows.Err(), r.rows.Close())
		}
		if err := r.rows.Scan(into...); err != nil {
			return err
		}
		r.count++
		previous := r.last
		if len(r.marks) > 0 {
			previous = r.marks[len(r.marks)-1]
		}
		m, err := r.markOf(values, previous)
		if err != nil {
			return fmt.Errorf("%s: %w", r.rowName(values), err)
		}
		record := connect.SourceRecord{Record: connect.Record{Topic: topic}, Source: id}
		if row, err := r.row(values); err != nil {
			record.Err = fmt.Errorf("%s of %s: %w", r.rowName(values), r, err)
		} else {
			record.ValueSchema, record.Value = r.schema, row
		}
		r.pending, r.marks = append(r.pending, record), append(r.marks, m)
	}
	return nil
}

// rowName names a row by its primary key, or else by its mark, or else by its place in the result.
func (r *reader) rowName(values []any) string {
	var key, marked []string
	for i, c := range r.columns {
		if c.key {
			key = append(key, c.name+"="+excerpt(values[i]))
		} else if i == r.numberAt || slices.Contains(r.timesAt, i) {
			marked = append(marked, c.name+"="+excerpt(values[i]))
		}
	}
	if len(key) == 0 {
		key = marked
	}
	if len(key) == 0 {
		return "row " + strconv.Itoa(r.count)
	}
	return "the row with " + strings.Join(key, ", ")
}

// excerpt returns the beginning of a value as text.
func excerpt(value any) string {
	switch value.(type) {
	case string, []byte:
		return fmt.Sprintf("%.100q", value)
	}
	return fmt.Sprint(value)
}
