package plan

// The * of a topic stands for fields that have no fixed order, and that its sample may have missed. So a union matches such columns by
// name, and the result has the rest of each record beside its columns; see tables/rest.go.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// isOpen reports whether a sample has decided some of the query's columns.
func (b *binder) isOpen() bool {
	return slices.ContainsFunc(b.starred, func(s *Source) bool {
		return !s.IsDerived() && s.Table.Flink == nil || s.Syntax.Columns == nil && slices.ContainsFunc(b.inner[s], (*binder).isOpen)
	})
}

// matchColumns returns the names of a derived source's columns, and for each its expression in each branch.
func (b *binder) matchColumns(s *Source) (names []string, parts [][]*expr.Expr) {
	branches := b.inner[s]
	names = value.Names(branches[0].Columns)
	isOther := func(inner *binder) bool { return !slices.Equal(value.Names(inner.Columns), names) }
	if !b.IsPostgres && slices.ContainsFunc(branches, (*binder).isOpen) && slices.ContainsFunc(branches, isOther) {
		if b.Version.Has(planversion.OpenStars) && !hasSingleColumns(branches) {
			return b.matchByName(branches)
		} else if !hasSingleColumns(branches) {
			b.KeepFault("a union matches the columns of * by their position, although its parts have other names there")
		}
	}
	parts = make([][]*expr.Expr, len(names))
	for _, inner := range branches {
		if len(inner.Columns) != len(names) {
			panic(syntax.Errorf(inner.Syntax.Span, "this part of the union has another number of columns (%d) than the first (%d)",
				len(inner.Columns), len(names)).Try("select the same columns in the same order"))
		}
		for i := range names {
			parts[i] = append(parts[i], inner.Outputs[i])
		}
	}
	return names, parts
}

// hasSingleColumns reports whether each branch has one column, and the statement has chosen some. Order does not matter then.
func hasSingleColumns(branches []*binder) bool {
	return !slices.ContainsFunc(branches, func(inner *binder) bool { return len(inner.Columns) != 1 }) &&
		slices.ContainsFunc(branches, func(inner *binder) bool { return !inner.isOpen() })
}

func (b *binder) matchByName(branches []*binder) (names []string, parts [][]*expr.Expr) {
	var all []value.Field
	places := make([]map[string]int, len(branches))
	for i, inner := range branches {
		places[i] = map[string]int{}
		for place, c := range inner.Columns {
			c.Name = inner.nameInUnion(place, branches[0])
			if places[i][c.Name] = place; !slices.Contains(names, c.Name) {
				all, names = append(all, c), append(names, c.Name)
			}
		}
	}
	if len(names) > maxOutputs {
		panic(syntax.Errorf(branches[0].Syntax.Span, "the union has more than %d columns", maxOutputs).Try("select fewer"))
	}
	requireNamesOfStars(branches, places)
	parts = make([][]*expr.Expr, len(names))
	for i, inner := range branches {
		inner.enter()
		for column, f := range all {
			if place, exists := places[i][f.Name]; exists {
				parts[column] = append(parts[column], inner.Outputs[place])
			} else {
				parts[column] = append(parts[column], inner.borrowed(f))
			}
		}
	}
	b.enter()
	return names, parts
}

// nameInUnion returns the name of a column. An expression without one has that of its counterpart in the first branch's list.
func (b *binder) nameInUnion(place int, first *binder) string {
	name := b.Columns[place].Name
	rank := slices.Index(b.listed, place)
	if rank < 0 || len(b.listed) != len(first.listed) {
		return name
	}
	items := slices.DeleteFunc(slices.Clone(b.Syntax.Items), func(item syntax.Item) bool { return item.Expr == nil })
	other := first.Columns[first.listed[rank]].Name
	if hasName := items[rank].Alias.End > 0 || len(items[rank].Expr.Names) > 0; hasName || slices.Contains(value.Names(b.Columns), other) {
		return name
	}
	return other
}

// requireNamesOfStars rejects a list with a name that no * has, since it is probably meant to match by position.
func requireNamesOfStars(branches []*binder, places []map[string]int) {
	isInStar := func(name string) bool {
		for i, inner := range branches {
			if _, exists := places[i][name]; exists && inner.isOpen() {
				return true
			}
		}
		return false
	}
	for i, inner := range branches {
		for name := range places[i] {
			if !isInStar(name) {
				panic(syntax.Errorf(inner.Syntax.Span, "the columns of * have no order, and this part of the union has other names").
					Try("name the columns in each part"))
			}
		}
	}
}

// borrowed returns a column that the query's * lacks, but that records outside the sample may have.
func (b *binder) borrowed(f value.Field) *expr.Expr {
	name := syntax.Name{Text: f.Name}
	if b.borrow(f); f.Type.Kind != value.Null {
		if s := b.hiddenIn(name); s != nil && b.borrows(f.Name) {
			return b.column(s, []syntax.Name{name}, b.Syntax.Span)
		}
	}
	return expr.NewConstant(value.Value{}, value.Of(value.Null))
}

