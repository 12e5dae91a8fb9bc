package steady

import (
	"math"
	"slices"
)

// Order returns the systems in the order of their turns in a round. Each round starts with the next system.
func Order[T any](systems []T, round int) []T {
	if len(systems) == 0 {
		return nil
	}
	first := round % len(systems)
	return slices.Concat(systems[first:], systems[:first])
}

// Summary describes the values that a figure had in all rounds.
type Summary struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
	Rounds int     `json:"rounds"`
}

// Summarize returns the summary of the values, or the zero Summary if there are none.
func Summarize(values []float64) Summary {
	n := len(values)
	if n == 0 {
		return Summary{}
	}
	sorted := slices.Sorted(slices.Values(values))
	return Summary{Median: (sorted[(n-1)/2] + sorted[n/2]) / 2, Min: sorted[0], Max: sorted[n-1], Rounds: n}
}

// Spread returns the distance between the lowest and the highest value as a share of the median, or 0 if the median is 0.
func (s Summary) Spread() float64 {
	if s.Median == 0 {
		return 0
	}
	return (s.Max - s.Min) / math.Abs(s.Median)
}

// NoisySpread is the spread above which a figure is noisy.
const NoisySpread = 0.2

// Noisy reports whether the rounds differ too much to rely on their median.
func (s Summary) Noisy() bool { return s.Spread() > NoisySpread }
