package plan

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// usingColumn is what a name of USING means without a table: the column of the side that always has a row, or else the first that is
// not NULL.
type usingColumn struct {
	name    syntax.Name
	expr    *syntax.Expr
	sources []*Source
}

func pathOf(at syntax.Span, names ...syntax.Name) *syntax.Expr {
	return &syntax.Expr{Span: at, Kind: syntax.Path, Names: names}
}

func callOf(function string, args ...*syntax.Expr) *syntax.Expr {
	return &syntax.Expr{Span: args[0].Span, Kind: syntax.Call, Name: function, Args: args}
}

// bindUsing returns the condition of the latest source.
func (b *binder) bindUsing(s *Source) (on *expr.Expr) {
	for i, name := range s.Syntax.Using {
		if slices.ContainsFunc(s.Syntax.Using[:i], func(other syntax.Name) bool { return strings.EqualFold(other.Text, name.Text) }) {
			panic(syntax.Errorf(name.Span, "USING has %s twice", value.QuoteName(name.Text)).Try("remove one"))
		}
		left, right := b.sideOfUsing(name, b.From[:len(b.From)-1]), b.sideOfUsing(name, []*Source{s})
		on = expr.And(on, b.exprs.Condition(callOf("=", left.expr, right.expr), "USING"))
		shared := &usingColumn{name: left.name, expr: left.expr, sources: append(slices.Clip(left.sources), s)}
		if s.Join.IsRight && s.Join.IsLeft {
			shared.expr = callOf("COALESCE", left.expr, right.expr)
		} else if s.Join.IsRight {
			shared.expr = right.expr
		}
		b.using = append(b.using, shared)
	}
	return on
}

func (b *binder) sideOfUsing(name syntax.Name, among []*Source) *usingColumn {
	b.visible = among
	defer func() { b.visible = b.From }()
	if earlier := b.usingColumnOf(pathOf(name.Span, name)); earlier != nil {
		return earlier
	}
	s, _ := b.locate([]syntax.Name{name})
	if s == nil {
		panic(b.unknownColumn([]syntax.Name{name}, among))
	}
	if c := s.Table.Find(name); c != nil {
		name.Text = c.Name
	}
	return &usingColumn{name, pathOf(name.Span, syntax.Name{Text: s.Alias}, name), []*Source{s}}
}

// usingColumnOf returns nil unless a path is a name of USING, and no other visible source has such a column.
func (b *binder) usingColumnOf(path *syntax.Expr) *usingColumn {
	for _, c := range slices.Backward(b.using) {
		if len(path.Names) != 1 || !strings.EqualFold(c.name.Text, path.Names[0].Text) {
			continue
		}
		isHidden := func(s *Source) bool { return !slices.Contains(b.visible, s) }
		isRival := func(s *Source) bool { return !slices.Contains(c.sources, s) && b.has(s, path.Names[0]) }
		if !slices.ContainsFunc(c.sources, isHidden) && !slices.ContainsFunc(b.visible, isRival) {
			return c
		}
	}
	return nil
}

// mergeUsing takes the columns of * up to those of a source. Each name of its USING then comes first, and only once.
func (b *binder) mergeUsing(all []starred, s *Source) (merged []starred) {
	for _, c := range b.using {
		if c.sources[len(c.sources)-1] == s {
			merged = append(merged, starred{nil, []syntax.Name{c.name}})
			all = slices.DeleteFunc(all, func(other starred) bool { return strings.EqualFold(other.names[0].Text, c.name.Text) })
		}
	}
	return append(merged, all...)
}
