package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// statement is a statement in the log. Its methods apply it to the descriptions of the tables, and report the tables that it
// changes without rows in the log.
type statement struct {
	*history
	database string // the session's
	mode     sqlMode
	mariadb  bool
	at       debezium.Mark
	second   uint32 // when it began, in Unix time
	event    string // for host.Mismatch

	truncated *tableName // a table whose truncation the stream has to handle
	moves     []move     // the tables that it has renamed
}

// readStatement returns a statement of the current transaction, and its tokens.
func (s *stream) readStatement(ctx context.Context, h *replication.EventHeader, e *replication.QueryEvent) (*statement, tokens) {
	c, text := s.source.catalog, string(e.Query)
	mode, collation := sessionOf(e.StatusVars)
	if strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf }) {
		converted := []string{text}
		if err := c.decodeAll(ctx, collation, converted); err == nil && converted[0] != "" { // a binary string can prevent that
			text = converted[0]
		}
	}
	q := &statement{history: s.source.history, database: string(e.Schema), mode: mode, mariadb: c.mariadb}
	q.at, q.second, q.event = s.mark(), h.Timestamp, s.transactionID()
	return q, tokenize(text, mode)
}

func (q *statement) apply(ctx context.Context, s tokens) error {
	if s.take("SET STATEMENT") { // only in MariaDB
		if s.until("FOR").has("sql_mode") {
			q.mode &^= strictModes
		}
		s.next()
	}
	if s.take("WITH") {
		s.until("UPDATE", "DELETE")
	}
	switch {
	case s.take("CREATE TABLE", "CREATE OR REPLACE TABLE"):
		return q.create(ctx, s)
	case s.take("ALTER"):
		return q.alter(ctx, s)
	case s.take("RENAME TABLE", "RENAME TABLES"):
		return q.renameTables(ctx, s)
	case s.take("DROP TABLE", "DROP TABLES"):
		q.dropTables(s)
	case s.take("DROP DATABASE", "DROP SCHEMA", "CREATE OR REPLACE DATABASE", "CREATE OR REPLACE SCHEMA"):
		q.dropDatabase(s)
	case s.take("DROP INDEX"):
		s.take("IF EXISTS")
		if index := s.next(); strings.EqualFold(index.text, "PRIMARY") && s.take("ON") {
			return q.alterTable(ctx, q.table(&s), tokenize("DROP PRIMARY KEY", 0))
		}
	case s.take("TRUNCATE"):
		s.take("TABLE")
		return q.truncate(ctx, q.table(&s))
	default:
		for _, name := range q.targets(s) {
			const reason = "a session changed rows with a binlog_format other than ROW, so the log lacks them"
			if err := q.fill(ctx, name, reason); err != nil {
				return err
			}
		}
	}
	return nil
}

// table reads the name of a table.
func (q *statement) table(s *tokens) tableName {
	name := tableName{q.database, s.next().text}
	if s.takeSign(".") {
		name = tableName{name.name, s.next().text}
	}
	return tableName{q.fold(name.database), q.fold(name.name)}
}

// fold returns the name of a table or a database as the server stores it.
func (q *statement) fold(name string) string {
	if q.source.catalog.lowerCase {
		return strings.ToLower(name)
	}
	return name
}

func (q *statement) follows(name tableName) bool { return q.source.follows(name.database, name.name) }

func (q *statement) mismatch(name tableName, reason string) {
	q.report(host.Mismatch{Table: name.String(), Reason: reason, Event: q.event})
}

// fill reports a table whose rows have changed, if the connector follows it.
func (q *statement) fill(ctx context.Context, name tableName, reason string) error {
	if !q.follows(name) {
		return nil
	}
	if _, isKnown := q.get(name); !isKnown {
		if exists, err := q.source.catalog.isTable(ctx, name); !exists { // it is a view or a temporary table
			return err
		}
	}
	t, err := q.find(ctx, name, q.event)
	if err != nil {
		return err
	}
	t.Filled = true
	q.put(name, t)
	q.mismatch(name, reason)
	return nil
}

func (q *statement) create(ctx context.Context, s tokens) (err error) {
	mayExist := s.take("IF NOT EXISTS")
	name := q.table(&s)
	if !q.follows(name) {
		return nil
	}
	old, isKnown := q.get(name)
	if _, isStranger := q.strangers[name]; mayExist && (isKnown || isStranger && !q.isNewer(ctx, name)) { // MySQL logs it even then
		return nil
	}
	t, body := knownTable{}, s.peek().inner
	switch {
	case s.take("LIKE"):
		t, err = q.copyOf(ctx, q.table(&s), name)
	case body.take("LIKE"):
		t, err = q.copyOf(ctx, q.table(&body), name)
	default:
		t = q.declareTable(body)
	}
	if err != nil {
		return err
	}
	t.Created, t.Filled = true, old.Filled && !old.isAhead(q.at)
	if t.Filled && !q.compareKeys(name, old, t, q.event) {
		q.mismatch(name, "the table was replaced")
	}
	q.put(name, t)
	if s.has("SELECT") { // with binlog_format=ROW, the log has a plain definition instead
		return q.fill(ctx, name, "a session created the table with a binlog_format other than ROW, so the log lacks its rows")
	}
	return nil
}

