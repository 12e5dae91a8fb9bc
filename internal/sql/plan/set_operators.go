package plan

import (
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// groupOperands makes INTERSECT or EXCEPT a grouping of the rows of both operands by all columns, so NULL equals NULL. HAVING then
// asks from which operands a group has rows. * must have been bound, since this adds a column for that.
func (b *binder) groupOperands() {
	s := *b.Syntax
	if s.Operator == "" {
		return
	}
	for i, e := range b.Outputs {
		expr.RequireScalar(e, s.Operator)
		s.GroupBy = append(s.GroupBy, literalOf(s.Span, value.NewBigint(int64(i+1))))
	}
	source, name, number := b.From[0], "operand", value.Of(value.Bigint)
	for source.Table.Find(syntax.Name{Text: name}) != nil {
		name += "_"
	}
	column := b.place(source, b.newColumn(source, []string{name}, number, s.Span))
	parts := []*expr.Expr{expr.NewConstant(value.NewBigint(1), number), expr.NewConstant(value.NewBigint(2), number)}
	source.Merged, b.definitions[column.Slot] = append(source.Merged, Merged{column.Slot, parts}), parts
	source.Table.Columns = append(source.Table.Columns, tables.Column{Name: name, Type: number})
	b.columns[columnID{source, name}] = column

	operand := pathOf(s.Span, syntax.Name{Span: s.Span, Text: name})
	if s.Operator == syntax.Intersect {
		s.Having = callOf("<", callOf("MIN", operand), callOf("MAX", operand))
	} else {
		s.Having = callOf("=", callOf("MAX", operand), literalOf(s.Span, value.NewBigint(1)))
	}
	b.Syntax = &s
}
