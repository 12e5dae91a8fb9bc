package syntax

// This file has PostgreSQL's spellings. Each was a syntax error before, so none changes how a stored query is read.

import (
	"regexp"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// shortCast parses the type after ::. It is a Call with a Type, because it rounds where CAST truncates.
func (p *parser) shortCast(start int, operand *Expr) *Expr {
	if !p.accept("INTERVAL") {
		e := Expr{Kind: Call, Name: "::", Args: []*Expr{operand}}
		e.Type, _, e.Digits = p.castType()
		if e.Digits == nil && p.accept("[", "]") {
			e.Type = value.Type{Kind: value.Array, Item: new(e.Type)}
		}
		return p.node(start, e)
	}
	if hasUnit := operand.Name == "||" && unitAfterCount.MatchString(operand.Args[1].Value.Text()); hasUnit { // (n || ' days')::interval
		return p.operator(start, "*", operand.Args[0], p.intervalOf(start, "1"+operand.Args[1].Value.Text()))
	}
	if operand.Kind != Literal || operand.Value.Kind() != value.String {
		panic(Errorf(p.from(start), "only constant text can be cast to an interval").Try("multiply one, as in n * INTERVAL '1 day'"))
	}
	return p.intervalOf(start, operand.Value.Text())
}

// arrowKey parses what follows -> or ->>. Further suffixes apply to the result, so a->>'n'::int casts that.
func (p *parser) arrowKey() *Expr {
	start := p.next.Start
	if p.sees("-") && p.afterNext().kind == number {
		return p.number(start, p.take().key)
	}
	return p.primary()
}

// quantified parses ANY or ALL after a comparison, whose operator becomes the Word.
func (p *parser) quantified(start int, comparison string, left *Expr) *Expr {
	quantifier := p.take()
	switch written := comparison + " " + quantifier.key; {
	case !p.seesSubquery():
	case written == "= ANY":
		return p.subqueryValue(start, left)
	case written == "<> ALL":
		return p.operator(start, "NOT", p.subqueryValue(start, left))
	default:
		panic(Errorf(quantifier.Span, "%s with a subquery is not supported", written).Try("compare with the least or the greatest of its values"))
	}
	p.expect("(")
	array := p.expression()
	p.expect(")")
	return p.node(start, Expr{Kind: Call, Name: quantifier.key, Word: comparison, Args: []*Expr{left, array}})
}

// likeEach parses ANY or ALL of a list of patterns. With isNegated, the caller puts NOT before the whole, whereas it belongs to each match.
func (p *parser) likeEach(start int, name string, text *Expr, isNegated bool) (all *Expr) {
	logic := "AND"
	if isAny := p.take().key == "ANY"; isAny != isNegated {
		logic = "OR"
	}
	p.expect("(", "ARRAY", "[")
	for i, pattern := range p.expressionList() {
		if match := p.operator(start, name, text, pattern); i == 0 {
			all = match
		} else {
			all = p.operator(start, logic, all, match)
		}
	}
	p.expect("]", ")")
	return all
}

type intervalPart struct {
	amount value.Value
	unit   string
}

var (
	amountWithUnit = regexp.MustCompile(`^\s*([-+]?[\d.]+)\s*([A-Z]+)`)
	unitAfterCount = regexp.MustCompile(`^ *[A-Za-z]+$`)
	clockReading   = regexp.MustCompile(`^\s*([-+]?)(\d+):([0-5]\d)(?::([0-5]\d(?:\.\d+)?))?\s*$`)
	shortUnits     = map[string]string{
		"MS": "MILLISECOND", "MSEC": "MILLISECOND", "S": "SECOND", "SEC": "SECOND", "M": "MINUTE", "MIN": "MINUTE", "H": "HOUR", "HR": "HOUR",
		"D": "DAY", "W": "WEEK", "MON": "MONTH", "Y": "YEAR", "YR": "YEAR",
	}
)

// intervalParts reads text such as '1 hour 30 min', '5m' or '1 day 12:00'. It returns nil for other text.
func (p *parser) intervalParts(written string) (parts []intervalPart) {
	isValid := true
	add := func(digits, unit string) {
		amount, err := value.ParseDecimal(digits)
		isValid = isValid && err == nil && (Units[unit] != 0 || MonthsIn[unit] != 0)
		parts = append(parts, intervalPart{amount, unit})
	}
	for rest := strings.ToUpper(strings.TrimSpace(written)); rest != ""; {
		if match := amountWithUnit.FindStringSubmatch(rest); match != nil {
			add(match[1], longUnit(match[2]))
			rest = rest[len(match[0]):]
		} else if match := clockReading.FindStringSubmatch(rest); match != nil {
			for i, unit := range []string{"HOUR", "MINUTE", "SECOND"} {
				add(match[1]+"0"+match[2+i], unit)
			}
			break
		} else {
			return nil
		}
	}
	// In INTERVAL '1:30' MINUTE, the unit would become an alias.
	if following := strings.TrimSuffix(p.next.key, "S"); !isValid || Units[following] != 0 && strings.Contains(written, ":") {
		return nil
	}
	return parts
}

func longUnit(written string) string {
	singular := strings.TrimSuffix(written, "S")
	for _, short := range []string{written, singular} {
		if long := shortUnits[short]; long != "" {
			return long
		}
	}
	return singular
}
