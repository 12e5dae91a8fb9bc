package sequences

// The state of a key is its rows from the start of the earliest try that is undecided, and before those the few that PREV can reach. The
// matcher sees them once in each step that has a row for the key, and when WITHIN ends for that try.

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/patterns"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	// stepsPerEntry limits the work of a step. The keys that it leaves get an alarm at once.
	stepsPerEntry = 256
	// maxRowBytes limits the rows of one key that the matcher has in memory.
	maxRowBytes = 16 << 20
)

type match struct {
	*Task
	node     *tree.Match
	matcher  *patterns.Matcher
	lookback int
	results  []result
}

type result struct {
	time     int64
	measures []value.Value
}

func newMatch(t *Task, n *tree.Match) *match {
	if t.ttl > 0 { // a key's rows would otherwise expire within a match
		t.ttl = max(t.ttl, n.Within.Milliseconds()+1)
	}
	m := &match{Task: t, node: n, matcher: patterns.NewMatcher(n.Match, t.plan.Sides[0].Slots), lookback: n.Lookback()}
	m.matcher.Gap = time.Duration(t.ttl) * time.Millisecond
	return m
}

// tries is the state of a key. Each item is a row's time, and then its values.
type tries struct {
	*match
	stored list
	fresh  [][]byte // the rows of this step
	start  int      // the row of the earliest try that is undecided
	due    int64    // when that needs the matcher
}

func (m *match) stateOf(key []byte, r *blocks.Reader) state {
	s := &tries{match: m, due: blocks.Never}
	if s.stored.load(m.Store, key, 0, r); r != nil {
		s.start, s.due = int(r.Number()), r.Number()
	}
	return s
}

func (s *tries) save(b []byte) []byte {
	for _, item := range s.fresh {
		s.stored.push(item)
	}
	return binary.AppendVarint(binary.AppendVarint(s.stored.append(b), int64(s.start)), s.due)
}

func (s *tries) len() int          { return int(s.stored.len()) + len(s.fresh) }
func (s *tries) alarm(int64) int64 { return s.due }
func (s *tries) isEmpty() bool     { return s.len() == 0 }
func (s *tries) mayExpire() bool   { return s.start == s.len() }

func (s *tries) clear() {
	s.stored.clear()
	s.fresh, s.start, s.due = nil, 0, blocks.Never
}

func (s *tries) add(r row) (hasChanged bool, err error) {
	s.fresh = append(s.fresh, slices.Concat(r.inputs, r.columns))
	return true, nil
}

func (m *match) settle(keys []*key) error {
	limit := m.matcher.Steps + stepsPerEntry*m.Entries
	for _, k := range keys {
		if s := k.state.(*tries); k.isDirty && !s.mayExpire() {
			if err := s.run(limit); err != nil {
				return err
			}
		}
	}
	slices.SortStableFunc(m.results, func(a, b result) int { return cmp.Compare(a.time, b.time) })
	for _, r := range m.results {
		for i, measure := range m.node.Measures {
			m.Env.Row[measure.Column.Slot] = r.measures[i]
		}
		m.Emit(1, r.time)
	}
	m.results = nil
	return nil
}

func (s *tries) decode() (rows []patterns.Row, err error) {
	width, size := 1+len(s.plan.Sides[0].Slots), 0
	rows, values := make([]patterns.Row, s.len()), make([]value.Value, 0, width*s.len())
	for i := range rows {
		var item []byte
		if stored := int(s.stored.len()); i < stored {
			item = s.stored.at(int64(i))
		} else {
			item = s.fresh[i-stored]
		}
		if size += len(item); size > maxRowBytes {
			return nil, patterns.TooLarge(maxRowBytes)
		}
		if values, err = value.DecodeAll(values, item); err != nil || len(values) != (i+1)*width {
			return nil, value.ErrCorrupt
		}
		rows[i] = patterns.Row{Time: values[i*width], Values: values[i*width+1:]}
	}
	return rows, nil
}

// run tries the pattern at one row after the other, until a try is undecided, or the matcher has come to a number of steps.
func (s *tries) run(limit int) error {
	if s.due = s.now; s.matcher.Steps > limit {
		return nil
	}
	rows, err := s.decode()
	if err != nil {
		return err
	}
	s.matcher.Steps += len(rows)
	s.matcher.Begin(s.Env, rows, time.UnixMilli(s.now))
	for isFirst := true; s.start < len(rows) && (isFirst || s.matcher.Steps <= limit); isFirst = false {
		answer, err := s.matcher.Try(s.start)
		if _, isLimit := errors.AsType[*patterns.LimitError](err); isLimit {
			return err
		} else if err != nil {
			s.Fail(err)
		}
		if answer == patterns.Undecided {
			s.due = s.matcher.Deadline(s.start).Add(time.Millisecond - 1).UnixMilli()
			break
		} else if answer == patterns.Matched {
			s.keepResult(rows[s.matcher.Last()].Time.Millis())
		}
		s.start = s.matcher.NextStart()
	}
	if s.start == len(rows) {
		s.due = blocks.Never
	}
	s.dropBefore(s.start - s.lookback)
	return nil
}

func (s *tries) keepResult(ms int64) {
	r := result{ms, make([]value.Value, len(s.node.Measures))}
	for i, measure := range s.node.Measures {
		r.measures[i] = s.Env.Row[measure.Column.Slot]
	}
	s.results = append(s.results, r)
}

func (s *tries) dropBefore(row int) {
	for range row {
		if s.start--; s.stored.len() > 0 {
			s.stored.dropFirst()
		} else {
			s.fresh = s.fresh[1:]
		}
	}
}
