package jdbc

// To compare a table with records, both need one spelling. A record's 1.5 is 1.50 in one column and 1.5 in another, and only the
// database knows all such rules. So the records take the sink's usual way into columns of the table's types, though not into
// the table, and are read back like its rows.

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// comparedTable implements debezium.TargetTable.
type comparedTable struct {
	sink    *sink
	policy  *policy
	table   table
	found   []column  // all columns; none if the table does not exist
	fields  []string  // the key first
	columns []*column // for each field; nil if the table lacks it
	present []*column // those that are not nil
	keys    int
}

// staging is the temporary table through which Render sends rows. It lasts one session. PostgreSQL needs none.
var staging = table{"gregor_comparison"}

// TableOf implements debezium.Target.
func (s *sink) TableOf(r *connect.Record) string {
	return s.tableName(cmp.Or(r.Origin, r.Topic), r.Topic, true, isResult(r))
}

// Locate implements debezium.Target.
func (s *sink) Locate(ctx context.Context, name string) (place string, _ error) {
	t := parseTable(name)
	query, args := "SELECT file || ' ' || lower(?) FROM pragma_database_list WHERE name = 'main'", []any{t.name()}
	switch s.db.name() {
	case postgresName:
		query, args = postgresPlace, []any{t.quoted(s.db)}
	case mysqlName:
		query = `SELECT CONCAT_WS(' ', @@hostname, @@port, @@datadir, LOWER(COALESCE(NULLIF(?, ''), DATABASE())), LOWER(?))`
		args = []any{t.schema(), t.name()}
	}
	err := s.db.scan(ctx, &place, query, args...)
	return place + "/", err
}

// OpenTable implements debezium.Target.
func (s *sink) OpenTable(ctx context.Context, sample *connect.Record) (debezium.TargetTable, error) {
	p, err := s.policyOf(ctx, sample)
	if err != nil {
		return nil, err
	}
	if !p.upsert && !p.update {
		return nil, fmt.Errorf("the table %s is no copy: it or the records lack the key, so each change is a new row", p.table)
	}
	r, err := s.row(p, sample)
	if err != nil {
		return nil, err
	}
	s.values.exact = true // a rounded value differs from the original
	s.values.spellsOut = p.spellsOut()
	s.values.session = s.db.sessionZone()
	t := &comparedTable{sink: s, policy: p, table: parseTable(r.table), keys: r.keys}
	if t.found, err = s.db.columnsOf(ctx, t.table); err != nil {
		return nil, fmt.Errorf("read the columns of the table %s: %w", t.table, err)
	}
	if err := t.matchColumns(ctx, r); err != nil {
		return nil, err
	}
	if err := t.checkAccess(ctx); err != nil {
		return nil, err
	}
	if len(t.found) == 0 {
		return t, nil
	}
	if err := t.withStaging(ctx, func(*session) error { return nil }); err != nil {
		if isDenied(err) {
			err = fmt.Errorf("the sink's user needs SELECT and CREATE TEMPORARY TABLES: %w", err)
		}
		return nil, fmt.Errorf("create a temporary table like %s: %w", t.table, err)
	}
	return t, nil
}

func (t *comparedTable) matchColumns(ctx context.Context, r *row) error {
	db := t.sink.db
	byName := map[string]*column{}
	for _, c := range t.found {
		name, err := db.fold(ctx, db, c.name)
		if err != nil {
			return err
		}
		byName[name] = &c
	}
	for i, f := range r.columns {
		name, err := db.fold(ctx, db, f.name)
		if err != nil {
			return err
		}
		c, isKey := byName[name], i < r.keys
		switch {
		case c == nil && isKey && len(t.found) > 0:
			return fmt.Errorf("the table %s lacks the key column %s; rename its key, or drop the table and repair it", t.table, f.name)
		case c != nil && c.generated && !isKey:
			continue
		case c != nil:
			t.present = append(t.present, c)
		}
		t.fields, t.columns = append(t.fields, f.name), append(t.columns, c)
	}
	return nil
}

// withStaging calls f in a session that has an empty staging table.
func (t *comparedTable) withStaging(ctx context.Context, f func(*session) error) error {
	db := t.sink.db
	return db.transactWith(ctx, sessionOptions{zone: t.sink.values.session, independent: true, untimed: true}, func(tx *session) error {
		if db.name() == postgresName {
			return f(tx)
		}
		if err := t.createStaging(ctx, tx); err != nil {
			return cmp.Or(t.checkColumns(ctx, tx), err)
		}
		err := f(tx)
		_, dropErr := tx.ExecContext(ctx, "DROP "+t.temporary()+"TABLE "+t.stagingName())
		if dropErr != nil {
			tx.discard()
		}
		return cmp.Or(err, dropErr)
	})
}

