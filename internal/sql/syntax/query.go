package syntax

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/value"
)

func (p *parser) selection() *Select {
	start, outer := p.next.Start, p.overs
	p.overs = nil
	p.expect("SELECT")
	_ = p.isPostgres && p.accept("ALL")
	s := &Select{Limit: NoLimit, IsDistinct: p.accept("DISTINCT")}
	if p.sees("TOP") && p.afterNext().kind == number {
		panic(Errorf(p.next.Span, "%s is not supported here", p.next.key).Try("use GROUP BY, ORDER BY and LIMIT"))
	}
	if s.IsDistinct && p.accept("ON", "(") {
		s.IsDistinct, s.DistinctOn = false, p.expressionList()
		p.expect(")")
	}
	p.list(func() { s.Items = append(s.Items, p.item()) })
	if p.accept("FROM") {
		s.Sources = p.sources()
		p.rejectKsqlWindow(s.Sources[0])
	}
	if p.accept("WHERE") {
		s.Where = p.expression()
	}
	if p.accept("GROUP") {
		p.expect("BY")
		p.groupBy(s)
	}
	if p.accept("HAVING") {
		s.Having = p.expression()
	}
	windows := p.windowClause(nil)
	if p.accept("QUALIFY") {
		s.Qualify = p.expression()
	}
	windows = p.windowClause(windows)
	p.endOfSelection(s)
	for _, o := range p.overs {
		o.extend(windows)
	}
	s.Span, p.overs = p.from(start), outer
	s.Objections, p.objections = p.objections, nil
	return s
}

// endOfSelection parses the clauses that can also follow a union.
func (p *parser) endOfSelection(s *Select) {
	if p.accept("ORDER") {
		p.expect("BY")
		s.OrderBy = p.orders()
	}
	s.Emit = p.emit()
	if p.isPostgres {
		p.rowCounts(s)
	} else {
		p.limits(s)
	}
	if s.Emit == nil {
		s.Emit = p.emit()
	}
}

// limits parses OFFSET, before or after LIMIT or the standard's FETCH.
func (p *parser) limits(s *Select) {
	hasOffset := p.offset(s)
	if p.accept("LIMIT", "ALL") {
		s.Limit = NoLimit
	} else if p.accept("LIMIT") {
		s.Limit = p.wholeNumber("the number of rows")
	} else if p.accept("FETCH") {
		p.oneOf("FIRST", "NEXT")
		if s.Limit = 1; p.next.kind == number {
			s.Limit = p.wholeNumber("the number of rows")
		}
		p.oneOf("ROWS", "ROW")
		p.expect("ONLY")
	}
	if hasOffset = hasOffset || p.offset(s); hasOffset && (s.Limit == NoLimit || s.Limit > AllRows) {
		s.Limit = AllRows
	}
}

func (p *parser) offset(s *Select) bool {
	if !p.accept("OFFSET") {
		return false
	}
	s.Offset = min(p.wholeNumber("the number of rows"), AllRows)
	_ = p.accept("ROWS") || p.accept("ROW")
	return true
}

func (p *parser) wholeNumber(what string) int64 {
	n, err := strconv.ParseInt(p.next.text, 10, 64)
	if p.next.kind != number || err != nil {
		p.unexpected(what)
	}
	p.take()
	return n
}

func (p *parser) item() (item Item) {
	start := p.next.Start
	if of, isStar := p.star(); isStar {
		if item.Of = of; p.isPostgres {
			item.Of = withoutSchema(of, 1)
		}
		if p.accept("EXCEPT") || p.accept("EXCLUDE") {
			item.Except = p.names()
		}
	} else {
		item.Expr = p.expression()
		if item.Alias = p.alias(); item.Alias.End == 0 && p.isPostgres {
			item.Alias.Text, _ = outputName(item.Expr)
		} else if item.Alias.End == 0 {
			item.Alias.Text = strings.Join(strings.Fields(p.script[start:p.end]), " ")
		}
	}
	item.Span = p.from(start)
	return item
}

