package syntax

import "strings"

// call parses a function with its arguments. Some functions have words between them.
func (p *parser) call() *Expr {
	function := p.take()
	e := Expr{Kind: Call, Name: function.key}
	p.expect("(")
	switch e.Name {
	case "CAST", "TRY_CAST":
		e.Kind, e.Args = Cast, []*Expr{p.expression()}
		p.expect("AS")
		e.Type, e.Spelling, e.Digits = p.castType()
	case "EXTRACT":
		e.Word = p.unit()
		p.expect("FROM")
		e.Args = []*Expr{p.expression()}
	case "TIMESTAMPDIFF", "TIMESTAMPADD":
		e.Word = p.unit()
		p.expect(",")
		e.Args = p.expressionList()
	case "POSITION":
		leave := p.nest()
		e.Args = []*Expr{p.sum()}
		leave()
		p.expect("IN")
		e.Args = append(e.Args, p.expression())
	case "TRIM":
		p.trimArguments(&e)
	case "JSON_OBJECT", "JSON_ARRAY":
		p.jsonItems(&e)
	default:
		p.arguments(&e)
	}
	if e.Name == "JSON_VALUE" && len(e.Args) == 2 && p.next.kind == word {
		return p.jsonValueClauses(function.Start, e)
	}
	p.nullTreatment(&e)
	p.expect(")")
	p.nullTreatment(&e)
	if e.OrderBy == nil && p.accept("WITHIN", "GROUP") {
		p.expect("(", "ORDER", "BY")
		e.OrderBy, e.IsWithinGroup = p.orders(), true
		p.expect(")")
	}
	if p.accept("FILTER", "(") {
		p.expect("WHERE")
		e.Filter = p.expression()
		p.expect(")")
	}
	if p.sees("IGNORE", "NULLS") || p.sees("RESPECT", "NULLS", "OVER") {
		p.rejectLeftOut()
	}
	if p.accept("OVER") {
		e.Over = p.over()
	}
	return p.node(function.Start, e)
}

func (p *parser) arguments(e *Expr) {
	if e.Names, e.IsStar = p.star(); e.IsStar || p.sees(")") {
		return
	}
	e.IsDistinct = p.accept("DISTINCT")
	e.Args = p.expressionList()
	switch {
	case e.Name == "OVERLAY" && p.accept("PLACING"):
		e.Args = append(e.Args, p.expression())
		p.expect("FROM")
		fallthrough
	case e.Name == "SUBSTRING" && p.accept("FROM"):
		if e.Args = append(e.Args, p.expression()); p.accept("FOR") {
			e.Args = append(e.Args, p.expression())
		}
	case (e.Name == "FLOOR" || e.Name == "CEIL" || e.Name == "CEILING") && p.accept("TO"):
		e.Word = p.unit()
	case p.accept("ORDER", "BY"):
		e.OrderBy = p.orders()
	}
}

// trimArguments puts the text first, and then the characters to remove, if any.
func (p *parser) trimArguments(e *Expr) {
	e.Word = "BOTH"
	if p.sees("BOTH") || p.sees("LEADING") || p.sees("TRAILING") {
		e.Word = p.take().key
	}
	p.accept("FROM")
	if e.Args = []*Expr{p.expression()}; p.accept("FROM") {
		e.Args = []*Expr{p.expression(), e.Args[0]}
	}
}

// unit takes a word such as HOUR or HOURS, and returns its singular.
func (p *parser) unit() string {
	if p.isPostgres && p.next.kind == text {
		return strings.TrimSuffix(strings.ToUpper(p.take().text), "S")
	}
	if p.offerUnits(); p.next.kind != word {
		p.unexpected("a unit without quotes, such as DAY or HOUR")
	}
	return strings.TrimSuffix(p.take().key, "S")
}
