package mysql

// InnoDB carries out ON DELETE and ON UPDATE of a foreign key below the binary log, so the log has only the parent's row. Only MySQL 9.6
// and later log the others. The stream therefore knows which tables cascade into the followed ones, even if it does not follow those
// parents. After a parent has lost a row or changed a referenced column, it reports the descendants, and the task repairs their topics.
//
// The foreign keys come from today's catalog. One that is dropped before the stream gets to its cascade is missing there, so
// dropping a foreign key is reported too.

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// foreignKey is one that changes the rows of its table.
type foreignKey struct {
	child, parent      tableName
	columns            []string // of the parent
	onDelete, onUpdate bool
}

// cascades has the foreign keys through which a followed table can change.
type cascades struct {
	source   *source
	byParent map[tableName][]foreignKey // nil until they are read
}

// refresh reads the foreign keys, unless that has been done since they were last changed.
func (c *cascades) refresh(ctx context.Context) error {
	if c.byParent != nil {
		return nil
	}
	db, byParent := c.source.catalog.db, map[tableName][]foreignKey{}
	native, err := query(ctx, db, "SHOW GLOBAL VARIABLES LIKE 'innodb_native_foreign_keys'")
	if err != nil {
		return err
	}
	if areLogged := len(native) > 0 && native[0][1] == "OFF"; areLogged {
		c.byParent = byParent
		return nil
	}
	rows, err := query(ctx, db, `SELECT DISTINCT table_schema, table_name FROM information_schema.key_column_usage
		WHERE referenced_table_name IS NOT NULL ORDER BY 1, 2`)
	if err != nil {
		return err
	}
	unread := map[tableName]bool{}
	var next []tableName
	for _, r := range rows {
		if unread[tableName{r[0], r[1]}] = true; c.source.follows(r[0], r[1]) {
			next = append(next, tableName{r[0], r[1]})
		}
	}
	for ; len(next) > 0; next = next[1:] {
		if !unread[next[0]] {
			continue
		}
		delete(unread, next[0])
		keys, err := c.source.catalog.foreignKeys(ctx, next[0])
		if err != nil {
			return err
		}
		for _, k := range keys {
			byParent[k.parent], next = append(byParent[k.parent], k), append(next, k.parent)
		}
	}
	c.byParent = byParent
	return nil
}

// foreignKeys reads a table's definition, because MariaDB shows the rules in its catalog only to users who may change the table.
func (c *catalog) foreignKeys(ctx context.Context, t tableName) ([]foreignKey, error) {
	rows, err := query(ctx, c.db, "SHOW CREATE TABLE "+t.quoted())
	if hasNumber(err, noSuchTable, noSuchDatabase, tableDenied, columnDenied) {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("read the foreign keys of %s: %w", t, err)
	}
	return parseForeignKeys(t, rows[0][1], c.lowerCase), nil
}

func parseForeignKeys(t tableName, definition string, lowerCase bool) (keys []foreignKey) {
	s := tokenize(definition, ansiQuotes) // the server writes strings in single quotes
	for len(s) > 0 && s.peek().kind != groupToken {
		s.next()
	}
	for _, item := range s.peek().inner.list() {
		if item.until("REFERENCES"); !item.take("REFERENCES") {
			continue
		}
		path := append([]string{t.database}, item.path()...)
		k := foreignKey{child: t, parent: tableName{path[len(path)-2], path[len(path)-1]}}
		if lowerCase {
			k.parent = tableName{strings.ToLower(k.parent.database), strings.ToLower(k.parent.name)}
		}
		for _, column := range item.next().inner.list() {
			k.columns = append(k.columns, column.peek().text)
		}
		k.onDelete, k.onUpdate = item.has("ON DELETE CASCADE", "ON DELETE SET"), item.has("ON UPDATE CASCADE", "ON UPDATE SET")
		if k.onDelete || k.onUpdate {
			keys = append(keys, k)
		}
	}
	return keys
}

// mayChangeForeignKeys reports whether a statement can add a foreign key, or give its tables or columns other names.
func mayChangeForeignKeys(s tokens) bool {
	return slices.ContainsFunc(s, func(t token) bool { return t.is("REFERENCES", "RENAME", "CHANGE") || mayChangeForeignKeys(t.inner) })
}

// of returns the foreign keys that refer to an event's table.
func (c *cascades) of(e *replication.RowsEvent) []foreignKey {
	if len(c.byParent) == 0 || e.Table == nil {
		return nil
	}
	return c.byParent[tableName{string(e.Table.Schema), string(e.Table.Table)}]
}

// needsRows reports whether only the rows of an event can tell whether it cascades.
func (c *cascades) needsRows(e *replication.RowsEvent) bool {
	return e.Type() == replication.EnumRowsEventTypeUpdate && slices.ContainsFunc(c.of(e), func(k foreignKey) bool { return k.onUpdate })
}

// report reports the followed tables that an event may have changed through foreign keys.
func (c *cascades) report(e *replication.RowsEvent, event func() string) {
	if e.Type() == replication.EnumRowsEventTypeInsert {
		return
	}
	isDeletion := e.Type() == replication.EnumRowsEventTypeDelete
	for _, k := range c.of(e) {
		if isDeletion && !k.onDelete || !isDeletion && (!k.onUpdate || !changesColumns(e, k.columns)) {
			continue
		}
		m := host.Mismatch{Reason: fmt.Sprintf("changes in %s have cascaded through foreign keys", k.parent), Event: event()}
		if isDeletion {
			m.Extent = host.RemovedRows
		}
		c.reportFrom(k.child, m)
	}
}

// reportMoves reports the descendants of renamed tables. Today's catalog does not know the names that those had in between.
func (c *cascades) reportMoves(ctx context.Context, moves []move, event string) error {
	for _, m := range moves {
		if err := c.refresh(ctx); err != nil {
			return err
		}
		for _, k := range slices.Concat(c.byParent[m.from], c.byParent[m.to]) {
			c.reportFrom(k.child, host.Mismatch{Reason: fmt.Sprintf("changes may have cascaded while %s had another name", k.parent), Event: event})
		}
	}
	return nil
}

func (c *cascades) reportFrom(child tableName, m host.Mismatch) {
	for _, t := range c.descendants(child) {
		if m.Table = t.String(); c.source.follows(t.database, t.name) {
			c.source.history.report(m)
		}
	}
}

// descendants returns a table, and all that can change with it.
func (c *cascades) descendants(t tableName) []tableName {
	found := map[tableName]bool{t: true}
	for next := []tableName{t}; len(next) > 0; next = next[1:] {
		for _, k := range c.byParent[next[0]] {
			if !found[k.child] {
				found[k.child], next = true, append(next, k.child)
			}
		}
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b tableName) int { return strings.Compare(a.String(), b.String()) })
}

// changesColumns reports whether an update may have changed one of some columns. Rows that are not known may have.
func changesColumns(e *replication.RowsEvent, columns []string) bool {
	names := e.Table.ColumnNameString()
	for _, column := range columns {
		at := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, column) })
		if at < 0 || len(e.Rows) == 0 {
			return true
		}
		for i := 0; i+1 < len(e.Rows); i += 2 {
			if !slices.Contains(e.SkippedColumns[i+1], at) && !reflect.DeepEqual(e.Rows[i][at], e.Rows[i+1][at]) {
				return true
			}
		}
	}
	return false
}
