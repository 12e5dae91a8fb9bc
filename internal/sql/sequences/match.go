package sequences

// The state of a key is its rows from the start of the earliest try that is undecided, and before those the few that PREV can reach. The
// matcher sees them once in each step that has a row for the key, and when WITHIN ends for that try. It reads only the rows that
// it needs, so an open match is as long as the disk allows.

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/patterns"
	"github.com/gregorhq/gregor/internal/sql/tree"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const (
	// stepsPerEntry limits the work of a step, and with stepsPerResult its results. The keys that it leaves get an alarm at once.
	stepsPerEntry, stepsPerResult = 256, 32
	// placeValues follow those of a row that has the place of its record.
	placeValues = 3
)

type match struct {
	*Task
	node     *tree.Match
	matcher  *patterns.Matcher
	lookback int
	results  []result
	searches searches
	// decoded has the rows that the matcher has read last, each at its number modulo the length. Large ones have the further entry.
	decoded [fewRows + 1]decodedRow
	runs    int
}

type decodedRow struct {
	run, row int
	values   []value.Value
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
	m.searches = searches{limit: t.SearchBytes, byKey: map[string]search{}}
	m.matcher.Gap = time.Duration(t.ttl) * time.Millisecond
	return m
}

// tries is the state of a key. Each item is a row's time, its values, and perhaps its place.
type tries struct {
	*match
	stored list
	fresh  [][]byte // the rows of this step
	start  int      // the row of the earliest try that is undecided
	due    int64    // when that needs the matcher
	err    error    // of a row that the matcher has read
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

func (s *tries) Len() int          { return int(s.stored.len()) + len(s.fresh) }
func (s *tries) alarm(int64) int64 { return s.due }
func (s *tries) isEmpty() bool     { return s.Len() == 0 }
func (s *tries) mayExpire() bool   { return s.start == s.Len() }

func (s *tries) clear() {
	s.stored.clear()
	s.searches.take(s.stored.key)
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

// At implements patterns.Rows.
func (s *tries) At(row int) (at value.Value, values []value.Value) {
	d := &s.decoded[row%fewRows]
	if d.run != s.runs || d.row != row {
		d = s.decode(row, d)
	}
	return d.values[0], d.values[1:]
}

func (s *tries) decode(row int, d *decodedRow) *decodedRow {
	var item []byte
	if stored := int(s.stored.len()); row < stored {
		item = s.stored.at(int64(row))
	} else {
		item = s.fresh[row-stored]
	}
	if len(item) >= largeItem {
		d = &s.decoded[fewRows]
	}
	width := 1 + len(s.plan.Sides[0].Slots)
	values, err := value.DecodeAll(d.values[:0], item)
	if err != nil || len(values) != width && len(values) != width+placeValues {
		values, s.err = make([]value.Value, width), value.ErrCorrupt
	}
	*d = decodedRow{s.runs, row, values}
	return d
}

// run tries the pattern at one row after the other, until a try is undecided, or the matcher has come to a number of steps.
func (s *tries) run(limit int) error {
	if s.due = s.now; s.matcher.Steps > limit {
		return nil
	}
	s.runs++
	s.matcher.Begin(s.Env, s, time.UnixMilli(s.now), s.searches.take(s.stored.key))
	for isFirst := true; s.start < s.Len() && (isFirst || s.matcher.Steps <= limit); isFirst = false {
		answer, err := s.matcher.Try(s.start)
		switch {
		case s.err != nil:
			return s.err
		case errors.Is(err, patterns.ErrTooManySteps):
			s.failTry(err)
		case err != nil:
			s.Fail(err)
		}
		if answer == patterns.Undecided {
			s.due = s.matcher.Deadline().Add(time.Millisecond - 1).UnixMilli()
			break
		} else if answer == patterns.Matched {
			at, _ := s.At(s.matcher.Last())
			s.keepResult(at.Millis())
		}
		s.start = s.matcher.NextStart()
	}
	if s.start == s.Len() {
		s.due = blocks.Never
	}
	s.dropBefore(max(s.start-s.lookback, 0))
	s.searches.keep(s.stored.key, s.matcher.Search, s.Len()-s.start)
	return s.err
}

// failTry blames the first row of a try: its record, or else its time.
func (s *tries) failTry(err error) {
	at, values := s.At(s.start)
	if place := values[len(s.plan.Sides[0].Slots):]; len(place) > 0 {
		s.FailAt(blocks.Place{Source: place[0].Int(), Partition: place[1].Int(), Offset: place[2].Int()}, err)
		return
	}
	s.Fail(fmt.Errorf("at the row of %s, %w", at.Time().Format(time.RFC3339Nano), err))
}

func appendPlace(b []byte, from *blocks.Place) []byte {
	for _, n := range [placeValues]int64{from.Source, from.Partition, from.Offset} {
		b = value.Append(b, value.NewBigint(n))
	}
	return b
}

func (s *tries) keepResult(ms int64) {
	r := result{ms, make([]value.Value, len(s.node.Measures))}
	for i, measure := range s.node.Measures {
		r.measures[i] = s.Env.Row[measure.Column.Slot]
	}
	s.results = append(s.results, r)
	s.matcher.Steps += stepsPerResult
}

func (s *tries) dropBefore(row int) {
	s.matcher.Drop(row)
	for range row {
		if s.start--; s.stored.len() > 0 {
			s.stored.dropFirst()
		} else {
			s.fresh = s.fresh[1:]
		}
	}
}
