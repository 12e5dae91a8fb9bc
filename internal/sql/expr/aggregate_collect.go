package expr

// An aggregate that collects keeps each different item with its count. Its State has them in seen, their bytes in count, and a BOOLEAN
// as its value. That turns TRUE when they pass the limit. The items are then dropped, and the result is an error from there on. So neither
// the order of the merges nor a skipped error can give a result that lacks some values.

import (
	"encoding/binary"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// collectedItemSize is what an item needs beside its bytes: an entry of a map, and a place in the sorted list and in the result.
const collectedItemSize = seenSize + 48

// ValueLimit bounds what an aggregate collects for one group. The zero value is no limit.
type ValueLimit struct {
	Values, Bytes int
	// Place completes "the limit of" in the error.
	Place string
}

// Collects reports whether an aggregate keeps all its items.
func (e *Expr) Collects() bool { return e.gathering != nil && e.gathering.collects }

// LimitValues is for an aggregate that Collects. It changes the expression, so it is only for planning.
func (e *Expr) LimitValues(limit ValueLimit) {
	g := *e.gathering
	g.limit = limit
	e.gathering = &g
}

func (b *Binder) listAggregate(e *syntax.Expr) *Expr {
	g := gathering{collects: true, isByValue: e.IsDistinct}
	if e.Name == arrayAggregate {
		requireAggregateForm(e, len(e.Args) == 1, "(column)")
	} else {
		requireAggregateForm(e, len(e.Args) == 1 || len(e.Args) == 2, "(column, ', ')")
		g.separator = ","
	}
	input := b.Bind(e.Args[0])
	if len(e.Args) == 2 {
		g.separator = constantText(b.Bind(e.Args[1]), "separator")
	}
	if e.IsDistinct {
		RequireScalar(input, e.Name+"(DISTINCT …)")
	}
	if e.Name != arrayAggregate {
		return b.gatheringAggregate(e, require(input, e.Name, value.String), value.Of(value.String), g)
	}
	g.keepsNulls = e.Word != syntax.IgnoreNulls
	return b.gatheringAggregate(e, input, value.Type{Kind: value.Array, Item: new(input.Type)}, g)
}

// copiesOf returns how often a result has an item with some count.
func (g *gathering) copiesOf(count int64) int64 {
	if g.isByValue {
		return min(count, 1)
	}
	return count
}

func (s *State) hasPassedLimit() bool { return s.value.IsTrue() }

// Collect adds an item that many times. It returns by how many bytes the state has grown.
func (e *Expr) Collect(s *State, item string, times int64) (grown int) {
	if isDistinct := e.gathering.isByValue && e.Op != distributionAggregate; isDistinct {
		times = 1 - s.seen[item] // a repeat then leaves a stored state as it is
	}
	return e.weighItem(s, item, times)
}

// weighItem takes an item back with a negative weight.
func (e *Expr) weighItem(s *State, item string, weight int64) (grown int) {
	if s.hasPassedLimit() {
		return 0
	}
	if s.seen == nil {
		s.seen, s.value, grown = map[string]int64{}, value.NewBoolean(false), emptyMapSize
	}
	g, before := e.gathering, s.seen[item]
	if s.seen[item] = before + weight; before+weight == 0 {
		delete(s.seen, item)
	}
	copies, size := g.copiesOf(before+weight)-g.copiesOf(before), len(item)+len(g.separator)
	s.count += copies * int64(size)
	if g.limit.Values > 0 && (len(s.seen) > g.limit.Values || s.count > int64(g.limit.Bytes)) {
		*s = State{value: value.NewBoolean(true)}
		return 0
	}
	if !e.Args[0].Type.Kind.IsScalar() { // it takes far more in the result than in its encoding
		v, _ := valueInItem(item) // the result reports the error
		size += v.Size()
	}
	return grown + int(copies)*(size+collectedItemSize)
}

func (e *Expr) mergeItems(s, other *State) (grown int) {
	if other.hasPassedLimit() {
		*s = *other
	}
	for item, count := range other.seen {
		grown += e.Collect(s, item, count)
	}
	return grown
}

// TakeItems returns the items of an aggregate that Collects in their order, with their counts, and forgets them.
func (s *State) TakeItems() iter.Seq2[string, int64] {
	items := s.sortedItems()
	s.seen, s.count = nil, 0
	return items
}

func (s *State) sortedItems() iter.Seq2[string, int64] {
	seen := s.seen
	return func(yield func(string, int64) bool) {
		for _, item := range slices.Sorted(maps.Keys(seen)) {
			if !yield(item, seen[item]) {
				return
			}
		}
	}
}

// appendItems writes each item after its count, in the place of a distinct value. They are sorted, so equal states have equal bytes.
func (s *State) appendItems(b []byte) []byte {
	var buffer [binary.MaxVarintLen64]byte
	for item, count := range s.sortedItems() {
		head := binary.AppendVarint(buffer[:0], count)
		b = binary.AppendUvarint(b, uint64(len(head)+len(item)))
		b = append(append(b, head...), item...)
	}
	return b
}

// mergeEncodedItems gives each item of the state that b begins with to add.
func mergeEncodedItems(s *State, b []byte, add func(s *State, item string, count int64) int) (rest []byte, grown int, err error) {
	isCorrupt := false
	_, hasPassedLimit, rest, err := readState(b, func(counted []byte) {
		count, size := binary.Varint(counted)
		if isCorrupt = isCorrupt || count <= 0; !isCorrupt {
			grown += add(s, string(counted[size:]), count)
		}
	})
	if isCorrupt {
		return nil, grown, value.ErrCorrupt
	}
	if hasPassedLimit.IsTrue() {
		*s = State{value: hasPassedLimit}
	}
	return rest, grown, err
}

// WeighedInput is one that is added that many times, or taken back.
type WeighedInput struct {
	Input  value.Value
	Weight int64
	Terms  int64 // the number of values that it is the sum of; only sums read it
}

// WeighItems is like Weigh for an aggregate that Collects. The tally has the encoding of a State as its value.
func (e *Expr) WeighItems(t *Tally, inputs []WeighedInput) error {
	s, err := e.stateOfTally(t)
	if err != nil {
		return err
	}
	for _, isAddition := range []bool{false, true} { // so that an update fits a group that is at its limit
		for _, in := range inputs {
			if in.Input.IsNull() || isAddition != (in.Weight > 0) {
				continue
			}
			if s.seen[in.Input.Text()]+in.Weight < 0 && !s.hasPassedLimit() {
				return fmt.Errorf("a value that the query does not have is taken back: %w", value.ErrCorrupt)
			}
			e.weighItem(&s, in.Input.Text(), in.Weight)
		}
	}
	if t.value = (value.Value{}); len(s.seen) > 0 || s.hasPassedLimit() {
		t.value = value.NewBytes(string(s.Append(nil)))
	}
	return nil
}

func (e *Expr) stateOfTally(t *Tally) (s State, err error) {
	if !t.value.IsNull() {
		_, _, err = mergeEncodedItems(&s, []byte(t.value.Text()), e.weighItem)
	}
	return s, err
}

func (e *Expr) collected(s *State) (value.Value, error) {
	switch {
	case s.hasPassedLimit():
		return e.failed(e.tooManyValues())
	case len(s.seen) == 0:
		return value.Value{}, nil
	case e.Op == distributionAggregate:
		return encodeDistribution(s), nil
	}
	values := make([]value.Value, 0, len(s.seen))
	for item, count := range s.sortedItems() {
		v, err := valueInItem(item)
		if err != nil {
			return value.Value{}, err
		}
		for range e.gathering.copiesOf(count) {
			values = append(values, v)
		}
	}
	if e.Op == arrayAggregate {
		return value.NewNested(value.Array, values), nil
	}
	var text strings.Builder
	for i, v := range values {
		if i > 0 {
			text.WriteString(e.gathering.separator)
		}
		text.WriteString(v.Text())
	}
	return value.NewString(text.String()), nil
}

func (e *Expr) tooManyValues() error {
	l := e.gathering.limit
	limit := fmt.Sprintf("or more than %d KiB of them, which is the limit of %s", l.Bytes>>10, l.Place)
	if e.Op == distributionAggregate {
		return fmt.Errorf("a group has more than %d different values for a percentile, %s; to have fewer, ROUND them", l.Values, limit)
	}
	return fmt.Errorf("a group has more than %d values for %s, %s; use smaller groups, or a one-off query", l.Values, e.Op, limit)
}