// isNewer reports whether a table can have been created by this statement. An error counts as no.
func (q *statement) isNewer(ctx context.Context, name tableName) bool {
	rows, err := query(ctx, q.source.catalog.db, `SELECT 1 FROM information_schema.tables
		WHERE table_schema = ? AND table_name = ? AND UNIX_TIMESTAMP(create_time) >= ?`, name.database, name.name, q.second)
	return err == nil && len(rows) > 0
}

func (q *statement) copyOf(ctx context.Context, model, name tableName) (knownTable, error) {
	t, isKnown := q.get(model)
	if !isKnown {
		return q.read(ctx, name)
	}
	return knownTable{Columns: t.Columns, Primary: t.Primary, ReadAt: t.ReadAt}, nil
}

func (q *statement) declareTable(body tokens) knownTable {
	a := alteration{statement: q}
	for _, item := range body.list() {
		a.add(item)
	}
	return a.result()
}

func (q *statement) dropTables(s tokens) {
	mayLack := s.take("IF EXISTS")
	for _, item := range s.list() {
		name := q.table(&item)
		_, isKnown := q.get(name)
		// The positions of an earlier release come without descriptions, and the catalog no longer has this table.
		if wasMissed := q.IsNew && q.at.Before(q.startedAt); !isKnown && wasMissed && !mayLack && q.follows(name) {
			q.mismatch(name, "the table was dropped")
		}
		q.drop(name, "the table was dropped")
	}
}

func (q *statement) dropDatabase(s tokens) {
	s.take("IF EXISTS")
	database := q.fold(s.next().text)
	for _, key := range q.Tables() {
		if name, hasPrefix := strings.CutPrefix(key, database+"."); hasPrefix {
			if t, _ := q.Get(key); t.Database == database {
				q.drop(tableName{database, name}, "its database was dropped")
			}
		}
	}
}

func (q *statement) drop(name tableName, reason string) {
	t, isKnown := q.get(name)
	switch {
	case isKnown && t.hasRows(q.at): // its topic keeps the rows, so another table with its name needs a repair
		q.mismatch(name, reason)
		q.Set(name.String(), knownTable{Database: t.Database, Key: t.Key, Filled: true, Unfollowed: true})
	case !t.Filled:
		q.Delete(name.String())
	}
}

func (q *statement) truncate(ctx context.Context, name tableName) error {
	if !q.follows(name) {
		return nil
	}
	t, err := q.find(ctx, name, q.event)
	switch {
	case err != nil:
		return err
	case len(t.Columns) > 0:
		q.truncated = &name
	case t.hasRows(q.at):
		q.mismatch(name, "the table was truncated")
	}
	return nil
}

// move is the effect of a statement on a table's name.
type move struct{ from, to tableName }

func (q *statement) renameTables(ctx context.Context, s tokens) error {
	s.take("IF EXISTS")
	var moves []move // without the names that a table has only during the statement
	for _, item := range s.list() {
		from := q.table(&item)
		item.until("TO")
		item.next()
		to := q.table(&item)
		if at := slices.IndexFunc(moves, func(m move) bool { return m.to == from }); at >= 0 {
			moves[at].to = to
		} else {
			moves = append(moves, move{from, to})
		}
	}
	return q.rename(ctx, moves...)
}

func (q *statement) rename(ctx context.Context, moves ...move) error {
	moves = slices.DeleteFunc(moves, func(m move) bool { return m.from == m.to })
	q.moves = append(q.moves, moves...)
	before := map[tableName]knownTable{}
	for _, m := range moves {
		if t, isKnown := q.get(m.from); isKnown {
			before[m.from] = t
			if !slices.ContainsFunc(moves, func(other move) bool { return other.to == m.from }) {
				q.drop(m.from, fmt.Sprintf("the table was renamed to %s", m.to))
			}
		}
	}
	for _, m := range moves {
		if q.follows(m.to) {
			if err := q.arrive(ctx, m, before); err != nil {
				return err
			}
		}
	}
	return nil
}

// arrive describes a table that has got a name that the connector follows. before has the descriptions before the statement.
func (q *statement) arrive(ctx context.Context, m move, before map[tableName]knownTable) (err error) {
	t, isKnown := before[m.from]
	old, replaces := before[m.to]
	if !isKnown {
		if exists, err := q.source.catalog.isTable(ctx, m.to); !exists && !replaces { // it is a view, or has gone again
			return err
		}
		if t, err = q.read(ctx, m.to); err != nil {
			return err
		}
	}
	if err := q.source.changes.CheckRenamed(m.from.String(), m.to.String(), namesOf(t.Columns)); err != nil {
		return err
	}
	if !replaces {
		old, _ = q.get(m.to) // it may have been dropped
	}
	hadRows := old.hasRows(q.at)
	switch {
	case hadRows && len(t.Columns) > 0 && q.compareKeys(m.to, old, t, q.event):
	case hadRows || t.Filled:
		q.mismatch(m.to, fmt.Sprintf("%s was renamed to this table", m.from))
	}
	if replaces {
		t.Checked = old.checkedColumns()
	}
	t.Filled = t.Filled || hadRows
	q.put(m.to, t)
	return nil
}
