package plan

// A source can be other queries: a subquery, a view, or the branches of UNION ALL. They are bound anew for each use, with slots of their
// own in the statement's one row. A column of such a source gets a slot at its first use, unless its query has it in one already. Package
// tree later removes whatever no result needs.

import (
	"context"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	// MaxReads and maxSelects limit a statement after its views have been written out.
	MaxReads   = 32
	maxSelects = 100
	// unnamed is what messages call a subquery without an alias.
	unnamed = "the subquery"
)

// Merged is a column of UNION ALL.
type Merged struct {
	Slot  int
	Exprs []*expr.Expr // one for each branch
}

// IsDerived reports whether the rows of a source come from other queries.
func (s *Source) IsDerived() bool { return s.Branches != nil }

// derive binds the queries of a source. It reports false if the source is a topic.
func (b *binder) derive(ctx context.Context, s *Source) (isDerived bool, err error) {
	queries, scope, name := s.Syntax.Queries, b.views, unnamed
	var renamed []syntax.Name
	if v, earlier := syntax.FindView(b.views, s.Syntax.Table); queries == nil && v != nil {
		queries, scope, name, renamed = []*syntax.Select{v.Select}, earlier, v.Name.Text, v.Columns
		if slices.Contains(b.script.Views, v) && !slices.Contains(b.Views, v) {
			b.Views = append(b.Views, v)
		}
	} else if queries == nil {
		return false, nil
	}
	for _, written := range queries {
		if written.Emit != nil {
			return true, misplacedEmit(written.Emit)
		}
		inner := b.nested(written, scope)
		if err := inner.bind(ctx); err != nil {
			return true, err
		}
		s.Branches, b.inner[s] = append(s.Branches, inner.Query), append(b.inner[s], inner)
	}
	b.enter()
	if s.Syntax.Alias.Text != "" {
		name = s.Syntax.Alias.Text
	}
	if s.Syntax.Columns != nil {
		renamed = s.Syntax.Columns
	}
	s.Table = &tables.Table{Name: name, Read: tables.Stream, Columns: b.derivedColumns(s, renamed)}
	return true, nil
}

func misplacedEmit(emit *syntax.Emit) *syntax.Error {
	return syntax.Errorf(emit.Span, "EMIT belongs to the outermost query").Try("move it to the end of the statement")
}

// derivedColumns also gives the columns of a union their common types.
func (b *binder) derivedColumns(s *Source, renamed []syntax.Name) (columns []tables.Column) {
	var names []string
	names, s.parts = b.matchColumns(s)
	if renamed != nil && len(renamed) != len(names) {
		panic(syntax.Errorf(renamed[0].Span, "the list has %d names, but the query has %d columns", len(renamed), len(names)).
			Try("name each once"))
	}
	for i, name := range names {
		if renamed != nil {
			name = renamed[i].Text
		}
		if slices.ContainsFunc(columns, func(other tables.Column) bool { return other.Name == name }) {
			panic(syntax.Errorf(renamed[i].Span, "two columns are called %s", value.QuoteName(name)).Try("name each once"))
		}
		columns = append(columns, tables.Column{Name: name, Type: b.unify(s.parts[i])})
	}
	return columns
}

// unify converts the parts of a union's column to one type.
func (b *binder) unify(parts []*expr.Expr) value.Type {
	first := parts[0].Type
	if !slices.ContainsFunc(parts, func(e *expr.Expr) bool { return !e.Type.Equal(first) }) {
		return first
	}
	return b.exprs.Unify("UNION ALL", parts)
}

// hiddenIn returns the source through which a query's * also passes on a column that it does not show, such as _timestamp.
func (b *binder) hiddenIn(name syntax.Name) *Source {
	keepsRows := b.Grouping == nil && b.Kept == nil
	if !keepsRows || len(b.starred) != 1 {
		return nil
	}
	s := b.starred[0]
	if c := s.Table.Find(name); c != nil && (c.IsExtra || c.IsBorrowed) || c == nil && b.has(s, name) {
		return s
	}
	return nil
}

func (b *binder) hasHidden(s *Source, name syntax.Name) bool {
	return len(s.Branches) > 0 && !slices.ContainsFunc(b.inner[s], func(inner *binder) bool { return inner.hiddenIn(name) == nil })
}

// derived returns a column of a derived source.
func (b *binder) derived(s *Source, name syntax.Name, at syntax.Span) *expr.Expr {
	position := name.Find(s.Table.Names())
	if position >= 0 {
		name.Text = s.Table.Columns[position].Name
	}
	id := columnID{s, value.QuoteName(name.Text)}
	if known := b.columns[id]; known != nil {
		return known
	}
	var parts []*expr.Expr
	for i, inner := range b.inner[s] {
		if position >= 0 {
			parts = append(parts, s.parts[position][i])
			continue
		}
		inner.enter()
		parts = append(parts, inner.column(inner.hiddenIn(name), []syntax.Name{name}, at))
		b.enter()
	}
	b.columns[id] = b.passOn(s, name.Text, parts, at)
	return b.columns[id]
}

// passOn returns the column of a derived source that has an expression of each branch.
func (b *binder) passOn(s *Source, name string, parts []*expr.Expr, at syntax.Span) *expr.Expr {
	column := parts[0]
	switch {
	case len(parts) > 1:
		column = b.place(s, b.newColumn(s, []string{name}, b.unify(parts), at))
		s.Merged, b.definitions[column.Slot] = append(s.Merged, Merged{column.Slot, parts}), parts
	case column.Op != expr.Column:
		column = b.place(s, b.newColumn(s, []string{name}, column.Type, at))
		s.Computed, b.definitions[column.Slot] = append(s.Computed, Computed{column.Slot, parts[0]}), parts
	case !slices.Contains(s.Slots, column.Slot):
		s.Slots = append(s.Slots, column.Slot)
	}
	if column != parts[0] {
		b.Names[column.Slot] = column.String()
	}
	return column
}

// keepResults gives each output a slot, for the operators that follow the list of a SELECT: DISTINCT, ORDER BY and LIMIT.
func (b *binder) keepResults() {
	if s := b.Syntax; !s.IsDistinct && s.OrderBy == nil && s.Limit == syntax.NoLimit {
		return
	}
	unplaced := slices.Clone(b.Outputs)
	for i, e := range unplaced {
		if same := slices.IndexFunc(unplaced, e.Equal); same < i {
			b.Outputs[i] = b.Outputs[same]
		} else if e.Op != expr.Column {
			b.Outputs[i] = b.define(e)
			b.Results = append(b.Results, Computed{b.Outputs[i].Slot, e})
		}
	}
	b.Kept = slices.Clone(b.Outputs)
	for i, e := range b.Per {
		if same := slices.IndexFunc(unplaced, e.Equal); same >= 0 {
			b.Per[i] = b.Outputs[same]
		}
	}
}

// define returns a new column for the value of an expression.
func (b *binder) define(e *expr.Expr) *expr.Expr { return b.NewColumn(e.String(), e.Type, e.At, e) }
