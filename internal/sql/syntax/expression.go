package syntax

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// node completes an expression that ends at the last token, and keeps the limits.
func (p *parser) node(start int, e Expr) *Expr {
	e.Span = p.from(start)
	for _, arg := range e.Args {
		e.height = max(e.height, arg.height+1)
	}
	if e.height > maxDepth {
		panic(tooDeep(e.Span))
	}
	if p.expressions++; p.expressions > maxExpressions {
		panic(Errorf(e.Span, "the statement has more than %d expressions", maxExpressions).Try("put long lists into a topic, and join it"))
	}
	return &e
}

func (p *parser) operator(start int, name string, args ...*Expr) *Expr {
	return p.node(start, Expr{Kind: Call, Name: name, Args: args})
}

func (p *parser) expressionList() (all []*Expr) {
	p.list(func() { all = append(all, p.expression()) })
	return all
}

func (p *parser) expression() *Expr {
	defer p.nest()()
	return p.chain(p.conjunction, "OR")
}

func (p *parser) conjunction() *Expr { return p.chain(p.negation, "AND") }
func (p *parser) product() *Expr     { return p.chain(p.power, "*", "/", "%") }
func (p *parser) power() *Expr       { return p.chain(p.signed, "^") }
func (p *parser) containment() *Expr { return p.chain(p.sum, "@>", "<@", "&&", "?") }

func (p *parser) sum() *Expr {
	if p.isPostgres {
		return p.postgresOperation()
	}
	return p.chain(p.product, "+", "-", "||")
}

// chain parses operators of one precedence, which bind from left to right.
func (p *parser) chain(operand func() *Expr, operators ...string) *Expr {
	start := p.next.Start
	e := operand()
	for slices.Contains(operators, p.next.key) {
		name := p.take().key
		e = p.operator(start, name, e, operand())
	}
	p.offer(p.next, operators...)
	return e
}

func (p *parser) negation() *Expr {
	start := p.next.Start
	if !p.accept("NOT") {
		return p.predicate()
	}
	defer p.nest()()
	return p.operator(start, "NOT", p.negation())
}

func (p *parser) predicate() *Expr {
	start := p.next.Start
	e := p.comparison()
	for p.accept("IS") {
		isNegated := p.accept("NOT")
		if p.accept("DISTINCT", "FROM") {
			e = p.operator(start, "IS DISTINCT FROM", e, p.sum())
		} else if p.accept("JSON") {
			e = p.jsonTest(start, e)
		} else {
			e = p.operator(start, "IS "+p.oneOf("NULL", "TRUE", "FALSE"), e)
		}
		if isNegated {
			e = p.operator(start, "NOT", e)
		}
	}
	if p.sees("&&") {
		panic(Errorf(p.next.Span, "&& needs two arrays").Try("between conditions, write AND"))
	}
	return e
}

func (p *parser) comparison() *Expr {
	start := p.next.Start
	left := p.containment()
	switch p.next.key {
	case "=", "<>", "!=", "<", "<=", ">", ">=":
		name := strings.Replace(p.take().key, "!=", "<>", 1)
		if p.sees("ANY", "(") || p.sees("ALL", "(") {
			return p.quantified(start, name, left)
		}
		return p.operator(start, name, left, p.sum())
	case "~", "~*":
		name := p.take().key
		return p.operator(start, name, left, p.sum())
	case "!~", "!~*":
		name := p.take().key[1:]
		return p.operator(start, "NOT", p.operator(start, name, left, p.sum()))
	case "IN", "BETWEEN", "LIKE", "ILIKE":
		return p.match(start, left, false)
	case "NOT":
		p.take()
		return p.operator(start, "NOT", p.match(start, left, true))
	}
	p.offer(p.next, "IN", "BETWEEN", "LIKE", "ILIKE", "NOT")
	return left
}

func (p *parser) match(start int, left *Expr, isNegated bool) *Expr {
	name, args := p.oneOf("IN", "BETWEEN", "LIKE", "ILIKE"), []*Expr{left}
	switch name {
	case "IN":
		if p.seesSubquery() {
			return p.subqueryValue(start, left)
		}
		p.expect("(")
		args = append(args, p.expressionList()...)
		p.expect(")")
	case "BETWEEN":
		args = append(args, p.sum())
		p.expect("AND")
		args = append(args, p.sum())
	case "LIKE", "ILIKE":
		if p.sees("ANY", "(", "ARRAY", "[") || p.sees("ALL", "(", "ARRAY", "[") {
			return p.likeEach(start, name, left, isNegated)
		}
		if args = append(args, p.sum()); p.accept("ESCAPE") {
			args = append(args, p.sum())
		}
	}
	return p.operator(start, name, args...)
}