// star takes * or a.b.*, and otherwise nothing.
func (p *parser) star() (of []Name, isStar bool) {
	before := *p
	for (p.next.kind == word || p.next.kind == quotedName) && p.afterNext().key == "." {
		of = append(of, p.anyName("a table"))
		p.take()
	}
	if p.accept("*") {
		return of, true
	}
	*p = before
	return nil, false
}

// alias returns the zero Name if there is none.
func (p *parser) alias() Name {
	if p.isPostgres && p.accept("AS") {
		return p.anyName("a name")
	} else if p.accept("AS") {
		return p.name("a name")
	}
	isBare := p.next.kind == word && !value.IsReserved(p.next.text) && !slices.Contains(clauseWords, p.next.key)
	if isBare {
		p.objectToAlias()
	}
	if isBare || p.next.kind == quotedName {
		return p.anyName("a name")
	}
	return Name{}
}

// objectToAlias looks for a word that other dialects read as part of the join or expression.
func (p *parser) objectToAlias() {
	word := p.next
	beforeJoin := slices.Contains([]string{"JOIN", "LEFT", "RIGHT", "FULL", "INNER"}, p.afterNext().key)
	remedy, isKnown := postfixWords[word.key]
	if !isKnown && beforeJoin {
		remedy, isKnown = joinWords[word.key]
	}
	if isKnown {
		mistake := Errorf(word.Span, "%s is not supported, and would be read as an alias", word.key).Try("%s; for an alias, write AS %s", remedy, word.text)
		p.objections = append(p.objections, Objection{planversion.JoinWords, mistake, word.key + " is read as an alias"})
	}
}

func (p *parser) sources() []Source {
	all := []Source{p.source()}
	for hasComma := false; ; {
		first := p.next
		if p.accept(",") || p.accept("CROSS", "JOIN") {
			all, hasComma = append(all, p.source()), hasComma || first.key == ","
			continue
		}
		isLeft, isRight := p.sees("LEFT") || p.sees("FULL"), p.sees("RIGHT") || p.sees("FULL")
		if isLeft || isRight {
			p.take()
			p.accept("OUTER")
		} else if !p.accept("INNER") && !p.sees("JOIN") {
			return all
		}
		if isRight && hasComma { // it would bind more tightly than the comma
			panic(Errorf(first.Span, "%s JOIN cannot follow a list of tables", first.key).Try("write JOIN … ON instead of the comma"))
		}
		p.expect("JOIN")
		joined := p.source()
		joined.IsLeft, joined.IsRight = isLeft, isRight
		p.rejectKsqlWithin(all[0], joined)
		if p.accept("USING") {
			joined.Using = p.names()
		} else if joined.Unnest == nil || p.sees("ON") {
			p.expect("ON")
			joined.On = p.expression()
		}
		all = append(all, joined)
	}
}

func (p *parser) source() (s Source) {
	start := p.next.Start
	isWrapped := p.accept("TABLE", "(")
	switch {
	case p.accept("UNNEST", "(") || p.accept("LATERAL", "UNNEST", "("):
		p.unnest(&s)
	case p.seesSetFunction():
		p.setFunction(&s)
	case p.sees(Tumble, "("), p.sees(Hop, "("), p.sees(Session, "("), p.sees(Cumulate, "("):
		s.Window = p.window(&s)
	case isWrapped, p.sees("LATERAL", "TABLE"), p.sees("LATERAL", "("), !p.sees("(") && p.afterNext().key == "(":
		p.unexpected("a topic, a subquery, TUMBLE, HOP, CUMULATE or SESSION")
	default:
		p.rows(&s)
	}
	if isWrapped {
		p.expect(")")
	}
	if p.endOfSource(&s, start); p.sees("MATCH_RECOGNIZE") {
		s = p.matchOver(s)
		p.endOfSource(&s, start)
	}
	return s
}

