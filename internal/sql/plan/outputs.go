package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const maxOutputs = 2000

func (b *binder) bindOutputs() {
	for _, item := range b.Syntax.Items {
		if item.Expr == nil {
			b.expandStar(item)
			continue
		}
		bind := b.exprs.Bind
		if b.isOutermost && !b.IsPostgres {
			bind = b.exprs.BindFinalColumn
		}
		e := bind(item.Expr)
		b.listed = append(b.listed, len(b.Columns))
		b.addOutput(b.nameOf(item, e), e)
	}
	if len(b.Columns) == 0 {
		panic(syntax.Errorf(b.Syntax.Items[0].Span, "no column is left to select").Try("name one, such as _offset"))
	}
	taken, mark := map[string]bool{}, "_"
	if b.IsPostgres {
		mark = repeatMark
	}
	for i := range b.Columns {
		c := &b.Columns[i]
		for n, name := 2, c.Name; taken[c.Name]; n++ {
			c.Name = name + mark + strconv.Itoa(n)
		}
		taken[c.Name] = true
	}
}

// nameOf gives a column without an alias the spelling that its table has.
func (b *binder) nameOf(item syntax.Item, e *expr.Expr) string {
	if item.Alias.End > 0 || len(item.Expr.Names) == 0 {
		return item.Alias.Text
	}
	if c := b.derivedColumnOf(item.Expr); c != nil {
		return c.Name
	}
	if u := b.useOf(e); u != nil && item.Expr.Names[0].Text != tables.ExportedPartitionColumn {
		return u.Path[len(u.Path)-1]
	}
	return item.Expr.Names[len(item.Expr.Names)-1].Text
}

// derivedColumnOf returns nil unless an expression is a column of a subquery, or of Flink's table.
func (b *binder) derivedColumnOf(e *syntax.Expr) *tables.Column {
	if e.Kind != syntax.Path || b.usingColumnOf(e) != nil {
		return nil
	}
	if s, names := b.locate(e.Names); s != nil && (s.IsDerived() || s.Table.Flink != nil) && len(names) == 1 {
		return s.Table.Find(names[0])
	}
	return nil
}

// useOf returns nil unless the expression is a stored column.
func (b *binder) useOf(e *expr.Expr) *tables.Use {
	if e.Op != expr.Column || b.owners[e.Slot] == nil {
		return nil
	}
	uses := b.owners[e.Slot].Uses
	if i := slices.IndexFunc(uses, func(u tables.Use) bool { return u.Slot == e.Slot }); i >= 0 {
		return &uses[i]
	}
	return nil
}

func (b *binder) addOutput(name string, e *expr.Expr) {
	if len(b.Outputs) == maxOutputs {
		panic(syntax.Errorf(e.At, "the result has more than %d columns", maxOutputs).Try("select fewer"))
	}
	b.Columns = append(b.Columns, value.Field{Name: name, Type: e.Type})
	b.Outputs = append(b.Outputs, e)
}

// starred is a column that a star stands for.
type starred struct {
	source *Source // nil for a column of USING
	names  []syntax.Name
}

func (b *binder) expandStar(item syntax.Item) {
	earlier := len(b.starred)
	all := b.starColumns(item)
	names := make([]string, len(all))
	for i, c := range all {
		names[i] = c.names[len(c.names)-1].Text
	}
	excepted := map[string]bool{}
	for _, name := range item.Except {
		i := name.Find(names)
		if i < 0 {
			panic(syntax.Errorf(name.Span, "* has no column %s", value.QuoteName(name.Text)).Try("%s", expr.Suggest(name.Text, names, "columns")))
		}
		excepted[names[i]] = true
		if name.IsQuoted || !b.Version.Has(planversion.OpenStars) {
			continue
		}
		for _, other := range names {
			excepted[other] = excepted[other] || strings.EqualFold(other, name.Text)
		}
		b.exceptUnknown(b.starred[earlier:], name.Text)
	}
	for i, c := range all {
		if excepted[names[i]] {
			continue
		}
		if len(c.names) == 1 {
			b.shown = append(b.shown, c)
		}
		if c.source == nil {
			b.addOutput(names[i], b.resolve(&syntax.Expr{Span: item.Span, Kind: syntax.Path, Names: c.names}))
			continue
		}
		if stored := c.source.Table.Column(names[i]); len(c.names) == 1 && stored != nil && c.source.Table.IsMasked(names[i:i+1], stored.Type) {
			b.warn(fmt.Sprintf("* leaves out %s, which is masked or has masked fields", value.QuoteName(names[i])))
			continue
		}
		b.addOutput(names[i], b.column(c.source, c.names, item.Span))
	}
}

