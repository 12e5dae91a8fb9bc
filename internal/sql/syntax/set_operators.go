package syntax

import (
	"slices"
	"strconv"
)

// The words that a tree keeps.
const (
	Intersect = "INTERSECT"
	Except    = "EXCEPT"
	Exists    = "EXISTS"
)

// endWords begin the clauses that can follow a union.
var endWords = []string{"ORDER", "LIMIT", "OFFSET", "FETCH", "EMIT"}

// allOf returns SELECT * FROM the UNION ALL of some queries.
func allOf(at Span, branches ...*Select) *Select {
	source := Source{Span: at, Table: Name{Span: at}, Queries: branches}
	return &Select{Span: at, Limit: NoLimit, Items: []Item{{Span: at}}, Sources: []Source{source}}
}

// operand is the latest SELECT of a union.
type operand struct {
	*Select
	isEnclosed bool
}

// union returns SELECT * FROM its branches, with the clauses that end the last one. A single SELECT stays as it is.
func (p *parser) union() *Select {
	start := p.next.Start
	var last operand
	branches := []*Select{p.intersection(&last)}
	for p.sees("UNION") || p.sees(Except) {
		operator, isAll := p.setOperator(last)
		right := p.intersection(&last)
		switch at := p.from(start); {
		case isAll:
			branches = append(branches, right)
		case operator == Except:
			if len(branches) > 1 {
				branches = []*Select{allOf(at, branches...)}
			}
			branches[0] = allOf(at, branches[0], right)
			branches[0].Operator = Except
		default:
			branches = []*Select{allOf(at, append(branches, right)...)}
			branches[0].IsDistinct = true
		}
	}
	hasEnd := slices.Contains(endWords, p.next.key)
	if branches[0] == last.Select && !(last.isEnclosed && hasEnd) {
		return last.Select
	}
	s := allOf(p.from(start), branches...)
	if last.isEnclosed {
		p.endOfSelection(s)
	} else {
		s.OrderBy, s.Limit, s.Offset, s.Emit = last.OrderBy, last.Limit, last.Offset, last.Emit
		last.OrderBy, last.Limit, last.Offset, last.Emit = nil, NoLimit, 0, nil
		s.Counts, last.Counts = last.Counts, nil
	}
	s.Span = p.from(start)
	return s
}

// intersection parses INTERSECT, which binds more tightly than the other operators.
func (p *parser) intersection(last *operand) *Select {
	start := p.next.Start
	s := p.operand(last)
	for p.sees(Intersect) {
		p.setOperator(*last)
		right := p.operand(last)
		s = allOf(p.from(start), s, right)
		s.Operator = Intersect
	}
	return s
}

func (p *parser) operand(last *operand) *Select {
	if last.isEnclosed = p.sees("("); last.isEnclosed {
		last.Select = p.subquery()
	} else {
		last.Select = p.selection()
	}
	return last.Select
}

func (p *parser) setOperator(before operand) (name string, isAll bool) {
	operator := p.take()
	if isAll = p.accept("ALL"); !isAll {
		p.accept("DISTINCT")
	}
	switch hasEnd := before.OrderBy != nil || before.Limit != NoLimit || before.Emit != nil; {
	case isAll && operator.key != "UNION":
		panic(Errorf(operator.Span, "%s ALL is not supported", operator.key).Try("count the rows of each side, and join the counts"))
	case hasEnd && !before.isEnclosed:
		panic(Errorf(operator.Span, "ORDER BY, LIMIT and EMIT must follow the last part of a union").
			Try("move them there, or put this part in parentheses"))
	}
	return operator.key, isAll
}

// values parses VALUES as a union with a SELECT for each row.
func (p *parser) values() *Select {
	start := p.take().Start
	var rows []*Select
	p.list(func() {
		row, first := &Select{Limit: NoLimit, IsValues: true}, p.next.Start
		p.expect("(")
		for i, e := range p.expressionList() {
			row.Items = append(row.Items, Item{Span: e.Span, Expr: e, Alias: Name{Span: e.Span, Text: "column" + strconv.Itoa(i+1)}})
		}
		p.expect(")")
		row.Span, rows = p.from(first), append(rows, row)
	})
	return allOf(p.from(start), rows...)
}
