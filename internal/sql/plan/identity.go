package plan

// The columns that identify a source's rows need not be in the statement. So they can be added to it after it has been bound.

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// NewColumn returns a column in a new slot. parts has what its value is computed from, if anything.
func (s *Statement) NewColumn(name string, t value.Type, at syntax.Span, parts ...*expr.Expr) *expr.Expr {
	column := expr.NewColumn(name, s.Slots, t, at)
	s.Slots, s.owners = s.Slots+1, append(s.owners, nil)
	if parts != nil {
		s.definitions[column.Slot] = parts
	}
	return column
}

// UniqueKey returns columns that no two rows of a topic share, and adds them to the source. It returns nil for a table whose keys
// cannot be read as columns.
func (s *Source) UniqueKey() []*expr.Expr {
	t := s.Table
	switch key := t.Column(tables.KeyColumn); {
	case t.Read != tables.CurrentRows, s.HasNoKey():
		return append([]*expr.Expr{s.position(tables.PartitionColumn), s.position(tables.OffsetColumn)}, s.ElementOrder()...)
	case s.PrimaryKey != nil:
		return s.PrimaryKey
	case !key.IsExtra || t.IsMasked([]string{key.Name}, key.Type):
		return nil
	case key.Type.Kind.IsScalar():
		return []*expr.Expr{s.binder.stored(s, key, nil, s.Syntax.Span)}
	case slices.ContainsFunc(key.Type.Fields, func(f value.Field) bool { return !f.Type.Kind.IsScalar() }):
		return nil
	}
	var columns []*expr.Expr
	for _, f := range t.Column(tables.KeyColumn).Type.Fields {
		columns = append(columns, s.keyField(f))
	}
	return columns
}

// HasNoKey reports whether only the records that have added them tell the rows of a table apart.
func (s *Source) HasNoKey() bool { return s.WholeRow != nil && s.PrimaryKey == nil }

// keyField prefers the field of the value that repeats one of the key, since statements name that.
func (s *Source) keyField(f value.Field) *expr.Expr {
	t, name := s.Table, syntax.Name{Text: f.Name}
	c := t.Find(name)
	isField := c != nil && !c.IsExtra && c.Computed == nil && c.Type.Kind.IsScalar() && !t.IsMasked([]string{c.Name}, c.Type)
	if isField && s.MayRepeatKey([]string{c.Name}) {
		return s.binder.stored(s, c, nil, s.Syntax.Span)
	}
	return s.binder.stored(s, t.Column(tables.KeyColumn), []syntax.Name{name}, s.Syntax.Span)
}

// MayRepeatKey is false for a field that has differed from the record's key in the sample.
func (s *Source) MayRepeatKey(path []string) bool {
	return s.Table.KeyCopies == nil || slices.Contains(s.Table.KeyCopies, tables.PathText(path))
}

// StoredColumn returns the use of a column, also within a cast, or nil.
func (s *Source) StoredColumn(e *expr.Expr) *tables.Use {
	if e.Op == "CAST" {
		e = e.Args[0]
	}
	if i := slices.IndexFunc(s.Uses, func(u tables.Use) bool { return e.Op == expr.Column && u.Slot == e.Slot }); i >= 0 {
		return &s.Uses[i]
	}
	return nil
}

// KeyPlaces says which of some expressions can make up a table's key. If they do not cover it, it names a part that is missing.
func (s *Source) KeyPlaces(all []*expr.Expr) (isKey []bool, missing string) {
	isKey = make([]bool, len(all))
	cover := func(name string, matches func(*expr.Expr) bool) {
		if i := slices.IndexFunc(all, matches); i >= 0 {
			isKey[i] = true
		} else if missing == "" {
			missing = name
		}
	}
	isStored := func(matches func(path []string) bool) func(*expr.Expr) bool {
		return func(e *expr.Expr) bool { u := s.StoredColumn(e); return u != nil && matches(u.Path) }
	}
	switch fields := value.Names(s.Table.Column(tables.KeyColumn).Type.Fields); {
	case s.HasNoKey():
		missing = "PRIMARY KEY"
	case s.PrimaryKey != nil:
		for _, column := range s.PrimaryKey {
			cover(column.String(), func(e *expr.Expr) bool { return e.Equal(column) || e.Op == "CAST" && e.Args[0].Equal(column) })
		}
	case len(all) == 1 && len(fields) <= 1:
		cover(tables.KeyColumn, isStored(func([]string) bool { return true }))
	case len(fields) > 0:
		for _, name := range fields {
			cover(value.QuoteName(name), isStored(func(path []string) bool { return strings.EqualFold(path[len(path)-1], name) }))
		}
	default:
		cover(tables.KeyColumn, isStored(func(path []string) bool { return path[0] == tables.KeyColumn }))
	}
	return isKey, missing
}

// position returns the record's partition or offset.
func (s *Source) position(name string) *expr.Expr {
	if c := s.Table.Column(name); c.IsExtra {
		return s.binder.stored(s, c, nil, s.Syntax.Span)
	}
	return s.RecordPart(name, value.Of(value.Bigint))
}

// RecordPart adds a column for a part of the record; see tables.Use.
func (s *Source) RecordPart(name string, t value.Type) *expr.Expr {
	b, id := s.binder, columnID{s, "the record's " + name}
	if b.columns[id] == nil {
		column := b.place(s, b.newColumn(s, []string{name}, t, s.Syntax.Span))
		b.columns[id], s.Uses = column, append(s.Uses, tables.Use{Path: []string{name}, Type: t, Slot: column.Slot, IsOfRecord: true})
	}
	return b.columns[id]
}