func (b *binder) borrow(f value.Field) {
	if len(b.starred) != 1 || f.Type.Kind == value.Null {
		return
	}
	if s := b.starred[0]; !s.IsDerived() {
		s.Table.Borrow(f)
	}
	for _, inner := range b.inner[b.starred[0]] {
		inner.borrow(f)
	}
}

// borrows reports whether each topic below the query's * has borrowed a column.
func (b *binder) borrows(name string) bool {
	s := b.starred[0]
	if !s.IsDerived() {
		return s.Table.Column(name) != nil && s.Table.Column(name).IsBorrowed
	}
	return !slices.ContainsFunc(b.inner[s], func(inner *binder) bool { return !inner.borrows(name) })
}

// exceptUnknown applies a name in EXCEPT to the fields that the samples of some sources have missed.
func (b *binder) exceptUnknown(sources []*Source, name string) {
	for _, s := range sources {
		s.Table.Except(name)
		for _, inner := range b.inner[s] {
			if !inner.comparesRows() {
				inner.exceptUnknown(inner.starred, name)
			}
		}
	}
}

// showBelow notes that the result depends on all fields below a column, if a * has given that.
func (b *binder) showBelow(name string, below tables.Below) {
	for _, c := range b.shown {
		s := c.source
		if s == nil || c.names[0].Text != name {
			continue
		}
		for i, u := range s.Uses {
			if slices.Equal(u.Path, []string{name}) && s.Table.HasRest() && !u.IsOfRecord && !s.IsDerived() {
				s.Uses[i].Below = max(u.Below, below)
			}
		}
		for _, inner := range b.inner[s] {
			i, column := slices.Index(value.Names(inner.Columns), name), b.columns[columnID{s, value.QuoteName(name)}]
			if i >= 0 && column != nil && !inner.Columns[i].Type.Equal(column.Type) {
				inner.showBelow(name, tables.RejectsBelow)
			}
			inner.showBelow(name, below)
		}
	}
}

// showStar notes that the result depends on all fields of the sources that * stands for.
func (b *binder) showStar() {
	for _, c := range b.Columns {
		if !c.Type.Kind.IsScalar() {
			b.showBelow(c.Name, tables.PassesBelow)
		}
	}
	b.showSources()
}

func (b *binder) showSources() {
	for _, s := range b.starred {
		s.HasStar = s.Table.Flink == nil && len(s.Table.Masks()) == 0
		for _, inner := range b.inner[s] {
			inner.showSources()
		}
	}
}

// comparesRows reports whether the query's result has groups instead of rows, as with DISTINCT. The rest cannot pass then.
func (b *binder) comparesRows() bool { return b.Grouping != nil || b.Syntax.IsDistinct }

// rests returns the columns with the fields that the query's * stands for beyond its other columns.
func (b *binder) rests() (all []*expr.Expr) {
	for i, s := range b.starred {
		switch {
		case b.comparesRows() || slices.Contains(b.starred[:i], s):
		case s.IsDerived():
			all = append(all, b.restsOfBranches(s)...)
		case s.Table.HasRest():
			for j, u := range s.Uses { // its text has the unknown fields below it
				s.Uses[j].IsCopied = u.IsCopied || !u.Type.Kind.IsScalar()
			}
			all = append(all, s.RecordPart(tables.RestColumn, value.Of(value.String)))
		}
	}
	return all
}

func (b *binder) restsOfBranches(s *Source) (all []*expr.Expr) {
	var ofBranches [][]*expr.Expr
	most := 0
	for _, inner := range b.inner[s] {
		rests := inner.rests()
		ofBranches, most = append(ofBranches, rests), max(most, len(rests))
	}
	for i := range most {
		parts := slices.Repeat([]*expr.Expr{expr.NewConstant(value.Value{}, value.Of(value.String))}, len(ofBranches))
		for branch, rests := range ofBranches {
			if i < len(rests) {
				parts[branch] = rests[i]
			}
		}
		all = append(all, b.passOn(s, tables.RestColumn, parts, s.Syntax.Span))
	}
	return all
}

// NewRestWriter returns the writer for the values of Rests.
func (q *Query) NewRestWriter(isClosed bool) *tables.RestWriter {
	w := &tables.RestWriter{Columns: q.Columns, IsClosed: isClosed}
	for _, s := range q.Sources {
		w.Tables = append(w.Tables, s.Table)
	}
	return w
}

// IsRest reports whether a slot has fields without a column.
func (s *Statement) IsRest(slot int) bool {
	hasRest := func(source *Source) bool {
		return slices.ContainsFunc(source.Uses, func(u tables.Use) bool { return u.Slot == slot && u.IsRest() })
	}
	isRest := func(e *expr.Expr) bool { return e.Op == expr.Column && e.Slot != slot && s.IsRest(e.Slot) }
	return slices.ContainsFunc(s.Sources, hasRest) || slices.ContainsFunc(s.definitions[slot], isRest)
}