func (b *binder) starColumns(item syntax.Item) (all []starred) {
	sources := b.From
	if s, rest := b.qualifier(item.Of); s != nil && len(rest) == 0 {
		sources = []*Source{s}
	} else if item.Of != nil {
		return b.starFields(item)
	}
	if len(sources) == 0 {
		panic(syntax.Errorf(item.Span, "* needs a table").Try("add FROM and a topic"))
	}
	for _, s := range sources {
		s.IsStarred, b.starred = true, append(b.starred, s)
		var names []string
		for _, c := range s.Table.Star() {
			names = append(names, c.Name)
		}
		if b.windowColumn(s, syntax.Name{Text: windowStart}) != nil {
			names = append(slices.DeleteFunc(names, func(name string) bool { return name == windowStart || name == windowEnd }), windowStart, windowEnd)
		}
		for _, name := range names {
			all = append(all, starred{s, []syntax.Name{{Span: item.Span, Text: name}}})
		}
		if item.Of == nil {
			all = b.mergeUsing(all, s)
		}
	}
	return all
}

// starFields expands a star after a ROW.
func (b *binder) starFields(item syntax.Item) (all []starred) {
	s, names := b.locate(item.Of)
	if s == nil {
		panic(b.unknownColumn(names, b.visible))
	}
	s.IsStarred = s.IsStarred || b.selects > 1
	row := b.column(s, names, item.Span)
	if row.Type.Kind != value.Row {
		panic(syntax.Errorf(item.Span, "%s has no fields", row).Try("remove .*"))
	}
	for _, f := range row.Type.Fields {
		all = append(all, starred{s, append(slices.Clip(names), syntax.Name{Span: item.Span, Text: f.Name})})
	}
	return all
}

// bindResult binds an expression of GROUP BY, HAVING, ORDER BY or PER, in which a name can also mean an output. A column of that
// name comes first, unless the expression is only that name and prefersOutput is set.
func (b *binder) bindResult(e *syntax.Expr, prefersOutput bool) *expr.Expr {
	defer func() { b.aliases = nil }()
	b.aliases = slices.Clone(b.Columns)
	if prefersOutput && e.Kind == syntax.Path {
		return b.exprs.Bind(e)
	}
	for i, c := range b.aliases {
		if slices.ContainsFunc(b.From, func(s *Source) bool { return b.has(s, syntax.Name{Text: c.Name}) }) {
			b.aliases[i].Name = ""
		}
	}
	return b.exprs.Bind(e)
}

// bindEntry is like bindResult, and reads a number as the position of an output.
func (b *binder) bindEntry(e *syntax.Expr, clause string) *expr.Expr {
	if e.Kind != syntax.Literal {
		return b.bindResult(e, clause == "ORDER BY")
	}
	if n := e.Value.Int(); e.Value.Kind() == value.Bigint && n >= 1 && n <= int64(len(b.Columns)) {
		return b.Outputs[n-1]
	}
	panic(syntax.Errorf(e.Span, "a constant in %s has no effect", clause).
		Try("write a column without single quotes, or its position from 1 to %d", len(b.Columns)))
}

func (b *binder) bindOrder() {
	if len(b.Syntax.OrderBy) > maxKeys {
		panic(syntax.Errorf(b.Syntax.OrderBy[maxKeys].Expr.Span, "ORDER BY has more than %d entries", maxKeys).Try("use fewer"))
	}
	for _, o := range b.Syntax.OrderBy {
		e := b.exprs.Ordered(b.bindEntry(o.Expr, "ORDER BY"), "ORDER BY")
		i := slices.IndexFunc(b.Outputs, e.Equal)
		if i < 0 && b.Syntax.IsDistinct {
			panic(syntax.Errorf(o.Expr.Span, "after SELECT DISTINCT, ORDER BY can only use the selected columns").Try("select it too"))
		} else if i < 0 {
			i, b.Outputs = len(b.Outputs), append(b.Outputs, e)
		}
		b.Order = append(b.Order, Order{Output: i, IsDescending: o.IsDescending, NullsFirst: o.NullsFirst})
	}
	if b.Syntax.IsDistinct {
		for _, e := range b.Outputs {
			expr.RequireScalar(e, "DISTINCT")
		}
	}
}