func (p *parser) signed() *Expr {
	start := p.next.Start
	if !p.sees("-") && !p.sees("+") {
		return p.postfix()
	}
	defer p.nest()()
	sign := p.take().key
	if p.next.kind == number {
		return p.suffixes(start, p.number(start, sign))
	}
	return p.operator(start, sign, p.signed())
}

func (p *parser) postfix() *Expr {
	start := p.next.Start
	return p.suffixes(start, p.primary())
}

// suffixes parses the operators that follow an operand, and bind most tightly.
func (p *parser) suffixes(start int, e *Expr) *Expr {
	for {
		switch {
		case p.accept("::"):
			e = p.shortCast(start, e)
		case p.sees("->"), p.sees("->>"), p.sees("#>"), p.sees("#>>"):
			name := p.take().key
			e = p.operator(start, name, e, p.arrowKey())
		case p.accept("AT", "TIME", "ZONE"):
			e = p.operator(start, "AT TIME ZONE", e, p.primary())
		case p.accept("["):
			index := p.expression()
			p.expect("]")
			e = p.operator(start, "[]", e, index)
		case p.accept("."):
			e = p.node(start, Expr{Kind: Member, Args: []*Expr{e}, Names: []Name{p.anyName("a field")}})
		default:
			return e
		}
	}
}

func (p *parser) primary() *Expr {
	start := p.next.Start
	if p.isAtCursor(p.next) {
		p.expected.Value = true
	}
	literal := func(v value.Value) *Expr { return p.node(start, Expr{Kind: Literal, Value: v}) }
	switch after := p.afterNext(); {
	case p.next.kind == number:
		return p.number(start, "")
	case p.next.kind == text:
		return literal(value.NewString(p.take().text))
	case p.accept("NULL"):
		return literal(value.Value{})
	case p.sees("TRUE"), p.sees("FALSE"):
		return literal(value.NewBoolean(p.take().key == "TRUE"))
	case p.sees("EXISTS", "("):
		return p.exists()
	case p.next.key == "SELECT":
		p.rejectLeftOut()
	case p.seesSubquery():
		return p.subqueryValue(start)
	case p.accept("("):
		all := p.expressionList()
		if p.expect(")"); len(all) > 1 {
			return p.operator(start, "ROW", all...)
		}
		return all[0]
	case p.sees("TIMESTAMP", "WITH", "TIME"), p.sees("TIMESTAMP", "WITHOUT", "TIME"):
		t := p.typeName()
		return p.node(start, Expr{Kind: Call, Name: "::", Type: t, Args: []*Expr{p.primary()}})
	case p.sees("ARRAY", "["), p.sees("MAP", "["):
		return p.collection()
	case p.accept("CASE"):
		return p.choice(start)
	case p.sees("INTERVAL") && (after.kind == text || after.kind == number):
		return p.interval()
	case p.next.kind == word && after.kind == text && typeNames[p.next.key].IsTime():
		t := value.Of(typeNames[p.take().key])
		return p.node(start, Expr{Kind: Cast, Name: "CAST", Type: t, Args: []*Expr{p.primary()}})
	case p.sees("CURRENT_TIMESTAMP"), p.sees("CURRENT_DATE"):
		name := p.take().key
		p.accept("(", ")")
		return p.operator(start, name)
	case p.next.kind == word && after.key == "(" && !value.IsReserved(p.next.text):
		return p.call()
	}
	return p.path()
}

func (p *parser) path() *Expr {
	start := p.next.Start
	names := []Name{p.column("a column or a value")}
	for len(names) < maxDepth && p.accept(".") {
		names = append(names, p.anyName("a field"))
	}
	return p.node(start, Expr{Kind: Path, Names: names})
}

// collection parses ARRAY[…] or MAP[…]. Neither word is reserved, so with one item, it may be a column with an index. The binder decides.
func (p *parser) collection() *Expr {
	start, name := p.next.Start, p.next.key
	column := p.path()
	p.expect("[")
	var items []*Expr
	if !p.sees("]") {
		items = p.expressionList()
	}
	p.expect("]")
	if len(items) == 1 {
		return p.operator(start, "[]", column, items[0])
	}
	return p.operator(start, name, items...)
}

// choice parses what follows CASE.
func (p *parser) choice(start int) *Expr {
	var subject *Expr
	if !p.sees("WHEN") {
		subject = p.expression()
	}
	var args []*Expr
	p.expect("WHEN")
	for more := true; more; more = p.accept("WHEN") {
		condition := p.expression()
		if subject != nil {
			condition = p.operator(condition.Start, "=", subject, condition)
		}
		p.expect("THEN")
		args = append(args, condition, p.expression())
	}
	otherwise := &Expr{Span: p.next.Span, Kind: Literal}
	if p.accept("ELSE") {
		otherwise = p.expression()
	}
	p.expect("END")
	return p.operator(start, "CASE", append(args, otherwise)...)
}