func (p *parser) endOfSource(s *Source, start int) {
	s.AsOf = p.asOf()
	hasOwnColumns := s.Queries != nil && s.Window == nil || s.Unnest != nil
	if s.Alias = p.alias(); s.Alias.End > 0 && hasOwnColumns && p.sees("(") {
		s.Columns = p.names()
	}
	if s.AsOf == nil {
		s.AsOf = p.asOf()
	}
	s.Span = p.from(start)
}

// unnest parses what follows UNNEST and its parenthesis.
func (p *parser) unnest(s *Source) {
	s.Table.IsPostgres = p.isPostgres
	if s.Unnest = p.expression(); p.sees(",") {
		panic(Errorf(p.next.Span, "UNNEST takes one array or map").Try("add WITH ORDINALITY, and read the other array at that position"))
	}
	p.expect(")")
	s.HasOrdinality = p.accept("WITH", "ORDINALITY")
}

// rows parses the name of a topic or a view, or a subquery.
func (p *parser) rows(s *Source) {
	if start := p.next.Start; p.sees("(") {
		s.Queries = []*Select{p.subquery()}
		s.Table.Span = p.from(start)
	} else {
		s.Table = p.topic("a topic")
	}
}

func (p *parser) asOf() *Expr {
	if p.accept("FOR") {
		p.expect("SYSTEM_TIME", "AS", "OF")
	} else if !p.accept("AS", "OF") {
		return nil
	}
	if start := p.next.Start; p.accept("PROCTIME", "(", ")") {
		return &Expr{Span: p.from(start), Kind: Call, Name: "PROCTIME"}
	}
	return p.path()
}

func (p *parser) window(s *Source) (w *Window) {
	function := p.take()
	w = &Window{Function: function.key}
	p.expect("(")
	if !p.accept("TABLE") && !p.sees("(") {
		panic(Errorf(p.next.Span, "expected TABLE").Try("write %s(TABLE t, DESCRIPTOR(_timestamp), INTERVAL '1' MINUTE)", w.Function))
	}
	p.rows(s)
	if w.Function == Session && p.accept("PARTITION", "BY") {
		w.PartitionBy = p.partitionBy()
	}
	p.expect(",", "DESCRIPTOR", "(")
	w.Time = p.path()
	p.expect(")", ",")
	p.windowLengths(w)
	w.Span = p.from(function.Start)
	return w
}

func (p *parser) partitionBy() (columns []*Expr) {
	if p.accept("(") {
		p.list(func() { columns = append(columns, p.path()) })
		p.expect(")")
		return columns
	}
	for columns = append(columns, p.path()); !p.sees(",", "DESCRIPTOR") && p.accept(","); {
		columns = append(columns, p.path())
	}
	return columns
}

func (p *parser) orders() (all []Order) {
	p.list(func() { all = append(all, p.order()) })
	return all
}

func (p *parser) order() Order {
	o := Order{Expr: p.expression(), IsDescending: p.accept("DESC")}
	if !o.IsDescending {
		p.accept("ASC")
	}
	o.NullsFirst = o.IsDescending == p.isPostgres // NULL is the least value, but in PostgreSQL the greatest
	if p.accept("NULLS") {
		o.NullsFirst = p.oneOf("FIRST", "LAST") == "FIRST"
	}
	return o
}

func (p *parser) emit() *Emit {
	start := p.next.Start
	if !p.accept("EMIT") {
		return nil
	}
	if p.sees("FINAL") {
		panic(Errorf(p.next.Span, "there is no EMIT FINAL: a window's results are final if its input has a WATERMARK").
			Try("remove it, and declare the watermark"))
	}
	e := &Emit{IsFirst: p.oneOf("CHANGES", "FIRST") == "FIRST"}
	if e.IsFirst {
		p.expect("PER")
		e.Per = p.expressionList()
		p.expect("EVERY")
		e.Every = p.duration(time.Millisecond)
	}
	e.Span = p.from(start)
	return e
}
