package expr

import (
	"encoding/binary"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// Tally is the state of an aggregate whose rows can be taken back. The zero value is that of no rows. For an aggregate that KeepsValues,
// the caller counts each value, and tells the tally what follows from that.
type Tally struct {
	count  int64
	value  value.Value // the sum, the least or the greatest
	scales []scaleCount
}

// scaleCount has the number of a sum's values with some places. The sum has as many as the longest that is left.
type scaleCount struct{ scale, count int64 }

// KeepsValues reports whether an aggregate can take a row back only if it knows all values.
func (e *Expr) KeepsValues() bool {
	return e.IsDistinct() || e.Op == "MIN" || e.Op == "MAX" || e.Picks()
}

// Drifts reports whether an aggregate would not return to its former value if a row were taken back.
func (e *Expr) Drifts() bool { return (e.Op == "SUM" || e.Op == "AVG") && e.Type.Kind == value.Double }

// Weigh adds an input, or takes it back. The aggregate must not keep values, collect or drift.
func (e *Expr) Weigh(t *Tally, in WeighedInput) error {
	input, weight := in.Input, in.Weight
	if input.IsNull() {
		return nil
	}
	if e.Op == "COUNT" {
		t.count += weight
		return nil
	}
	sum, err := value.Multiply(input, value.NewBigint(weight))
	if err == nil && !t.value.IsNull() {
		sum, err = value.Add(t.value, sum)
	}
	if err != nil {
		_, err = e.failed(err)
		return err
	}
	if e.Type.Kind == value.Decimal {
		t.countScale(int64(input.Scale()), weight)
	}
	if t.value, t.count = sum, t.count+weight*in.Terms; t.count == 0 {
		t.value = value.Value{}
	}
	return nil
}

func (t *Tally) countScale(scale, weight int64) {
	i, exists := slices.BinarySearchFunc(t.scales, scale, func(c scaleCount, scale int64) int { return int(c.scale - scale) })
	if !exists {
		t.scales = slices.Insert(t.scales, i, scaleCount{scale, 0})
	}
	if t.scales[i].count += weight; t.scales[i].count == 0 {
		t.scales = slices.Delete(t.scales, i, i+1)
	}
}

// CountDistinct takes 1 for a new value, and -1 for one that is gone.
func (t *Tally) CountDistinct(change int64) { t.count += change }

// Extreme returns the value of MIN or MAX, or the item of an aggregate that Picks.
func (t *Tally) Extreme() value.Value { return t.value }

// SetExtreme takes NULL if no value is left.
func (t *Tally) SetExtreme(v value.Value) { t.value = v }

// TallyResult is like Result.
func (e *Expr) TallyResult(t *Tally) (_ value.Value, err error) {
	if e.Drifts() {
		sum, err := t.exactSum()
		if err != nil {
			return value.Value{}, err
		}
		return e.SumResult(&sum)
	}
	s := State{count: t.count, value: t.value}
	if e.Collects() {
		if s, err = e.stateOfTally(t); err != nil {
			return value.Value{}, err
		}
	}
	if len(t.scales) > 0 {
		if s.value, err = value.Round(t.value, int(t.scales[len(t.scales)-1].scale), value.TowardZero); err != nil {
			return e.failed(err)
		}
	}
	return e.Result(&s)
}

// Append appends the tally's encoding. Stores have it, so it never changes.
func (t *Tally) Append(b []byte) []byte {
	b = binary.AppendVarint(value.Append(binary.AppendVarint(b, t.count), t.value), int64(len(t.scales)))
	for _, c := range t.scales {
		b = binary.AppendVarint(binary.AppendVarint(b, c.scale), c.count)
	}
	return b
}

// partReader reads the parts of an encoding.
type partReader interface {
	Number() int64
	Value() value.Value
}

// Load reads what Append has written.
func (t *Tally) Load(r partReader) {
	t.count, t.value, t.scales = r.Number(), r.Value(), t.scales[:0]
	for range min(r.Number(), value.MaxDigits+1) {
		t.scales = append(t.scales, scaleCount{r.Number(), r.Number()})
	}
}
