// Package patterns finds the matches of MATCH_RECOGNIZE in the rows of one partition, for both executors.
//
// A Matcher keeps no automaton between two calls. It tries a pattern at one row, and backtracks in the order that the standard prefers: a
// greedy variable first takes one more row, and a reluctant one first leaves it to the next. The first way that matches counts. If a way
// needs a row that may still come, the answer is undecided, whatever the later ways would give.
//
// Each variable stands once in a sequence, so its rows are a range. The ways to split n rows among k variables are still about n^k. But if
// the rest of a pattern does not depend on that split, it fails at a row however it has got there, and the matcher remembers that. Other
// patterns have a limit on their steps.
package patterns

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The limits of a try at one row.
const (
	MaxRows  = 10_000
	maxSteps = 2_000_000
)

// LimitError means that a try has reached a limit. No setting skips it.
type LimitError struct{ text string }

func (e *LimitError) Error() string { return e.text }

var (
	errTooManyRows = &LimitError{fmt.Sprintf("a match of the pattern is still open after %d rows of one partition; "+
		"shorten WITHIN, or give the quantifiers an upper bound", MaxRows)}
	errTooManySteps = &LimitError{"the pattern can split the rows of one partition among its variables in too many ways; " +
		"let the conditions of neighbors exclude each other, or give the quantifiers an upper bound"}
)

// TooLarge is the error of a caller that cannot hold the rows of a try.
func TooLarge(bytes int) error {
	return &LimitError{fmt.Sprintf("the open matches of one partition have more than %d MiB of rows; shorten WITHIN, or use smaller columns", bytes>>20)}
}

// Answer says whether a match begins at a row.
type Answer int

// The answers. An error comes with failed.
const (
	NoMatch Answer = iota
	Matched
	Undecided
	failed
)

// Row is one of a partition. Only WITHIN needs its time.
type Row struct {
	Time   value.Value
	Values []value.Value
}

// End is later than all rows.
var End = time.Date(100_000, 1, 1, 0, 0, 0, 0, time.UTC)

// Matcher is not safe for concurrent use.
type Matcher struct {
	// Steps counts all its work.
	Steps int
	// Gap is a time between two rows that PREV does not cross, since the earlier one may have expired. With 0, there is none.
	Gap time.Duration

	pattern   *plan.Match
	slots     []int
	variables []variable
	totals    map[*plan.Reference]*total

	env   *expr.Env
	rows  []Row
	until time.Time

	// These belong to one try. The rows from horizon on are too late for WITHIN.
	try, start, horizon, stepLimit int
	isOpen                         bool // more rows can come before the horizon
	latest                         int  // the last variable that has begun
	answer                         Answer
	err                            error
}

type variable struct {
	*plan.Variable
	first, end int // of its rows
	// isLocal means that its condition has the same result for a row in each try. known then has those results.
	isLocal bool
	known   []Answer
	// forgets means that it and all later variables do not depend on how the earlier rows are split. failedIn then has the try in which the
	// rest of the pattern has failed at each row: where the variable begins, and where it has enough rows and no upper bound.
	forgets  bool
	failedIn [2][]int
}

// NewMatcher takes the slots of a row's values.
func NewMatcher(pattern *plan.Match, slots []int) *Matcher {
	m := &Matcher{pattern: pattern, slots: slots, variables: make([]variable, len(pattern.Variables)), totals: map[*plan.Reference]*total{}}
	fixed := slices.IndexFunc(pattern.Variables, func(v plan.Variable) bool { return v.Least != v.Most }) // those before have the same rows in all ways
	forgets := true
	for i := len(m.variables) - 1; i >= 0; i-- {
		v := variable{Variable: &pattern.Variables[i], isLocal: true}
		for _, r := range v.References {
			isOfCurrent := (r.Variable == i || r.Variable == plan.AllVariables) && !r.IsFirst && r.Offset == 0 && !r.Of.IsAggregate()
			v.isLocal, forgets = v.isLocal && isOfCurrent, forgets && (isOfCurrent || r.Variable < fixed)
		}
		v.forgets = forgets
		m.variables[i] = v
	}
	return m
}

// Begin takes the rows of a partition, after which none will come that is before a time.
func (m *Matcher) Begin(env *expr.Env, rows []Row, until time.Time) {
	m.env, m.rows, m.until, m.horizon = env, rows, until, 0
	for i := range m.variables {
		if v := &m.variables[i]; v.isLocal {
			v.known = append(v.known[:0], make([]Answer, len(rows))...)
		}
	}
	for _, t := range m.totals {
		t.states = t.states[:0]
	}
}

