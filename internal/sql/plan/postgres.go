package plan

// This file has the rules for the names and the clauses of a statement that has come through the PostgreSQL port.

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// repeatMark separates a repeated name of an output from its number, until the statement is bound. No name in a statement can have it.
const repeatMark = "\x00"

// smallInteger is the type of NTILE and GROUPING.
func (b *binder) smallInteger() value.Type {
	if b.IsPostgres {
		return value.Int4
	}
	return value.Of(value.Bigint)
}

// restoreRepeatedNames lets the columns of the result share their names.
func (b *binder) restoreRepeatedNames() {
	for i, c := range b.Columns {
		b.Columns[i].Name, _, _ = strings.Cut(c.Name, repeatMark)
	}
}

func ambiguousName(name syntax.Name) *syntax.Error {
	return syntax.Errorf(name.Span, "column reference %s is ambiguous", value.QuoteName(name.Text)).
		Try("give each output with that name an alias of its own").WithCode(syntax.AmbiguousColumn)
}

// findOutput returns the place of the output that a name means, or -1.
func (b *binder) findOutput(name syntax.Name) int {
	if !b.IsPostgres {
		return name.Find(value.Names(b.aliases))
	}
	place := slices.Index(value.Names(b.aliases), name.Text) // in another case, it would hide a column that PostgreSQL finds
	for i, other := range b.aliases {
		if place >= 0 && strings.HasPrefix(other.Name, name.Text+repeatMark) && !b.Outputs[i].Equal(b.Outputs[place]) {
			panic(ambiguousName(name))
		}
	}
	return place
}

// rejectRepeated fails for the name of several columns of a subquery.
func (b *binder) rejectRepeated(s *Source, name syntax.Name) {
	if b.IsPostgres && s.IsDerived() && s.Table.Column(name.Text+repeatMark+"2") != nil {
		panic(ambiguousName(name))
	}
}

// bindCounts evaluates LIMIT and OFFSET.
func (b *binder) bindCounts() {
	if b.Syntax.Counts == nil {
		return
	}
	s := *b.Syntax
	s.Offset, _ = b.exprs.RowCount(s.Counts.Offset, "OFFSET")
	if limit, exists := b.exprs.RowCount(s.Counts.Limit, "LIMIT"); exists {
		s.Limit = limit
	}
	b.Syntax = &s
}

// requireOnPath fails for a topic without its schema, if the session's search path lacks that.
func (b *binder) requireOnPath(name syntax.Name) error {
	if !b.IsPostgres || name.HasSchema || !name.IsPostgres || b.script.Postgres.SearchesPublic {
		return nil
	}
	return syntax.Errorf(name.Span, "the relation %s does not exist in the search path", value.QuoteName(name.Text)).
		Try("topics are in the schema public").WithCode(syntax.UndefinedTable)
}

// scaledKey returns a key of a group with the scale that its rows have, or nil. The key's own slot has 9.5 for 9.50.
func (b *binder) scaledKey(key *expr.Expr) *expr.Expr {
	if !b.IsPostgres || !key.Type.IsUnscaled() || b.Syntax.Sets != nil {
		return nil
	}
	least := expr.KeepingScale(expr.NewAggregate("MIN", key, expr.NewConstant(value.NewBoolean(true), value.Of(value.Boolean))))
	return expr.NewColumn(key.String(), b.aggregateSlot(least), key.Type, key.At)
}
