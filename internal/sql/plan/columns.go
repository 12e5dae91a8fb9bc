package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const maxSlots = 5000

// columnID identifies a column of a source, or a field below it.
type columnID struct {
	source *Source
	path   string
}

// resolve returns the column that a path such as o.address.city stands for.
func (b *binder) resolve(e *syntax.Expr) *expr.Expr {
	if b.navigation != nil {
		return b.resolveInPattern(e)
	}
	if len(e.Names) == 1 {
		if i := b.findOutput(e.Names[0]); i >= 0 {
			return b.Outputs[i]
		}
	}
	if shared := b.usingColumnOf(e); shared != nil {
		return placed(b.exprs.Bind(shared.expr), e.Span)
	}
	s, names := b.locate(e.Names)
	if s == nil {
		b.rejectCorrelation(e)
		err := b.unknownColumn(names, b.visible)
		err.IsUnknownColumn = true
		panic(err)
	}
	b.rejectRepeated(s, names[0])
	return b.column(s, names, e.Span)
}

// locate returns the source that a path begins with, and the path within that. The source is nil if none has such a column.
func (b *binder) locate(names []syntax.Name) (*Source, []syntax.Name) {
	last := len(names) - 1 // that may be a column's
	for names[last].IsField {
		last--
	}
	qualified, rest := b.qualifier(names[:last])
	if rest = append(slices.Clip(rest), names[last:]...); qualified != nil && b.has(qualified, rest[0]) {
		return qualified, rest
	}
	var found *Source
	for _, s := range b.visible {
		if !b.has(s, names[0]) {
			continue
		}
		if found != nil {
			name := value.QuoteName(names[0].Text)
			panic(syntax.Errorf(names[0].Span, "both %s and %s have a column %s", found.Alias, s.Alias, name).
				Try("write %s.%s or %s.%[2]s", value.QuoteName(found.Alias), name, value.QuoteName(s.Alias)).WithCode(syntax.AmbiguousColumn))
		}
		found = s
	}
	if found == nil && qualified != nil {
		panic(b.unknownColumn(rest, []*Source{qualified}))
	}
	return found, names
}

// qualifier returns the source that the first names spell, or nil, and the other names. A topic's name can have dots.
func (b *binder) qualifier(names []syntax.Name) (*Source, []syntax.Name) {
	spelled := ""
	for i, name := range names {
		spelled += name.Text
		for _, s := range b.visible {
			if strings.EqualFold(s.Alias, spelled) {
				return s, names[i+1:]
			}
		}
		spelled += "."
	}
	return nil, names
}

func (b *binder) has(s *Source, name syntax.Name) bool {
	return s.Table.Find(name) != nil || b.windowColumn(s, name) != nil || b.hasHidden(s, name)
}

// column gives a slot to a column of a source, or to a field below it.
func (b *binder) column(s *Source, names []syntax.Name, at syntax.Span) *expr.Expr {
	found, rest := b.windowColumn(s, names[0]), names[1:]
	if c := s.Table.Find(names[0]); found == nil && s.IsDerived() {
		found = b.derived(s, names[0], at)
	} else if found == nil && c.Computed != nil {
		found = b.computed(s, c)
	} else if found == nil {
		found, rest = b.stored(s, c, rest, at), nil
	}
	e := placed(found, at)
	for _, name := range rest {
		e = b.exprs.Field(e, name, at)
	}
	return e
}

// newColumn returns a column that has no slot yet.
func (b *binder) newColumn(s *Source, path []string, t value.Type, at syntax.Span) *expr.Expr {
	name := tables.PathText(path)
	if len(b.Syntax.Sources) > 1 {
		name = value.QuoteName(s.Alias) + "." + name
	}
	return expr.NewColumn(name, -1, t, at)
}

func (b *binder) place(s *Source, e *expr.Expr) *expr.Expr {
	if b.Slots >= maxSlots && !b.isBound {
		panic(syntax.Errorf(e.At, "the query uses more than %d columns", maxSlots).Try("select fewer"))
	}
	e.Slot = b.Slots
	b.Slots++
	b.owners, s.Slots = append(b.owners, s), append(s.Slots, e.Slot)
	return e
}

func (b *binder) stored(s *Source, c *tables.Column, fields []syntax.Name, at syntax.Span) *expr.Expr {
	path, t := []string{c.Name}, c.Type
	describe := func() *expr.Expr {
		e, note := b.newColumn(s, path, t, at), s.Table.Note(path)
		e.Sample = expr.Sample{Retype: s.Table.Retype(path), Untyped: note.Untyped, Likely: note.Likely, IsNumerals: note.IsNumerals,
			HasTimes: note.HasTimes, LostType: s.Table.LostType(path, t), Binary: s.Table.BinaryRemedy(path, t)}
		guesses := guessesFor(s.Table, slices.Clone(path))
		e.Sample.Guess, e.Sample.OfField = guesses.Guess, guesses.OfField
		return e
	}
	for _, name := range fields {
		if s.Table.IsWhollyMasked(path) {
			break
		}
		f := t.Fields[expr.FieldIndex(describe(), name)]
		path, t = append(path, f.Name), f.Type
	}
	if s.Table.IsMasked(path, t) {
		panic(syntax.Errorf(at, "%s is masked, or has masked fields", tables.PathText(path)).Try("leave it out"))
	}
	if warning := s.Table.CheckBinary(path, at); warning != "" {
		b.warn(warning)
	}
	id := columnID{s, tables.PathText(path)}
	if b.columns[id] == nil {
		b.columns[id] = b.place(s, describe())
		isJSONB := b.IsPostgres && expr.IsShownAsJSONB(t) // it has all that the record has
		s.Uses = append(s.Uses, tables.Use{Path: path, Type: t, Slot: b.columns[id].Slot, IsCopied: isJSONB,
			HasMicros: b.IsPostgres && !isJSONB})
	}
	return b.columns[id]
}

