//go:build integration

package sql

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// text is a part of a query in both dialects.
type text struct{ gregor, duck string }

func same(s string) text { return text{s, s} }

func (t text) plus(more text) text { return text{t.gregor + more.gregor, t.duck + more.duck} }

func joined(separator string, parts []text) (all text) {
	for i, part := range parts {
		if i > 0 {
			all = all.plus(same(separator))
		}
		all = all.plus(part)
	}
	return all
}

// term is an expression.
type term struct {
	text
	sort *sort
}

func sortNamed(name string) *sort {
	return sorts[slices.IndexFunc(sorts, func(s *sort) bool { return s.name == name })]
}

// scope makes the expressions of one place in a query.
type scope struct {
	dice
	aliases []string // of the tables whose columns it has; none after GROUP BY
	terms   []term   // the bounds of a window, or the keys and aggregates of a group
	subject []string // the sorts that it prefers, if any
}

func (s scope) anySort() *sort {
	if s.subject != nil {
		return sortNamed(pick(s.dice, s.subject...))
	}
	return pick(s.dice, sorts...)
}

// expression returns one that has at most that many levels of forms.
func (s scope) expression(of *sort, depth int) term {
	if depth == 0 || s.oneIn(6) {
		own := slices.DeleteFunc(slices.Clone(s.terms), func(t term) bool { return t.sort != of })
		if len(own) > 0 && (s.aliases == nil || s.oneIn(2)) {
			return pick(s.dice, own...)
		}
		return s.leaf(of)
	}
	f, general := pick(s.dice, of.forms...), of
	switch {
	case of.name == "bool" && s.oneIn(2):
		f, general = pick(s.dice, predicates...), s.anySort()
	case s.oneIn(5):
		f = pick(s.dice, generalForms...)
	case s.aliases == nil && (strings.Contains(f.gregor, "{@}") || strings.Contains(f.gregor, "{numeral}")):
		return s.expression(of, depth)
	}
	return typed(s.expand(f, general, depth-1), of)
}

// typed gives DuckDB's expression the type of the sort, since its own rules would round decimals or narrow integers.
func typed(t text, of *sort) term {
	return term{text{"(" + t.gregor + ")", "CAST(" + t.duck + " AS " + of.duckType + ")"}, of}
}

var (
	hole      = regexp.MustCompile(`\{[^{}]*\}`)
	reference = regexp.MustCompile(`#\d`)
)

// expand fills the holes of a form. general is the sort for which T stands.
func (s scope) expand(f form, general *sort, depth int) (t text) {
	var parts []string
	t.gregor = hole.ReplaceAllStringFunc(f.gregor, func(h string) string {
		part := s.fill(h[1:len(h)-1], general, depth)
		parts = append(parts, part.duck)
		return part.gregor
	})
	if f.duck == "" {
		n := 0
		f.duck = hole.ReplaceAllStringFunc(f.gregor, func(string) string { n++; return "#" + strconv.Itoa(n) })
	}
	t.duck = reference.ReplaceAllStringFunc(f.duck, func(r string) string { return parts[r[1]-'1'] })
	return t
}

// fill also knows {@}, which is a table's alias with its dot, and {numeral}, which is that column.
func (s scope) fill(name string, of *sort, depth int) text {
	switch {
	case strings.Contains(name, "|"):
		return same(pick(s.dice, strings.Split(name, "|")...))
	case name == "@":
		return same(pick(s.dice, s.aliases...) + ".")
	case name == "numeral":
		return same(pick(s.dice, s.aliases...) + ".numeral")
	}
	name, isLeaf := strings.CutSuffix(name, "!")
	if name != "T" {
		of = sortNamed(name)
	}
	if isLeaf {
		return s.leaf(of).text
	}
	return s.expression(of, depth).text
}

func (s scope) leaf(of *sort) term {
	if s.aliases == nil || of.columns == nil || s.oneIn(4) {
		return typed(s.literal(of), of)
	}
	return s.column(of)
}

func (s scope) column(of *sort) term {
	return term{same(pick(s.dice, s.aliases...) + "." + pick(s.dice, of.columns...)), of}
}

func (s scope) literal(of *sort) text {
	number := func(digits string) text { return text{digits, "'" + digits + "'"} }
	decimal := func(digits string) text {
		if !strings.Contains(digits, ".") {
			digits += ".0"
		}
		return number(digits)
	}
	switch of.name {
	case "bool":
		return same(pick(s.dice, "TRUE", "FALSE"))
	case "int":
		return number(strconv.Itoa(s.between(-3, 9)))
	case "long":
		return number(pick(s.dice, "9223372036854775807", "-9223372036854775808", "2", s.digits(10)))
	case "decimal", "ratio":
		return decimal(s.decimal(2, 2))
	case "large":
		return decimal(s.decimal(22, 6))
	case "double":
		return number(s.double() + "e0")
	case "text":
		return same(s.word().duck)
	case "bytes":
		word := s.word().duck
		return text{"CAST(" + word + " AS BYTES)", "encode(" + word + ")"}
	case "moment":
		written := value.QuoteText(s.withOffset(s.time()))
		return text{"TIMESTAMP_LTZ " + written, written}
	}
	layout := map[string]string{"wall": "2006-01-02 15:04:05.999", "date": time.DateOnly, "clock": time.TimeOnly}[of.name]
	return same(of.duckType + " " + value.QuoteText(s.time().Format(layout)))
}

func (s scope) aggregate() term { return s.aggregateOver(text{}) }

// aggregateOver takes the OVER clause, or nothing.
func (s scope) aggregateOver(over text) term {
	a, general := pick(s.dice, aggregates...), s.anySort()
	switch s.IntN(5) {
	case 0:
		a.result, a.form = "int", form{"COUNT({|DISTINCT} {T})~", ""}
	case 1:
		a.result, a.form = general.name, form{"{MIN|MAX}({T})~", ""}
	}
	t, filter := s.expand(a.form, general, 1), text{}
	if s.oneIn(3) {
		filter = s.expand(form{" FILTER (WHERE {bool})", ""}, nil, 1)
	}
	filter = filter.plus(over)
	return typed(text{strings.ReplaceAll(t.gregor, "~", filter.gregor), strings.ReplaceAll(t.duck, "~", filter.duck)}, sortNamed(a.result))
}
