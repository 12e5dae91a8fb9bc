package patterns

import (
	"math"
	"slices"
	"unsafe"
)

// Search is how far the matcher has come in one partition: the try that is undecided, and what the earlier ones have found. It has no
// rows, and its size grows only with the logarithm of their number. Without it, the matcher finds the same, but starts over.
//
// It numbers the rows from the first one that it has seen, so the numbers stay when the caller drops rows.
type Search struct {
	dropped int
	choices []choice // of each variable
	totals  []total  // of each aggregate
	// touches counts how often the horizon has decided something.
	touches int

	// These belong to one try. The rows from horizon on are too late for WITHIN.
	start, horizon, furthest, steps int
	current                         int // the variable that must choose its rows next
	answer                          Answer
}

// choice has the rows of a variable in the current way to split them, and what is known about the other ways.
type choice struct {
	first, end int
	next       int  // the end to try next, or with a greedy variable, the latest one that is left
	isGrowing  bool // a greedy variable has yet to find its last row
	touches    int  // those of the search when the variable began

	holds   spans // the rows that meet its condition
	refused int   // a row that does not, or -1
	// failed has the rows at which the pattern cannot go on with this variable. From unsure on, a later horizon may change that.
	failed spans
	unsure int
}

func newChoice() choice { return choice{refused: -1, unsure: math.MaxInt} }

func (s *Search) reset() {
	*s = Search{choices: s.choices, totals: s.totals}
	for i := range s.choices {
		s.choices[i] = newChoice()
	}
	for i := range s.totals {
		s.totals[i].restart(0)
		s.totals[i].end = 0
	}
}

// Drop must be called when the caller removes some of its first rows.
func (s *Search) Drop(rows int) { s.dropped += rows }

// Size estimates its bytes, and those of a clone.
func (s *Search) Size() int {
	size := int(unsafe.Sizeof(*s)) + len(s.choices)*int(unsafe.Sizeof(choice{}))
	for i := range s.totals {
		size += int(unsafe.Sizeof(total{})) + s.totals[i].before.size() + s.totals[i].after.size()
	}
	return size
}

// Clone returns a copy that shares nothing.
func (s *Search) Clone() *Search {
	c := *s
	c.choices, c.totals = slices.Clone(s.choices), slices.Clone(s.totals)
	for i := range c.totals {
		t := &c.totals[i]
		t.before, t.after = slices.Clone(t.before), slices.Clone(t.after)
	}
	return &c
}

// backtrack goes on with a try until it has an answer.
func (m *Matcher) backtrack() Answer {
	for m.current >= 0 && m.current < len(m.variables) {
		if m.err = m.spend(); m.err != nil {
			return failed
		}
		choose := (*Matcher).chooseLongest
		if m.variables[m.current].IsReluctant {
			choose = (*Matcher).chooseShortest
		}
		switch answer := choose(m, m.current); answer {
		case Matched:
			m.enter(m.current+1, m.choices[m.current].end)
		case NoMatch:
			m.noteFailure(m.current)
			m.current--
		default:
			return answer
		}
	}
	if m.current < 0 {
		return NoMatch
	}
	return Matched
}

// enter begins a variable at a row.
func (m *Matcher) enter(i, row int) {
	if m.current = i; i == len(m.variables) {
		return
	}
	c := &m.choices[i]
	c.first, c.end, c.next = row, row, row+m.variables[i].Least
	c.isGrowing, c.touches = true, m.touches
}

// chooseLongest gives a greedy variable the most rows that it has not had yet.
func (m *Matcher) chooseLongest(i int) Answer {
	c := &m.choices[i]
	if c.isGrowing {
		if answer := m.grow(i, math.MaxInt); answer == Undecided || answer == failed {
			return answer
		}
		c.isGrowing, c.next = false, c.end
	}
	for s, hasFailed := m.failure(i+1, c.next); hasFailed; s, hasFailed = m.failure(i+1, c.next) {
		c.next = s.from - 1
	}
	if c.next < c.first+m.variables[i].Least {
		return NoMatch
	}
	c.end = c.next
	c.next--
	return Matched
}

