package main

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/google/pprof/profile"
)

// sample is time that was spent with one stack. The innermost function comes first.
type sample struct {
	stack   []string
	seconds float64
}

// parseSamples reads a CPU or mutex profile. Each sample of these has a count and nanoseconds.
func parseSamples(data []byte) (samples []sample, err error) {
	parsed, err := profile.ParseData(data)
	if err != nil {
		return nil, err
	}
	for _, s := range parsed.Sample {
		var stack []string
		for _, location := range s.Location {
			for _, line := range location.Line {
				name, _, _ := strings.Cut(line.Function.Name, "[") // type arguments have paths too
				stack = append(stack, path.Base(name))
			}
		}
		samples = append(samples, sample{stack, float64(s.Value[1]) / 1e9})
	}
	return samples, nil
}

func totalSeconds(samples []sample) (total float64) {
	for _, s := range samples {
		total += s.seconds
	}
	return total
}

// share is the part of a node's CPU time that one instance of a stage takes on average.
type share struct {
	Stage       string  `json:"stage"`
	Instances   float64 `json:"instances"`
	Percent     float64 `json:"percent"`
	SystemCalls float64 `json:"system_calls_percent"`
	Other       float64 `json:"other_percent"`
}

// attribute returns the shares of the stages that have instances.
func attribute(samples []sample, stages []stage, instances map[scope]float64) (shares []share) {
	total := totalSeconds(samples)
	for _, stage := range stages {
		one := share{Stage: stage.name, Instances: instances[stage.scope]}
		if one.Instances == 0 {
			continue
		}
		for _, s := range samples {
			percent := 100 * s.seconds / total / one.Instances
			switch {
			case !stage.includes(s.stack):
			case slices.ContainsFunc(s.stack, isSystemCall):
				one.SystemCalls += percent
			default:
				one.Other += percent
			}
		}
		one.Percent = one.SystemCalls + one.Other
		shares = append(shares, one)
	}
	return shares
}

func isSystemCall(function string) bool {
	return strings.HasPrefix(function, "syscall.Syscall") || strings.HasPrefix(function, "syscall.RawSyscall")
}

// usableCores returns how many cores a node uses when its largest stage fills one, or 0 if no stage has a sample.
func usableCores(shares []share) float64 {
	largest := slices.MaxFunc(shares, func(a, b share) int { return cmp.Compare(a.Percent, b.Percent) })
	if largest.Percent == 0 {
		return 0
	}
	return 100 / largest.Percent
}

// lockWait is how long goroutines waited for locks that one function held.
type lockWait struct {
	Holder  string  `json:"holder"`
	Seconds float64 `json:"seconds"`
}

// longestWaits returns the three functions of a mutex profile that made others wait longest. It leaves out the runtime's locks.
func longestWaits(samples []sample) (waits []lockWait) {
	isSync := func(function string) bool { return strings.HasPrefix(function, "sync.") }
	seconds := map[string]float64{}
	for _, s := range samples {
		if holder := slices.IndexFunc(s.stack, func(f string) bool { return !isSync(f) }); holder > 0 {
			seconds[s.stack[holder]] += s.seconds
		}
	}
	for _, holder := range slices.Sorted(maps.Keys(seconds)) {
		waits = append(waits, lockWait{holder, seconds[holder]})
	}
	slices.SortStableFunc(waits, func(a, b lockWait) int { return cmp.Compare(b.Seconds, a.Seconds) })
	return waits[:min(3, len(waits))]
}
