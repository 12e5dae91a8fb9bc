package main

import (
	"fmt"
	"time"
)

// fleetShape describes the clients of test/bench/fleet.
type fleetShape struct {
	producers, groups, members int
	rate, burst, size          int // rate is in bursts per second, of all producers together
}

// fleetTurns is how many times longer than other turns a fleet runs, because its clients need seconds to connect.
const fleetTurns = 4

var (
	fleetTopic   = topicSpec{partitions: 100}
	fleetColumns = []string{"p99_ms", "p50_ms", "cpu_s_per_gb", "cores", "ack_p99_ms", "mb_per_s", "peak_mb"}
)

func (s fleetShape) String() string {
	return fmt.Sprintf("%d franz-go producers send bursts of %d × %d bytes to %d partitions, and %d × %d consumers in groups "+
		"read them. Latencies are from the time at which a record was due until a consumer has it.",
		s.producers, s.burst, s.size, fleetTopic.partitions, s.groups, s.members)
}

func (s fleetShape) run(c *cluster, d time.Duration, more ...any) (figures, error) {
	args := []any{"-addr", c.bootstrap(), "-topic", c.output, "-for", d, "-producers", s.producers,
		"-groups", s.groups, "-members", s.members, "-rate", s.rate, "-burst", s.burst, "-size", s.size}
	for _, n := range c.nodes {
		args = append(args, "-pid", n.Process.PID())
	}
	return c.generate("fleet", append(args, more...)...)
}

// atFixedRate returns a workload in which the fleet sends at its rate.
func (s fleetShape) atFixedRate(name, title string) workload {
	return workload{name: name, title: title, columns: fleetColumns, output: fleetTopic, pace: "cores", newCode: true,
		what: fmt.Sprintf("%v Together they send %d bursts per second.", s, s.rate),
		run:  func(c *cluster, d time.Duration) (figures, error) { return s.run(c, fleetTurns*d) },
		warm: func(c *cluster, d time.Duration) (figures, error) { return s.run(c, 3*fleetTurns*d) }}
}

// fewer reduces the number of clients if the benchmark is scaled down.
func (b builder) fewer(clients int) int { return min(b.scaled(float64(clients)), clients) }

func (b builder) chattyFleet() workload {
	s := fleetShape{producers: b.fewer(2000), groups: 3, members: b.fewer(20), rate: 1000, burst: 1, size: 1024}
	return s.atFixedRate("fleet-chatty", "2,000 producers of single records, p99")
}

func (b builder) heavyShape(groups int) fleetShape {
	return fleetShape{producers: b.fewer(1000), groups: groups, members: b.fewer(10), rate: 500, burst: 10, size: 10_000}
}

func (b builder) heavyFleet() workload {
	return b.heavyShape(2).atFixedRate("fleet-heavy", "1,000 producers, 50 MB/s, p99")
}

// fleetLimit searches for the highest rate that a fleet sustains.
func (b builder) fleetLimit() workload {
	const maxP99 = 100 * time.Millisecond
	s := b.heavyShape(1)
	w := s.atFixedRate("fleet-limit", "1,000 producers, most MB/s with a p99 under 100 ms")
	w.what = fmt.Sprintf("%v The figures are those of the highest rate with a p99 under %v, to within 6%%. Each rate runs for %v.",
		s, maxP99, b.turnLength())
	w.columns = []string{"mb_per_s", "p99_ms", "p50_ms", "cpu_s_per_gb", "peak_mb"}
	w.output.configs = map[string]string{"retention.bytes": "33554432", "segment.bytes": "33554432"} // bounds the disk space
	w.run = func(c *cluster, d time.Duration) (figures, error) {
		start := s
		start.rate = 2000 / len(c.nodes)
		return start.run(c, d, "-max-p99", maxP99)
	}
	return w
}