// createStaging creates a table with the types of the columns. The outer join drops NOT NULL, because a deletion has only a key.
func (t *comparedTable) createStaging(ctx context.Context, tx *session) error {
	db := t.sink.db
	names := []string{"0 AS " + db.quote(rowNumber)}
	for _, c := range t.present {
		names = append(names, "t."+db.quote(c.name))
	}
	key := ""
	if db.name() == mysqlName { // sql_require_primary_key also applies to temporary tables
		key = " (" + db.quote(rowNumber) + " INT NOT NULL PRIMARY KEY)"
	}
	_, err := tx.ExecContext(ctx, fmt.Sprintf("CREATE TEMPORARY TABLE %s%s AS SELECT %s FROM (SELECT 1) one LEFT JOIN %s t ON 1 = 0 LIMIT 0",
		staging.quoted(db), key, strings.Join(names, ", "), t.table.quoted(db)))
	return err
}

// temporary and stagingName keep DROP TABLE away from a user's table with the same name.
func (t *comparedTable) temporary() string {
	if t.sink.db.name() == mysqlName {
		return "TEMPORARY "
	}
	return ""
}

func (t *comparedTable) stagingName() string {
	if t.sink.db.name() == sqliteName {
		return "temp." + staging.quoted(t.sink.db)
	}
	return staging.quoted(t.sink.db)
}

func (t *comparedTable) Fields() ([]string, int) { return t.fields, t.keys }

func (t *comparedTable) Close() {}

// spelled returns an expression for a value whose text differs for all different values.
func (t *comparedTable) spelled(value string, c *column) string {
	switch t.sink.db.name() {
	case postgresName:
		if c.kind == decimalKind && c.delimiter == "" { // records do not tell 1.5 from 1.50
			return `regexp_replace((` + value + `)::text, '(\.\d*[1-9])0+$|\.0+$', '\1')`
		}
		return "(" + value + ")::text"
	case mysqlName:
		if c.kind == singleKind { // it is shown with six digits
			return value + " + 0e0"
		}
		return value
	}
	return "CASE typeof(" + value + ") WHEN 'real' THEN quote(" + value + ") ELSE CAST(" + value + " AS BLOB) END"
}

func (t *comparedTable) selectFrom(from string) string {
	values := make([]string, len(t.present))
	for i, c := range t.present {
		values[i] = t.spelled(t.sink.db.quote(c.name), c)
	}
	return "SELECT " + strings.Join(values, ", ") + " FROM " + from
}

// readValues calls visit with the values of each row of a query. A column that the table lacks is null.
func (t *comparedTable) readValues(
	ctx context.Context, db querier, visit func([]debezium.StoredValue) error, query string, args ...any,
) error {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	texts, into := make([]sql.NullString, len(t.columns)), []any{}
	for i, c := range t.columns {
		if c != nil {
			into = append(into, &texts[i])
		}
	}
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		values := make([]debezium.StoredValue, len(texts))
		for i, text := range texts {
			values[i] = debezium.StoredValue{Text: text.String, Null: !text.Valid}
		}
		if err := visit(values); err != nil {
			return err
		}
	}
	return rows.Err()
}

// checkColumns returns debezium.ErrAltered if the table has changed since it was opened.
func (t *comparedTable) checkColumns(ctx context.Context, tx *session) error {
	now, err := t.sink.db.columns(ctx, tx, t.table)
	if err == nil && !slices.Equal(now, t.found) {
		return debezium.ErrAltered
	}
	return err
}

func (t *comparedTable) Scan(ctx context.Context, visit func(debezium.StoredRow) error) error {
	tx, err := t.sink.db.beginWith(ctx, sessionOptions{zone: t.sink.values.session, independent: true, untimed: true})
	if err != nil {
		return err
	}
	defer tx.end()
	if err := t.checkColumns(ctx, tx); err != nil || len(t.found) == 0 {
		return err
	}
	from, err := t.sink.ownRows(ctx, tx.Conn, t.table)
	if err != nil {
		return err
	}
	visitValues := func(values []debezium.StoredValue) error { return visit(debezium.StoredRow{Values: values}) }
	return t.readValues(ctx, tx, visitValues, t.selectFrom(from))
}