// chooseShortest gives a reluctant variable the fewest rows that it has not had yet.
func (m *Matcher) chooseShortest(i int) Answer {
	c := &m.choices[i]
	for s, hasFailed := m.failure(i+1, c.next); hasFailed; s, hasFailed = m.failure(i+1, s.to) {
		m.failure(i+1, s.to-1) // that may be unsure
		c.next = s.to
	}
	answer := m.grow(i, c.next)
	if answer == Matched {
		c.next++
	}
	return answer
}

// grow adds rows to a variable, and reports whether they reach an end.
func (m *Matcher) grow(i, end int) Answer {
	c, most := &m.choices[i], math.MaxInt
	if v := &m.variables[i]; v.Most >= 0 {
		most = c.first + v.Most
	}
	for c.end < end {
		known, isKnown := c.holds.around(c.end)
		switch {
		case c.end == most, c.end == c.refused:
			return NoMatch
		case c.end == m.horizon && m.isOpen:
			return Undecided
		case c.end == m.horizon:
			m.touches++
			return NoMatch
		case isKnown:
			c.end = min(known.to, end, most)
		default:
			if answer := m.take(i); answer != Matched {
				return answer
			}
		}
		m.furthest = max(m.furthest, c.end)
	}
	return Matched
}

// take adds the next row to a variable, if it meets the condition.
func (m *Matcher) take(i int) Answer {
	v, c := &m.variables[i], &m.choices[i]
	row := c.end
	c.end++
	holds, err := m.holds(v)
	switch {
	case err != nil:
		m.err = err
		return failed
	case !holds:
		c.end = row
		if v.condition >= ofTry {
			c.refused = row
		}
		return NoMatch
	case v.condition >= ofTry:
		c.holds.add(span{row, row + 1})
	}
	return Matched
}

func (m *Matcher) holds(v *variable) (bool, error) {
	if err := m.spend(); err != nil {
		return false, err
	}
	if err := m.evaluate(v.References); err != nil {
		return false, err
	}
	return v.Condition.Holds(m.env)
}

// failure returns the rows around one at which the pattern is known not to go on with a variable.
func (m *Matcher) failure(i, row int) (_ span, hasFailed bool) {
	if i == len(m.choices) {
		return span{}, false
	}
	s, hasFailed := m.choices[i].failed.around(row)
	if hasFailed && row >= m.choices[i].unsure {
		m.touches++
	}
	return s, hasFailed
}

// noteFailure takes a variable that has no choice left. It would also fail at the rows before its first that meet its condition, if the
// rest of the pattern has failed at the further ends that those give it.
func (m *Matcher) noteFailure(i int) {
	v, c := &m.variables[i], &m.choices[i]
	if i == 0 || v.rest < ofTry {
		return
	}
	from := c.first
	if holding, holds := c.holds.around(c.first - 1); holds {
		if ends, hasFailed := m.failure(i+1, c.first+v.Least-1); hasFailed {
			from = max(holding.from, ends.from-v.Least)
		}
	}
	c.failed.add(span{from, c.first + 1})
	if m.touches != c.touches {
		c.unsure = min(c.unsure, from)
	}
}

// forget drops what does not hold for a new try.
func (m *Matcher) forget(hasNewHorizon bool) {
	for i := range m.choices {
		v, c := &m.variables[i], &m.choices[i]
		switch {
		case v.condition < ofRow:
			*c = newChoice()
		case v.rest < ofRow:
			c.failed, c.unsure = spans{}, math.MaxInt
		case hasNewHorizon:
			c.failed.keep(m.start, c.unsure)
			c.unsure = math.MaxInt
		}
		c.holds.keep(m.start, math.MaxInt)
	}
}
