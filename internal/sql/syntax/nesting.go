package syntax

import (
	"slices"
	"strings"
	"time"
)

// FindView returns the latest of some views with a name, and those that its own query can use.
func FindView(views []*View, name Name) (found *View, earlier []*View) {
	for i, v := range slices.Backward(views) {
		if !name.HasSchema && (v.Name.Text == name.Text || !name.IsPostgres && strings.EqualFold(v.Name.Text, name.Text)) {
			return v, views[:i:i]
		}
	}
	return nil, nil
}

// Tables returns the names of the topics that a query reads, also through views and in its expressions.
func Tables(s *Select, views []*View) (names []Name) {
	isVisited := map[*Select]bool{}
	var visit func(s *Select, views []*View)
	visit = func(s *Select, views []*View) {
		if isVisited[s] {
			return
		}
		isVisited[s], views = true, slices.Concat(views, s.With)
		for _, source := range s.Sources {
			for _, inner := range source.Queries {
				visit(inner, views)
			}
			if v, earlier := FindView(views, source.Table); v != nil {
				visit(v.Select, earlier)
			} else if source.Queries == nil && source.Unnest == nil {
				names = append(names, source.Table)
			}
		}
		for _, inner := range s.queriesInExpressions() {
			visit(inner, views)
		}
	}
	visit(s, views)
	return names
}

// queriesInExpressions leaves out those that are deeper in other queries.
func (s *Select) queriesInExpressions() (queries []*Select) {
	waiting := slices.Concat(s.DistinctOn, s.GroupBy, []*Expr{s.Where, s.Having, s.Qualify}, orderedBy(s.OrderBy))
	for _, item := range s.Items {
		waiting = append(waiting, item.Expr)
	}
	for _, source := range s.Sources {
		waiting = append(waiting, source.On, source.AsOf, source.Unnest)
	}
	if s.Emit != nil {
		waiting = append(waiting, s.Emit.Per...)
	}
	isVisited := map[*Expr]bool{nil: true} // the conditions of a CASE can share their subject
	for i := 0; i < len(waiting); i++ {
		e := waiting[i]
		if isVisited[e] {
			continue
		}
		isVisited[e] = true
		waiting = append(append(append(waiting, e.Filter), e.Args...), orderedBy(e.OrderBy)...)
		if e.Over != nil {
			waiting = append(append(waiting, e.Over.PartitionBy...), orderedBy(e.Over.OrderBy)...)
		}
		if e.Query != nil {
			queries = append(queries, e.Query)
		}
	}
	return queries
}

func orderedBy(order []Order) (all []*Expr) {
	for _, o := range order {
		all = append(all, o.Expr)
	}
	return all
}

// query parses a SELECT, or several with operators such as UNION, and any WITH before them.
func (p *parser) query() *Select {
	defer p.nest()()
	start := p.next.Start
	var views []*View
	if p.accept("WITH") {
		if p.sees("RECURSIVE") && p.afterNext().key != "AS" {
			panic(Errorf(p.next.Span, "WITH RECURSIVE is not supported").Try("%s", exportInstead))
		}
		p.list(func() { views = append(views, p.namedQuery(p.next.Start, p.name("a name"))) })
	}
	s := p.union()
	if views != nil {
		s.With, s.Span = append(views, s.With...), p.from(start)
	}
	return s
}

// namedQuery parses what follows the name in WITH or CREATE TEMPORARY VIEW.
func (p *parser) namedQuery(start int, name Name) *View {
	v := &View{Name: name}
	if p.sees("(") {
		v.Columns = p.names()
	}
	p.expect("AS")
	if isStatement := start == p.start; isStatement {
		v.Select = p.query()
	} else {
		v.Select = p.subquery()
	}
	v.Span = p.from(start)
	return v
}

func (p *parser) seesQuery() bool { return p.sees("SELECT") || p.sees("WITH") || p.sees("(") }

func (p *parser) subquery() *Select {
	p.expect("(")
	var s *Select
	if p.sees("VALUES", "(") {
		s = p.values()
	} else {
		s = p.query()
	}
	p.expect(")")
	return s
}

func (p *parser) seesSubquery() bool {
	return p.sees("(", "SELECT") || p.sees("(", "WITH") || p.sees("(", "VALUES", "(")
}

// subqueryValue parses a query that stands for a value, or follows an operand and IN.
func (p *parser) subqueryValue(start int, operand ...*Expr) *Expr {
	outer := p.objections
	p.objections = nil
	query := p.subquery()
	p.objections = outer
	return p.node(start, Expr{Kind: Subquery, Query: query, Args: operand})
}

// exists parses EXISTS and its query.
func (p *parser) exists() *Expr {
	e := p.subqueryValue(p.take().Start)
	e.Name = Exists
	return e
}

// groupWindow parses the older form of a window, in GROUP BY. It gives that to the first source.
func (p *parser) groupWindow(s *Select) {
	function := p.take()
	if len(s.Sources) == 0 || s.Sources[0].Window != nil {
		panic(Errorf(function.Span, "a query has one table with one window").Try("remove this one"))
	}
	w := &Window{Function: function.key, IsInGroupBy: true}
	p.expect("(")
	w.Time = p.expression()
	p.expect(",")
	p.windowLengths(w)
	w.Span = p.from(function.Start)
	s.Sources[0].Window = w
}

// windowLengths parses the last arguments of a window function.
func (p *parser) windowLengths(w *Window) {
	w.Slide = p.duration(time.Millisecond)
	w.Size = w.Slide
	if w.Function == Hop || w.Function == Cumulate {
		p.expect(",")
		w.Size = p.duration(time.Millisecond)
	}
	if p.sees(",") {
		panic(Errorf(p.next.Span, "a window's offset is not supported").Try("shift the time in a computed column, or set 'table.local-time-zone'"))
	}
	p.expect(")")
}
