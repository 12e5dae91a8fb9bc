// Package patterns finds the matches of MATCH_RECOGNIZE in the rows of one partition, for both executors.
//
// A Matcher tries a pattern at one row, and backtracks in the order that the standard prefers: a greedy variable first takes all the rows
// that it can, and a reluctant one first leaves them to the next. The first way that matches counts. If a way needs a row that may still
// come, the answer is undecided, whatever the later ways would give. The try continues there when the row has come.
//
// Each variable stands once in a sequence, so its rows are a range, and a try needs no memory for each row. The ways to split n rows among
// k variables are still about n^k. But if the rest of a pattern does not depend on that split, it fails at a row however it has got there,
// and the matcher remembers such rows as ranges too. Other patterns have a limit on their steps.
package patterns

import (
	"errors"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// A try may take baseSteps, and stepsPerRow more for each row that it reaches.
const baseSteps, stepsPerRow = 2_000_000, 256

// ErrTooManySteps ends one try. The caller says at which record that began.
var ErrTooManySteps = errors.New("the pattern can split the rows from there on among its variables in too many ways; " +
	"let the conditions of neighbors exclude each other, or give the quantifiers an upper bound")

// Answer says whether a match begins at a row.
type Answer int

// The answers. An error comes with failed.
const (
	NoMatch Answer = iota
	Matched
	Undecided
	failed
)

// Rows are those of a partition.
type Rows interface {
	Len() int
	// At returns the values of a row, which are valid until the next call. Only WITHIN needs its time.
	At(row int) (at value.Value, values []value.Value)
}

// End is later than all rows.
var End = time.Date(100_000, 1, 1, 0, 0, 0, 0, time.UTC)

// Matcher is not safe for concurrent use.
type Matcher struct {
	*Search
	// Steps counts all its work.
	Steps int
	// Gap is a time between two rows that PREV does not cross, since the earlier one may have expired. With 0, there is none.
	Gap time.Duration

	pattern    *plan.Match
	slots      []int
	variables  []variable
	aggregates map[*plan.Reference]int // the numbers of their totals
	own        Search

	env    *expr.Env
	rows   Rows
	until  time.Time
	isOpen bool // more rows can come before the horizon
	err    error
}

// scope says for how long a result at a row holds.
type scope int

const (
	ofSplit scope = iota // it depends on how the earlier rows are split
	ofTry                // it depends on the start
	ofRow
)

type variable struct {
	*plan.Variable
	// rest is the least scope of its condition and those of all later variables.
	condition, rest scope
}

// NewMatcher takes the slots of a row's values.
func NewMatcher(pattern *plan.Match, slots []int) *Matcher {
	m := &Matcher{pattern: pattern, slots: slots, variables: make([]variable, len(pattern.Variables)), aggregates: map[*plan.Reference]int{}}
	// The variables before this one have the same rows in all ways.
	fixed := slices.IndexFunc(pattern.Variables, func(v plan.Variable) bool { return v.Least != v.Most })
	rest := ofRow
	for i := len(m.variables) - 1; i >= 0; i-- {
		condition := ofRow
		for _, r := range pattern.Variables[i].References {
			switch {
			case (r.Variable == i || r.Variable == plan.AllVariables) && !r.IsFirst && r.Offset == 0 && !r.Of.IsAggregate():
			case r.Variable < fixed:
				condition = min(condition, ofTry)
			default:
				condition = ofSplit
			}
		}
		rest = min(rest, condition)
		m.variables[i] = variable{&pattern.Variables[i], condition, rest}
	}
	for _, r := range pattern.References() {
		if r.Of.IsAggregate() {
			m.aggregates[r] = len(m.aggregates)
		}
	}
	m.own = Search{choices: make([]choice, len(m.variables)), totals: make([]total, len(m.aggregates))}
	return m
}

// Begin takes the rows of a partition, after which none will come that is before a time. earlier is a clone of the search that the
// partition has had last, or nil.
func (m *Matcher) Begin(env *expr.Env, rows Rows, until time.Time, earlier *Search) {
	m.env, m.rows, m.until, m.Search = env, rows, until, earlier
	if earlier == nil {
		m.own.reset()
		m.Search = &m.own
	}
}

// Try must get rising starts, or the same one after an undecided try. After a match, the row of the environment has its measures.
func (m *Matcher) Try(start int) (Answer, error) {
	horizon := m.horizon
	m.start, m.err = m.dropped+start, nil
	m.findHorizon()
	if m.answer != Undecided {
		m.furthest, m.steps = m.start, 0
		m.forget(m.horizon != horizon || m.isOpen)
		m.enter(0, m.start)
	}
	if m.answer = m.backtrack(); m.answer == Matched {
		m.current--
		m.err = m.evaluate(m.pattern.Measures)
	}
	if m.err != nil {
		return NoMatch, m.err
	}
	return m.answer, nil
}

// Last returns the last row of the match that Try has found.
func (m *Matcher) Last() int { return m.choices[len(m.choices)-1].end - 1 - m.dropped }

// NextStart returns where to go on after a try that is decided.
func (m *Matcher) NextStart() int {
	if m.answer == Matched && m.pattern.SkipsPast {
		return m.Last() + 1
	}
	return m.start + 1 - m.dropped
}

// Deadline returns the time at which the latest try is decided at the latest.
func (m *Matcher) Deadline() time.Time { return m.timeOf(m.start).Time().Add(m.pattern.Within) }

func (m *Matcher) timeOf(row int) value.Value {
	at, _ := m.rows.At(row - m.dropped)
	return at
}

func (m *Matcher) findHorizon() {
	end := m.dropped + m.rows.Len()
	if m.pattern.Within == 0 {
		m.horizon, m.isOpen = end, m.until.Before(End)
		return
	}
	deadline := m.Deadline()
	m.horizon = max(m.horizon, m.start)
	if m.horizon == m.start && m.timeOf(end-1).Time().Before(deadline) { // as usual, so the other rows need not be read
		m.horizon = end
	}
	for m.horizon < end && m.timeOf(m.horizon).Time().Before(deadline) {
		m.horizon++
		m.Steps++
	}
	m.isOpen = m.horizon == end && m.until.Before(deadline)
}

// spend counts a step of a try.
func (m *Matcher) spend() error {
	if m.steps > baseSteps+stepsPerRow*(m.furthest-m.start) {
		return ErrTooManySteps
	}
	return m.count()
}

// count is like spend for work that ends by itself.
func (m *Matcher) count() error {
	const workPerStep = 50
	m.Steps++
	m.steps++
	return m.env.Spend(workPerStep)
}
