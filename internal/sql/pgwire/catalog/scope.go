package catalog

// This file resolves the names of columns.

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pglex"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// scope has the names of one SELECT.
type scope struct {
	outer   *scope
	tables  []relationName
	columns []expr // those of *
	// isOpen means that FROM calls an unknown function, whose columns can have any name. No row gets past that call.
	isOpen bool

	isAggregate bool
	keys        string // the text of GROUP BY
	ungrouped   []expr // the columns that are used outside of aggregates
}

type relationName struct {
	name    string
	columns []expr
}

// enter makes a scope the current one. The caller defers its result.
func (w *rewriter) enter(s *scope) (leave func()) {
	previous := w.scope
	w.scope = s
	return func() { w.scope = previous }
}

func (w *rewriter) named(columns []expr, name string) (matches []expr) {
	w.spend(len(columns))
	for _, c := range columns {
		if c.name == name {
			matches = append(matches, c)
		}
	}
	return matches
}

// columnsOf returns those of a table in a scope, or those of all its tables if the name is empty.
func (w *rewriter) columnsOf(s *scope, table string) (_ []expr, isFound bool) {
	w.spend(len(s.tables))
	if i := slices.IndexFunc(s.tables, func(t relationName) bool { return t.name == table }); i >= 0 {
		return s.tables[i].columns, true
	}
	return s.columns, table == ""
}

func (w *rewriter) column(at pglex.Token, table, name string) expr {
	hasTable, isOpen := table == "", false
	for s := w.scope; s != nil; s = s.outer {
		columns, isFound := w.columnsOf(s, table)
		if !isFound {
			continue
		}
		matches := w.named(columns, name)
		if len(matches) > 1 {
			panic(errorAt(at, syntax.AmbiguousColumn, "column reference %q is ambiguous", name))
		} else if len(matches) == 1 {
			s.ungrouped = append(s.ungrouped, matches[0])
			return matches[0]
		}
		if hasTable, isOpen = true, isOpen || s.isOpen; table != "" {
			break
		}
	}
	if isOpen {
		e := w.failure(errorAt(at, syntax.UndefinedColumn, "column %q does not exist", name))
		e.name = name
		return e
	} else if !hasTable {
		panic(errorAt(at, syntax.UndefinedTable, "missing FROM-clause entry for table %q", table))
	}
	panic(errorAt(at, syntax.UndefinedColumn, "column %q does not exist", name))
}

// star reads * or table.*.
func (w *rewriter) star() []expr {
	at, table := w.take(), ""
	if w.accept(".", "*") {
		table = at.Text
	}
	columns, isFound := w.columnsOf(w.scope, table)
	if !isFound || len(columns) == 0 {
		panic(errorAt(at, syntax.UndefinedTable, "missing FROM-clause entry for %q", at.Text))
	}
	w.scope.ungrouped = append(w.scope.ungrouped, columns...)
	return columns
}

// checkGrouping refuses a column that no key of GROUP BY mentions, for which SQLite would take the value of any row. The OID of its
// table is enough, since that is the primary key. It takes nil for a query that is no plain SELECT.
func (w *rewriter) checkGrouping(s *scope) {
	if s == nil || !s.isAggregate {
		return
	}
	words := strings.FieldsFunc(s.keys, func(r rune) bool { return strings.ContainsRune(" ,()", r) })
	for _, c := range s.ungrouped {
		w.spend(len(words))
		alias, _, _ := strings.Cut(c.sql, ".")
		isByOID := slices.ContainsFunc(w.named(s.ungrouped, "oid"), func(oid expr) bool {
			w.spend(len(words))
			return strings.HasPrefix(oid.sql, alias+".") && slices.Contains(words, oid.sql)
		})
		if !isByOID && !slices.Contains(words, c.sql) {
			panic(failf(syntax.GroupingError, "column %q must appear in the GROUP BY clause or be used in an aggregate function", c.name))
		}
	}
}
