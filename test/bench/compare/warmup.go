package main

import (
	"time"

	"github.com/gregorhq/gregor/test/bench/steady"
)

// The limits of a warm-up, in seconds.
const (
	firstMin, firstMax = 45, 150 // a new broker JVM
	laterMin, laterMax = 10, 60  // a JVM that has run other workloads
	newCodeMin         = 30      // such a JVM, if it has much to compile; the limit is firstMax
	span               = 3
	native             = 2 // no JVM takes part
)

// A warm-up replaces its topic when it has this many bytes or is this many seconds old. Each turn has a new topic, and
// code that a JVM compiled without ever seeing one would be thrown away and compiled again during the measurement.
const maxOutput, maxOutputAge = 2e9, span - 1

// jitPercent names the result column with the share of a turn in which the busiest JVM's compilers had work.
const jitPercent = "jit_percent"

// measureCompiling starts a measurement. The returned function returns for how many seconds the compilers of the
// workload's busiest JVM have had work since then.
func (b *bench) measureCompiling(w workload, c *cluster) func() float64 {
	before := map[int]float64{}
	for _, n := range c.nodes {
		before[n.Process.PID()] = steady.CompilerSeconds(n.Process.PID())
	}
	if p := b.java.process; w.java && p != nil {
		before[p.PID()] = steady.CompilerSeconds(p.PID())
	}
	return func() (seconds float64) {
		for pid, then := range before {
			seconds = max(seconds, steady.CompilerSeconds(pid)-then)
		}
		return seconds
	}
}

// warmUpRule returns the rule for a load in which a JVM takes part. brokerNeeds is how many seconds of load a new broker
// JVM is still short of firstMin. newCode is set if a JVM has to compile much that no earlier workload has run.
func (c config) warmUpRule(brokerNeeds float64, newCode bool) steady.Rule {
	least, most := max(laterMin, brokerNeeds), float64(laterMax)
	if c.onVolumes() { // all workloads there run the same code
		least = max(0, brokerNeeds)
	}
	if newCode {
		least = max(least, newCodeMin)
	}
	if brokerNeeds > 0 || newCode {
		most = firstMax
	}
	if c.nodes() > 1 {
		most *= 2 // the nodes' compilers share the cores
	}
	shorten := func(seconds float64) time.Duration {
		return time.Duration(seconds * min(c.warmUp, 1) * float64(time.Second))
	}
	return steady.Rule{Min: shorten(least), Max: shorten(most * max(c.warmUp, 1)), Span: shorten(span)}
}

// warm runs the workload on a system until the brokers and the client are steady.
func (b *bench) warm(w workload, e *entrant) (err error) {
	c := e.cluster
	var up steady.WarmUp
	newToClient := w.newCode && b.java.warmFor != w.name
	newClient := w.java && (b.java.warmed == 0 || newToClient)
	var needs float64
	if e.jvm() {
		needs = firstMin - c.warmed/min(b.warmUp, 1)
	}
	hasNothingToCompile := !newClient && (!e.jvm() || w.oldCode && needs <= 0)
	switch {
	case b.onVolumes() && hasNothingToCompile:
		// One window, except that a new node needs some time to prepare its files on a volume.
		up.Seconds, err = b.runFor(w, e, max(laterMin*min(b.warmUp, 1)-c.warmed, 0.01))
	case e.jvm() || w.java:
		rule := b.warmUpRule(needs, w.newCode || newClient)
		brokerIsWarm := !e.jvm() || c.warmFor == w.name
		clientIsWarm := !w.java || b.java.warmFor == w.name
		if brokerIsWarm && clientIsWarm { // from another system's warm-up; they only have to prove steady
			rule.Min = 0
		}
		up, err = rule.Warm(func() (steady.Window, error) { return b.window(w, e) })
	default:
		up.Seconds, err = b.runFor(w, e, native*min(b.warmUp, 1))
	}
	if err != nil {
		return err
	}
	more, err := b.runFor(w, e, up.Seconds*(b.warmUp-1))
	if err != nil {
		return err
	}
	if w.rehearse && e.jvm() {
		began := time.Now()
		if _, err := w.run(c, b.turnLength()); err != nil {
			return err
		}
		more += time.Since(began).Seconds()
	}
	e.WarmUp = steady.WarmUp{Seconds: up.Seconds + more, Capped: up.Capped || e.WarmUp.Capped}
	if e.jvm() {
		e.BrokerWarmUp = c.warmed
		c.warmFor = w.name
	}
	if w.java {
		e.ClientWarmUp = b.java.warmed
		b.java.warmFor = w.name
	}
	progress("  %-30s warm-up: %s", e.name, e.warmUpText())
	return c.deleteTopics()
}

// runFor continues a warm-up for at least the given number of seconds, and returns how many it took.
func (b *bench) runFor(w workload, e *entrant, seconds float64) (took float64, err error) {
	for took < seconds {
		window, err := b.window(w, e)
		if err != nil {
			return took, err
		}
		took += window.Seconds
	}
	return took, nil
}

// window runs a workload's warm-up for about a second.
func (b *bench) window(w workload, e *entrant) (window steady.Window, err error) {
	c, load, pace := e.cluster, w.run, w.columns[0]
	if w.warm != nil {
		load = w.warm
	}
	if w.pace != "" {
		pace = w.pace
	}
	if err := c.createOutput(e.output); err != nil {
		return window, err
	}
	if w.java {
		if err := b.java.start(); err != nil {
			return window, err
		}
	}
	compiling, began := b.measureCompiling(w, c), time.Now()
	f, err := load(c, min(b.turnLength(), time.Second))
	if err != nil {
		return window, err
	}
	window = steady.Window{Seconds: time.Since(began).Seconds(), Rate: advantage(pace, f[pace]), Compiling: compiling()}
	if int((c.warmed+window.Seconds)/5) > int(c.warmed/5) {
		progress("  %-30s warming up: %s, compiling %.0f%% of the time", e.name, f.brief([]string{pace}), 100*window.Compiling/window.Seconds)
	}
	if c.warmed += window.Seconds; w.java {
		b.java.warmed += window.Seconds
	}
	if c.output != "" {
		writes := f["mb_per_s"] * 1e6 * float64(len(c.nodes))
		b.writes, c.written = max(b.writes, writes), c.written+writes*window.Seconds
		c.outputAge += window.Seconds
	}
	slowToReplace := b.onVolumes() && e.output.partitions > suitePartitions // a volume takes seconds for it
	if c.written > maxOutput || c.outputAge > maxOutputAge && !slowToReplace {
		err = c.deleteTopics()
	}
	return window, err
}

// measureAgain warms Kafka up for as long again, and repeats its turns. If they are faster by more than the spread, the
// first warm-up was too short.
func (b *bench) measureAgain(w workload, e *entrant) error {
	if !e.jvm() {
		return nil
	}
	progress("  %-30s doubling the warm-up", e.name)
	if _, err := b.runFor(w, e, e.WarmUp.Seconds); err != nil {
		return err
	}
	if err := e.cluster.deleteTopics(); err != nil {
		return err
	}
	for range b.rounds {
		if err := b.turn(w, e, &e.Again); err != nil {
			return err
		}
	}
	return nil
}
