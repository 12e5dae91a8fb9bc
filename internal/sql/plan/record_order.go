package plan

import (
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// RecordOrder returns the timestamp, the partition and the offset of the record that a row comes from, and adds them to the source.
func (s *Source) RecordOrder() []*expr.Expr {
	part := func(name string, kind value.Kind) *expr.Expr {
		if c := s.Table.Column(name); c.IsExtra && c.Type.Kind == kind {
			return s.binder.stored(s, c, nil, s.Syntax.Span)
		}
		return s.RecordPart(name, value.Of(kind))
	}
	return []*expr.Expr{
		part(tables.TimestampColumn, value.TimestampLTZ),
		part(tables.PartitionColumn, value.Bigint),
		part(tables.OffsetColumn, value.Bigint),
	}
}

// ElementOrder returns the column that orders the rows of one record, and adds it to the source. It returns nil if each has at most one.
func (s *Source) ElementOrder() []*expr.Expr {
	if !s.Table.HasElements() {
		return nil
	}
	return []*expr.Expr{s.RecordPart(tables.ElementColumn, value.Of(value.Bigint))}
}
