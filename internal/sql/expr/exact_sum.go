package expr

import (
	"encoding/binary"
	"math"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// ExactSum is the state of an aggregate that Drifts, for rows that can be taken back. It keeps the rounding error of each addition as a
// further term, as in Shewchuk's "Adaptive Precision Floating-Point Arithmetic". The zero value is that of no rows.
type ExactSum struct {
	count int64
	// These count the values that are not finite.
	nans, highs, lows int64
	terms             []float64 // they rise, and no two have a digit in the same place
}

// sumScale keeps the terms of up to 2^32 large values from overflowing. Only values below 1e-298 lose digits by it.
const sumScale = 1 << 32

// Weigh adds an input that many times, or takes it back.
func (s *ExactSum) Weigh(input value.Value, weight int64) {
	switch x := input.Float(); {
	case math.IsNaN(x):
		s.nans += weight
	case math.IsInf(x, 1):
		s.highs += weight
	case math.IsInf(x, -1):
		s.lows += weight
	default:
		product := float64(x / sumScale * float64(weight))
		s.add(product)
		if lost := math.FMA(x/sumScale, float64(weight), -product); lost != 0 {
			s.add(lost)
		}
	}
	s.count += weight
}

func (s *ExactSum) add(x float64) {
	kept := s.terms[:0]
	for _, y := range s.terms {
		if math.Abs(x) < math.Abs(y) {
			x, y = y, x
		}
		sum := x + y
		if lost := y - (sum - x); lost != 0 {
			kept = append(kept, lost)
		}
		x = sum
	}
	if s.terms = kept; x != 0 {
		s.terms = append(kept, x)
	}
}

// WeighDoubles is like Weigh, for an aggregate that Drifts. The tally has the terms of an ExactSum as its value.
func (t *Tally) WeighDoubles(inputs []WeighedInput) error {
	s, err := t.exactSum()
	for _, in := range inputs {
		if !in.Input.IsNull() {
			s.Weigh(in.Input, in.Weight)
			s.count += in.Weight * (in.Terms - 1)
		}
	}
	parts := []value.Value{value.NewBigint(s.nans), value.NewBigint(s.highs), value.NewBigint(s.lows)}
	for _, term := range s.terms {
		parts = append(parts, value.NewDouble(term))
	}
	t.count, t.value = s.count, value.NewNested(value.Array, parts)
	return err
}

func (t *Tally) exactSum() (s ExactSum, _ error) {
	const counts = 3
	if t.value.IsNull() {
		return s, nil
	}
	if t.value.Kind() != value.Array || len(t.value.Items()) < counts {
		return s, value.ErrCorrupt
	}
	parts := t.value.Items()
	s = ExactSum{count: t.count, nans: parts[0].Int(), highs: parts[1].Int(), lows: parts[2].Int()}
	for _, term := range parts[counts:] {
		s.terms = append(s.terms, term.Float())
	}
	return s, nil
}

// SumResult is like Result.
func (e *Expr) SumResult(s *ExactSum) (value.Value, error) {
	var sum float64
	for _, term := range s.terms {
		sum += term
	}
	switch sum *= sumScale; {
	case s.count == 0:
		return value.Value{}, nil
	case s.nans > 0 || s.highs > 0 && s.lows > 0:
		sum = math.NaN()
	case s.highs > 0 || s.lows > 0:
		sum = math.Inf(int(s.highs - s.lows))
	case math.IsInf(sum, 0):
		return e.failed(errDoubleOverflow)
	}
	return e.Result(&State{count: s.count, value: value.NewDouble(sum)})
}

// Append appends the sum's encoding. Stores have it, so it never changes.
func (s *ExactSum) Append(b []byte) []byte {
	for _, n := range []int64{s.count, s.nans, s.highs, s.lows, int64(len(s.terms))} {
		b = binary.AppendVarint(b, n)
	}
	for _, term := range s.terms {
		b = value.Append(b, value.NewDouble(term))
	}
	return b
}

// Load is like that of a Tally.
func (s *ExactSum) Load(r partReader) {
	const mostTerms = 2100 // one for each place that a DOUBLE has
	s.count, s.nans, s.highs, s.lows, s.terms = r.Number(), r.Number(), r.Number(), r.Number(), nil
	for range min(r.Number(), mostTerms) {
		s.terms = append(s.terms, r.Value().Float())
	}
}
