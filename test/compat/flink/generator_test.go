//go:build integration

package flink

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

const skipPast = "AFTER MATCH SKIP PAST LAST ROW"

var (
	kinds        = []string{"a", "b", "c"}
	measureNames = []string{"since", "till", "m1", "m2", "m3"}
)

type dice struct{ *rand.Rand }

func pick[T any](d dice, among ...T) T { return among[d.IntN(len(among))] }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

type pattern struct {
	name                            string
	measures, variables, conditions []string
	skip                            string
	withinSeconds                   int // 0 for no limit
	withinFraction                  string
}

func (p pattern) String() string {
	within := ""
	if p.withinSeconds > 0 {
		within = fmt.Sprintf("WITHIN INTERVAL '%d%s' SECOND", p.withinSeconds, p.withinFraction)
	}
	return fmt.Sprintf("SELECT %s AS n, k, %s FROM ticks MATCH_RECOGNIZE (PARTITION BY k ORDER BY ts MEASURES %s %s PATTERN (%s) %s DEFINE %s)",
		p.name, strings.Join(measureNames, ", "), strings.Join(p.measures, ", "), p.skip, strings.Join(p.variables, " "), within,
		strings.Join(p.conditions, ", "))
}

type quantifier struct {
	text                    string
	isOptional, isReluctant bool
}

var (
	fixed   = []quantifier{{text: ""}, {text: ""}, {text: ""}, {text: "{2}"}}
	greedy  = []quantifier{{text: "+"}, {text: "+"}, {text: "{2,}"}, {text: "{1,3}"}, {text: "{2,3}"}}
	mayLack = []quantifier{{"*", true, false}, {"?", true, false}, {"{0,2}", true, false}, {"*?", true, true}}
	lazy    = []quantifier{{"+?", false, true}, {"+?", false, true}, {"{2,}?", false, true}, {"{1,3}?", false, true}}
)

func (q quantifier) varies() bool { return !slices.Contains(fixed, q) }

func newPattern(d dice, n int) pattern {
	p := pattern{name: fmt.Sprint(n), skip: pick(d, "", "AFTER MATCH SKIP TO NEXT ROW", skipPast), withinSeconds: pick(d, 0, 0, 4, 5, 6, 9)}
	names, quantifiers := []string{"A", "B", "C", "D"}[:pick(d, 2, 3, 3, 4)], []quantifier{}
	for i := range names {
		choices := [][]quantifier{fixed, fixed, fixed, lazy}
		if i < len(names)-1 {
			choices = [][]quantifier{fixed, greedy, greedy, lazy}
			if i == 0 || !quantifiers[i-1].isOptional && !slices.Contains(greedy, quantifiers[i-1]) {
				choices = append(choices, mayLack, mayLack)
			}
		}
		quantifiers = append(quantifiers, pick(d, pick(d, choices...)...))
	}
	free := kinds
	for i, q := range quantifiers {
		own := []string{pick(d, free...)}
		mayShare := !q.varies() || q.isReluctant && !slices.ContainsFunc(quantifiers[i+1:], quantifier.varies)
		if mayShare {
			own = append(own, pick(d, free...), pick(d, free...))
		}
		if !q.isOptional {
			free = kinds
		}
		if !mayShare {
			free = slices.DeleteFunc(slices.Clone(free), func(kind string) bool { return kind == own[0] })
		}
		p.variables = append(p.variables, names[i]+q.text)
		p.conditions = append(p.conditions, fmt.Sprintf("%s AS %[1]s.kind IN ('%s')%s", names[i], strings.Join(own, "', '"), d.condition(names[:i+1])))
	}
	for i, measure := range []string{"FIRST(id)", "LAST(id)", d.value(names), d.value(names), d.value(names)} {
		p.measures = append(p.measures, measure+" AS "+measureNames[i])
	}
	return p
}

// condition returns a further one for the last of some variables, or nothing.
func (d dice) condition(names []string) string {
	own, other := names[len(names)-1], d.value(names)
	return pick(d, "", "", "",
		fmt.Sprintf(" AND %s.v > 1", own),
		fmt.Sprintf(" AND SUM(%s.v) < %d", own, 8+d.IntN(10)),
		fmt.Sprintf(" AND COUNT(%s.id) <= 2", own),
		fmt.Sprintf(" AND %s.v %s %s", own, pick(d, "<=", ">=", "<>"), other),
		fmt.Sprintf(" AND (%s IS NULL OR %s.v %s %[1]s)", other, own, pick(d, "<=", ">=")))
}

// value returns a BIGINT of the rows of some variables.
func (d dice) value(names []string) string {
	v := pick(d, names...) + ".v"
	return pick(d, v,
		fmt.Sprintf("%s(%s)", pick(d, "FIRST", "LAST"), v),
		fmt.Sprintf("%s(%s, %d)", pick(d, "FIRST", "LAST"), v, pick(d, 0, 1, 1, 2)),
		fmt.Sprintf("%s(%s, %d)", pick(d, "FIRST", "LAST"), pick(d, v, "v"), pick(d, 1, 1, 2)),
		fmt.Sprintf("%s(%s)", pick(d, "COUNT", "SUM", "MIN", "MAX"), v),
		fmt.Sprintf("%s(%s)", pick(d, "COUNT", "SUM", "MIN", "MAX"), pick(d, v, "v")),
		fmt.Sprintf("CAST(AVG(%s) AS BIGINT)", v))
}
