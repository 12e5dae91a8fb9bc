package catalog

// This file shows the rows of a run to SQLite, as virtual tables.

import (
	"database/sql/driver"
	"fmt"
	"slices"
	"strings"

	"modernc.org/sqlite/vtab"
)

// module implements vtab.Module.
type module struct{ *engine }

func (m module) Create(ctx vtab.Context, arguments []string) (vtab.Table, error) {
	return m.Connect(ctx, arguments)
}

// Connect gets the names of the module, the database and the table, and then the schema if there is one.
func (m module) Connect(ctx vtab.Context, arguments []string) (vtab.Table, error) {
	t := builtin().tableNamed[[2]string{strings.Join(arguments[3:], ""), arguments[2]}]
	names := make([]string, len(t.columns))
	for i := range names {
		names[i] = fmt.Sprint("c", i+1)
	}
	return &virtualTable{m.engine, t}, ctx.Declare("CREATE TABLE x(" + strings.Join(names, ", ") + ")")
}

// virtualTable implements vtab.Table.
type virtualTable struct {
	*engine
	*table
}

// BestIndex looks up rows by one column that nearly identifies them. The number of the index is that of the column, from 1.
func (t *virtualTable) BestIndex(info *vtab.IndexInfo) error {
	keys := []string{"oid", "attrelid", "relname", "typname", "typarray"}
	info.EstimatedCost, info.EstimatedRows = 1000, 1000
	for i, c := range info.Constraints {
		if c.Usable && c.Op == vtab.OpEQ && c.Column >= 0 && slices.Contains(keys, t.columns[c.Column].name) {
			info.Constraints[i].ArgIndex, info.IdxNum = 0, int64(c.Column+1)
			info.EstimatedCost, info.EstimatedRows = 1, 1
			break
		}
	}
	// A lookup in pg_attribute can take a sample. If it is cheap and multiplies the rows, SQLite applies other tables' filters first.
	if t.name == "pg_attribute" && info.IdxNum != 0 {
		info.EstimatedRows = 30
	} else if t.name == "pg_attribute" {
		info.EstimatedCost, info.EstimatedRows = 1e12, 1e6
	}
	return nil
}

func (t *virtualTable) Open() (vtab.Cursor, error) { return &cursor{virtualTable: t}, nil }
func (t *virtualTable) Disconnect() error          { return nil }
func (t *virtualTable) Destroy() error             { return nil }

// cursor implements vtab.Cursor.
type cursor struct {
	*virtualTable
	rows    []row
	pending []*table // for pg_attribute, the relations whose rows follow
}

func (c *cursor) Filter(index int, _ string, keys []vtab.Value) error {
	return c.run.guard(func() {
		switch c.rows, c.pending = nil, nil; {
		case c.name == "pg_attribute" && index == 0:
			c.pending = c.run.all().list
		case c.name == "pg_attribute":
			if t := c.run.all().byOID[asInteger(keys[0])]; t != nil {
				c.pending = []*table{t}
			}
		case index == 0:
			c.rows = c.run.rowsOf(c.table)
		default:
			c.rows = c.run.lookUp(c.table, index-1, keys[0])
		}
		c.refill()
	})
}

func (c *cursor) refill() {
	for ; len(c.rows) == 0 && len(c.pending) > 0; c.pending = c.pending[1:] {
		c.rows = c.run.attributeRows(c.pending[0])
	}
}

func (c *cursor) Next() error {
	if c.rows = c.rows[1:]; len(c.rows) > 0 || len(c.pending) == 0 {
		return nil
	}
	return c.run.guard(c.refill)
}

func (c *cursor) Eof() bool                        { return len(c.rows) == 0 }
func (c *cursor) Column(i int) (vtab.Value, error) { return c.rows[0].get(c.columns[i]), nil }
func (c *cursor) Close() error                     { return nil }

// Rowid must be the same in each lookup, because SQLite uses it for OR and for right joins.
func (c *cursor) Rowid() (int64, error) { return c.rows[0].id, nil }

func (r *run) rowsOf(t *table) []row {
	if r.rows[t] == nil {
		rows := t.rows(r)
		for i := range rows {
			rows[i].id = int64(i)
		}
		r.rows[t] = rows
	}
	return r.rows[t]
}

type indexKey struct {
	*table
	column int
}

func (r *run) lookUp(t *table, column int, key driver.Value) []row {
	index := r.indexes[indexKey{t, column}]
	if index == nil {
		index = map[driver.Value][]row{}
		for _, each := range r.rowsOf(t) {
			own := each.get(t.columns[column])
			index[own] = append(index[own], each)
		}
		r.indexes[indexKey{t, column}] = index
	}
	if _, isFloat := key.(float64); isFloat { // SQLite compares each row again
		key = asInteger(key)
	}
	return index[key]
}
