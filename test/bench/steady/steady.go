// Package steady holds the method that the benchmarks share: warm a system up until it is steady, let the systems take
// turns, and summarize the rounds.
//
// A fixed warm-up is either too short or wastes time. A JVM needs most of a minute for its first load, and seconds for
// a similar one. Its throughput alone does not tell when it is done, because it rests on plateaus while the compiler
// works through its queue. A system therefore counts as steady only if its throughput has stopped rising and its JIT
// compilers are nearly idle.
package steady

import "time"

// Window is a short run of a load during a warm-up.
type Window struct {
	Seconds   float64 // how long the load ran
	Rate      float64 // any figure for which more is better, such as records per second
	Compiling float64 // by how much CompilerSeconds grew; for several JVMs, the largest value
}

// Rule decides when a warm-up ends. Its durations count only the time under load.
type Rule struct {
	Min, Max time.Duration
	Span     time.Duration // the rule compares the last span with the one before it
}

const (
	maxGain      = 0.03 // from one span to the next
	maxCompiling = 0.10 // the share of the last span in which the compilers had work
)

// WarmUp describes a finished warm-up.
type WarmUp struct {
	Seconds float64 `json:"seconds"`
	Capped  bool    `json:"capped"` // it reached Rule.Max before the system was steady
}

// Warm calls run until the system is steady or has run for r.Max.
func (r Rule) Warm(run func() (Window, error)) (WarmUp, error) {
	var windows []Window
	var result WarmUp
	for {
		w, err := run()
		if err != nil {
			return result, err
		}
		windows = append(windows, w)
		result.Seconds += w.Seconds
		if result.Seconds >= r.Min.Seconds() && r.steady(windows) {
			return result, nil
		}
		if result.Seconds >= r.Max.Seconds() {
			result.Capped = true
			return result, nil
		}
	}
}

func (r Rule) steady(windows []Window) bool {
	last, rest, _ := r.lastSpan(windows)
	before, _, complete := r.lastSpan(rest)
	return complete && last.Rate > 0 && last.Rate <= before.Rate*(1+maxGain) &&
		last.Compiling <= last.Seconds*maxCompiling
}

// lastSpan merges the fewest windows at the end that cover a span, and returns the windows before them. The merged rate
// is the median, so that one stall does not hide a gain.
func (r Rule) lastSpan(windows []Window) (span Window, rest []Window, complete bool) {
	var rates []float64
	for len(windows) > 0 && !complete {
		w := windows[len(windows)-1]
		windows, rates = windows[:len(windows)-1], append(rates, w.Rate)
		span.Seconds += w.Seconds
		span.Compiling += w.Compiling
		complete = span.Seconds >= r.Span.Seconds()
	}
	span.Rate = Summarize(rates).Median
	return span, windows, complete
}