// guessesFor returns the part of a sample that says why a column or a field has no type, and which it may have.
func guessesFor(t *tables.Table, path []string) expr.Sample {
	note := t.Note(path)
	return expr.Sample{Retype: t.Retype(path), Untyped: note.Untyped, Likely: note.Likely,
		Guess:   func(wanted value.Kind) *syntax.Guess { return t.Guess(path, wanted) },
		OfField: func(name string) expr.Sample { return guessesFor(t, append(slices.Clip(path), name)) }}
}

func (b *binder) computed(s *Source, c *tables.Column) *expr.Expr {
	const maxChain = 20
	id := columnID{s, value.QuoteName(c.Name)}
	if known := b.columns[id]; known != nil {
		return known
	}
	if slices.Contains(b.pending, id) || len(b.pending) == maxChain {
		panic(syntax.Errorf(c.Computed.Span, "the computed column %s depends on itself, or on too many others", id.path).Try("use stored columns"))
	}
	b.pending = append(b.pending, id)
	e := b.within(s, c.Computed)
	b.pending = b.pending[:len(b.pending)-1]
	expr.RejectAggregates(e, "a computed column", "use it in the SELECT")
	if b.Window.IsUsedBy(e) {
		panic(syntax.Errorf(e.At, "a computed column cannot use a window's bounds").Try("use them in the SELECT"))
	}
	if c.IsAlias && e.Op == expr.Column {
		b.columns[id] = e
		return e
	}
	b.columns[id] = b.place(s, b.newColumn(s, []string{c.Name}, e.Type, e.At))
	s.Computed = append(s.Computed, Computed{Slot: b.columns[id].Slot, Expr: e})
	b.definitions[b.columns[id].Slot] = []*expr.Expr{e}
	return b.columns[id]
}

// otherNames has the names that filters and other systems have for the extra columns.
var otherNames = map[string]string{
	"time": tables.TimestampColumn, "timestamp": tables.TimestampColumn, "rowtime": tables.TimestampColumn,
	"key": tables.KeyColumn, "rowkey": tables.KeyColumn, "partition": tables.PartitionColumn, "offset": tables.OffsetColumn,
	"headers": tables.HeadersColumn, "value": tables.ValueColumn,
}

func (b *binder) unknownColumn(names []syntax.Name, among []*Source) *syntax.Error {
	name := names[0]
	lower, quoted := strings.ToLower(name.Text), value.QuoteName(name.Text)
	if len(among) == 0 {
		return syntax.Errorf(name.Span, "there is no column %s", quoted).Try("add FROM and a topic, or put text in single quotes").
			WithCode(syntax.UndefinedColumn)
	}
	t := among[0].Table
	var known []string
	for _, s := range among {
		for _, c := range s.Table.Star() {
			known = append(known, c.Name)
		}
	}
	err := syntax.Errorf(name.Span, "%s has no column %s", t.Name, quoted).WithCode(syntax.UndefinedColumn)
	if len(among) > 1 {
		err.Message = "no table has a column " + quoted
	}
	declaration := fmt.Sprintf(t.Retype([]string{name.Text}), "STRING")
	switch {
	case name.IsQuoted && name.Text != "" && strings.Trim(name.Text, "-.0123456789") == "":
		return err.Try("double quotes make a name, so remove them from a number")
	case !slices.ContainsFunc(among, func(s *Source) bool { return !s.IsDerived() }):
		return err.Try("%s; a subquery has only the columns that it selects", strings.TrimSuffix(expr.Suggest(name.Text, known, "columns"), "?"))
	case lower == "value" && len(names) > 1:
		return err.Try("the fields of the value are columns, so remove %s and the dot", name.Text)
	case otherNames[lower] != "":
		return err.Try("the record's %s is in the column %s", strings.TrimPrefix(otherNames[lower], "_"), otherNames[lower])
	case lower == "window_start" || lower == "window_end" || lower == "window_time":
		return err.Try("FROM TUMBLE(TABLE %s, DESCRIPTOR(_timestamp), INTERVAL '1' MINUTE) adds window_start and window_end", tables.QuoteTopic(t.Name))
	case lower == tables.OpColumn:
		return err.Try("start with CREATE TEMPORARY TABLE %s WITH ('read' = 'changes');", tables.QuoteTopic(t.Name))
	case b.isOutputName(name):
		return err.Try("a name after AS is known only in GROUP BY, HAVING and ORDER BY, so repeat its expression")
	case slices.ContainsFunc(among, isBehindTransaction):
		hidden := among[slices.IndexFunc(among, isBehindTransaction)].Table
		return err.Try(`the records of %s are in or behind an open transaction, which "gregor txn list" shows; wait for its end`, hidden.Name)
	case t.Sampled == 0 && len(among) == 1:
		return err.Try("the topic has no records to take columns from, so declare them: %s", declaration)
	}
	return err.Try("%s; for text, write %s; if the sample has missed the field, start with %s",
		strings.Replace(expr.Suggest(name.Text, known, "columns"), "?", "", 1), value.QuoteText(name.Text), declaration)
}

func isBehindTransaction(s *Source) bool { return s.Table.IsBehindTransaction() }

func (b *binder) isOutputName(name syntax.Name) bool {
	return slices.ContainsFunc(b.Syntax.Items, func(item syntax.Item) bool {
		return item.Alias.End > 0 && strings.EqualFold(item.Alias.Text, name.Text)
	})
}
