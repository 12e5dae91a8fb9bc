package main

import (
	"fmt"
	"regexp"
	"strconv"
	"time"
)

var simulationLine = regexp.MustCompile(`([0-9]+) seeds, [0-9]+ of them twice: ([0-9]+) failed; .*; ([0-9]+) events/s, ([0-9]+) times faster than real time`)

// simulationSpeed measures how fast test/simulation/simulate runs. Kafka has nothing comparable.
func (b builder) simulationSpeed() workload {
	n := b.scaled(60)
	return workload{name: "cluster-simulation", columns: []string{"events_per_s", "times_real_time", "seeds", "failed"},
		what:  fmt.Sprintf("test/simulation/simulate runs %d seeds: simulated clusters of 1 to 8 nodes with faults, in one goroutine.", n),
		skip:  func(system string) bool { return system != "gregor" },
		fresh: true,
		run: func(*cluster, time.Duration) (figures, error) {
			out, err := b.processes.output(b.tool("simulate"), "-n", strconv.Itoa(n))
			if err != nil {
				return nil, err
			}
			m := simulationLine.FindStringSubmatch(out)
			if m == nil {
				return nil, fmt.Errorf("simulate: unexpected output: %s", lastLine(out))
			}
			result := figures{}
			for i, key := range []string{"seeds", "failed", "events_per_s", "times_real_time"} {
				result[key], _ = strconv.ParseFloat(m[i+1], 64)
			}
			return result, nil
		}}
}