// Try must get rising starts. After a match, the row of the environment has its measures.
func (m *Matcher) Try(start int) (Answer, error) {
	m.try, m.start, m.stepLimit, m.err = m.try+1, start, m.Steps+maxSteps, nil
	m.findHorizon()
	if m.answer = m.enter(0, start); m.answer == Matched {
		m.err = m.evaluate(m.pattern.Measures)
	}
	if m.err != nil {
		return NoMatch, m.err
	}
	return m.answer, nil
}

// Last returns the last row of the match that Try has found.
func (m *Matcher) Last() int { return m.variables[len(m.variables)-1].end - 1 }

// NextStart returns where to go on after a try that is decided.
func (m *Matcher) NextStart() int {
	if m.answer == Matched && m.pattern.SkipsPast {
		return m.Last() + 1
	}
	return m.start + 1
}

// Deadline returns the time at which a try at a row is decided at the latest.
func (m *Matcher) Deadline(start int) time.Time {
	return m.rows[start].Time.Time().Add(m.pattern.Within)
}

func (m *Matcher) findHorizon() {
	if m.pattern.Within == 0 {
		m.horizon, m.isOpen = len(m.rows), m.until.Before(End)
		return
	}
	deadline := m.Deadline(m.start)
	for m.horizon < len(m.rows) && m.rows[m.horizon].Time.Time().Before(deadline) {
		m.horizon++
	}
	m.isOpen = m.horizon == len(m.rows) && m.until.Before(deadline)
}

// enter begins a variable at a row.
func (m *Matcher) enter(i, row int) Answer {
	if i == len(m.variables) {
		m.latest = i - 1
		return Matched
	}
	m.variables[i].first = row
	return m.goOn(i, row)
}

// goOn matches the rest of the pattern, given that a variable has the rows up to one.
func (m *Matcher) goOn(i, row int) Answer {
	v := &m.variables[i]
	if m.Steps++; m.Steps > m.stepLimit {
		return m.fail(errTooManySteps)
	}
	if row-v.first < v.Least {
		return m.take(i, row)
	}
	if v.isTriedAgain(row-v.first, row-m.start, m.try) {
		return NoMatch
	}
	preferred, other := (*Matcher).take, (*Matcher).leave
	if v.IsReluctant {
		preferred, other = other, preferred
	}
	if answer := preferred(m, i, row); answer != NoMatch {
		return answer
	}
	return other(m, i, row)
}

// isTriedAgain notes a place. A try comes back to one only if it has failed there.
func (v *variable) isTriedAgain(count, place, try int) bool {
	kind := 0
	switch isUnbounded := v.Most < 0; {
	case !v.forgets:
		return false
	case isUnbounded:
		kind = 1
	case count > v.Least:
		return false
	}
	tries := &v.failedIn[kind]
	if missing := place + 1 - len(*tries); missing > 0 {
		*tries = append(*tries, make([]int, missing)...)
	}
	isKnown := (*tries)[place] == try
	(*tries)[place] = try
	return isKnown
}

func (m *Matcher) leave(i, row int) Answer {
	m.variables[i].end = row
	return m.enter(i+1, row)
}

func (m *Matcher) take(i, row int) Answer {
	switch v := &m.variables[i]; {
	case row-v.first == v.Most:
		return NoMatch
	case row == m.horizon && m.isOpen:
		return Undecided
	case row == m.horizon:
		return NoMatch
	case row-m.start == MaxRows:
		return m.fail(errTooManyRows)
	}
	if answer := m.accepts(i, row); answer != Matched {
		return answer
	}
	return m.goOn(i, row+1)
}

// accepts evaluates the condition of a variable, as if that had the row.
func (m *Matcher) accepts(i, row int) Answer {
	const workPerCondition = 100
	v := &m.variables[i]
	if v.isLocal && v.known[row] != 0 {
		return v.known[row] - 1
	}
	m.latest, v.end = i, row+1
	if err := m.env.Spend(workPerCondition); err != nil {
		return m.fail(err)
	}
	if err := m.evaluate(v.References); err != nil {
		return m.fail(err)
	}
	answer := NoMatch
	if holds, err := v.Condition.Holds(m.env); err != nil {
		return m.fail(err)
	} else if holds {
		answer = Matched
	}
	if v.isLocal {
		v.known[row] = answer + 1
	}
	return answer
}

func (m *Matcher) fail(err error) Answer {
	m.err = err
	return failed
}
