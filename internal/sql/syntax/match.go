package syntax

import (
	"slices"
	"strings"
	"time"
)

// MaxRepeats limits the numbers of a quantifier.
const MaxRepeats = 10_000

// Match is MATCH_RECOGNIZE. The parser gives it a Select of its own, whose items are the columns of PARTITION BY, and then the measures.
type Match struct {
	Span
	PartitionBy []*Expr
	OrderBy     []Order
	// SkipsPast means that the next match begins after the last row of one, and not after its first.
	SkipsPast bool
	Variables []*Variable
	Within    time.Duration // 0 without WITHIN
}

// Variable is an element of a pattern.
type Variable struct {
	Name        Name
	Least, Most int // Most is NoLimit for * and +
	IsReluctant bool
	Condition   *Expr // nil if any row matches
}

// leftOutOfPatterns lists what other dialects have in MATCH_RECOGNIZE.
var leftOutOfPatterns = []leftOutFeature{
	{"ALL ROWS", "ALL ROWS PER MATCH", "use ONE ROW PER MATCH, with FIRST, LAST and aggregates"},
	{"SUBSET", "SUBSET", "use each variable by itself, or none for all rows of the match"},
	{"SEEK", "SEEK", "remove it"},
	{"|", "an alternative in a pattern", "use one variable, and OR in its condition"},
	{"(", "a group in a pattern", "write its variables out, each with a name of its own"},
	{"PERMUTE (", "PERMUTE", "write one query for each order, with UNION ALL"},
	{"^", "an anchor in a pattern", "for a partition's first row, let its condition check that PREV gives NULL"},
	{"$", "an anchor in a pattern", "remove it"},
	{"{ -", "an exclusion in a pattern", "remove it: a match has only one row"},
}

// matchOver parses MATCH_RECOGNIZE, and returns the source that has its results.
func (p *parser) matchOver(input Source) Source {
	defer p.nest()()
	m, start := &Match{}, p.take().Start
	s := &Select{Limit: NoLimit, Sources: []Source{input}, Match: m}
	p.expect("(")
	m.PartitionBy, m.OrderBy = p.partitionAndOrder()
	for _, e := range m.PartitionBy {
		if e.Kind != Path {
			panic(Errorf(e.Span, "here, PARTITION BY takes only columns").Try("compute it in a subquery"))
		}
		s.Items = append(s.Items, Item{Span: e.Span, Expr: e, Alias: e.Names[len(e.Names)-1]})
	}
	if m.OrderBy == nil {
		panic(Errorf(p.next.Span, "a pattern needs the order of the rows").Try("add ORDER BY _timestamp"))
	}
	if p.accept("MEASURES") {
		p.list(func() { s.Items = append(s.Items, p.measure()) })
	}
	if s.Items == nil {
		panic(Errorf(p.next.Span, "a match needs a column").Try("add MEASURES COUNT(*) AS n"))
	}
	p.rejectAny(leftOutOfPatterns)
	p.accept("ONE", "ROW", "PER", "MATCH")
	m.SkipsPast = p.accept("AFTER", "MATCH", "SKIP") && p.skipsPast()
	p.rejectAny(leftOutOfPatterns)
	p.pattern(m)
	if p.accept("WITHIN") {
		m.Within = p.duration(time.Millisecond)
	}
	p.rejectAny(leftOutOfPatterns)
	p.expect("DEFINE")
	p.list(func() { p.definition(m) })
	p.expect(")")
	m.Span, s.Span = p.from(start), p.from(input.Start)
	return Source{Table: Name{Span: m.Span}, Queries: []*Select{s}}
}

func (p *parser) measure() Item {
	start := p.next.Start
	e := p.expression()
	if isMode := e.Kind == Path && slices.Contains([]string{"RUNNING", "FINAL"}, strings.ToUpper(e.Names[0].Text)); isMode && !p.sees("AS") {
		panic(Errorf(e.Span, "RUNNING and FINAL are not supported").Try("remove the word: a measure sees the whole match"))
	}
	p.expect("AS")
	name := p.name("a name")
	return Item{Span: p.from(start), Expr: e, Alias: name}
}

func (p *parser) skipsPast() bool {
	switch {
	case p.accept("PAST", "LAST", "ROW"):
		return true
	case p.accept("TO", "NEXT", "ROW"):
		return false
	}
	panic(Errorf(p.next.Span, "skipping to a variable is not supported").Try("use SKIP PAST LAST ROW or SKIP TO NEXT ROW"))
}

func (p *parser) pattern(m *Match) {
	const mostVariables = 32
	start := p.next.Start
	p.expect("PATTERN", "(")
	for !p.accept(")") {
		p.rejectAny(leftOutOfPatterns)
		v := &Variable{Name: p.name("a variable")}
		if m.Find(v.Name) >= 0 || len(m.Variables) == mostVariables {
			panic(Errorf(v.Name.Span, "a pattern has at most %d variables, and each of them once", mostVariables).Try("rename or remove this one"))
		}
		p.quantifier(v)
		m.Variables = append(m.Variables, v)
	}
	if !slices.ContainsFunc(m.Variables, func(v *Variable) bool { return v.Least > 0 }) {
		panic(Errorf(p.from(start), "the pattern could match no rows at all").Try("give it a variable without * or ?"))
	}
}

func (p *parser) quantifier(v *Variable) {
	switch start := p.next.Start; {
	case p.accept("*"):
		v.Least, v.Most = 0, NoLimit
	case p.accept("+"):
		v.Least, v.Most = 1, NoLimit
	case p.accept("?"):
		v.Least, v.Most = 0, 1
	case !p.sees("{", "-") && p.accept("{"):
		least, most := p.repeats()
		if p.expect("}"); max(least, most) > MaxRepeats || most != NoLimit && most < max(least, 1) {
			panic(Errorf(p.from(start), "invalid quantifier").Try("use numbers up to %d, the lower one first", MaxRepeats))
		}
		v.Least, v.Most = int(least), int(most)
	default:
		v.Least, v.Most = 1, 1
		return
	}
	v.IsReluctant = p.accept("?")
}

// repeats parses what stands in braces.
func (p *parser) repeats() (least, most int64) {
	if !p.sees(",") {
		least = p.wholeNumber("a number of rows")
	}
	switch {
	case !p.accept(","):
		return least, least
	case p.sees("}"):
		return least, NoLimit
	}
	return least, p.wholeNumber("a number of rows")
}

func (p *parser) definition(m *Match) {
	name := p.name("a variable")
	i := m.Find(name)
	if i < 0 || m.Variables[i].Condition != nil {
		panic(Errorf(name.Span, "%s is not in the pattern, or has a condition already", name.Text).Try("define each variable of the pattern at most once"))
	}
	p.expect("AS")
	m.Variables[i].Condition = p.expression()
}

// Find returns the place of a variable, or -1.
func (m *Match) Find(name Name) int {
	return slices.IndexFunc(m.Variables, func(v *Variable) bool { return strings.EqualFold(v.Name.Text, name.Text) })
}
