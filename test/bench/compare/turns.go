package main

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/gregorhq/gregor/test/bench/prewarm"
	"github.com/gregorhq/gregor/test/bench/steady"
)

// bench gives the systems their turns. It keeps their clusters running from one workload to the next, because a new JVM
// needs most of a minute to warm up.
type bench struct {
	config
	running map[string]*cluster // by system
	tls     bool                // a selected workload needs a listener with TLS
	writes  float64             // the most bytes per second that a system has written in the current workload
}

// entrant is a system that takes part in a workload.
type entrant struct {
	system
	*result
	host    system    // whose nodes it uses
	output  topicSpec // the topic of each turn
	cluster *cluster
}

func newBench(c config, selected []workload) *bench {
	return &bench{config: c, running: map[string]*cluster{}, tls: slices.ContainsFunc(selected, func(w workload) bool { return w.tls })}
}

// measure runs a workload on each of its systems. If one system fails, the others continue.
func (b *bench) measure(w workload) (row, error) {
	r := row{Workload: w.name, Title: w.title, What: w.what, Columns: append(slices.Clone(w.columns), jitPercent, otherCores), Main: w.columns[:max(w.leading, 1)]}
	entrants := b.entrants(w)
	for _, e := range entrants {
		r.Results = append(r.Results, e.result)
	}
	var failures []error
	each := func(entrants []*entrant, step func(workload, *entrant) error) {
		for _, e := range entrants {
			if e.Failure != "" {
				continue
			}
			if err := step(w, e); err != nil {
				progress("  %-30s failed: %v", e.name, err)
				failures = append(failures, fmt.Errorf("%s: %s: %w", w.name, e.name, err))
				failHost(entrants, e.host, err)
				if e.cluster != nil {
					e.cluster.printLogs()
				}
				b.discard(e.host.name)
			}
		}
	}
	b.writes = 0
	b.discardUnfit(w)
	if w.fresh {
		for round := range b.rounds {
			if w.hasTurnIn(round) {
				each(steady.Order(entrants, round), b.freshTurn)
			}
		}
		return r, errors.Join(failures...)
	}
	if w.stores {
		r.Disk = &result{System: diskAlone}
	}
	each(jvmsFirst(entrants), b.enter)
	for round := range b.rounds {
		if !w.hasTurnIn(round) {
			continue
		}
		each(steady.Order(entrants, round), func(w workload, e *entrant) error { return b.turn(w, e, &e.Turns) })
		// The disk is last in each round, so that each system follows it equally often.
		if w.stores && r.Disk.Failure == "" {
			failures = append(failures, b.diskTurn(w, r.Disk, r.Results))
		}
	}
	if w.check {
		each(entrants, b.measureAgain)
	}
	each(entrants, func(_ workload, e *entrant) error {
		e.cluster.kept = 1 // the topic "first"
		return e.cluster.deleteTopics()
	})
	return r, errors.Join(failures...)
}

// entrants returns a workload's systems, with their places and empty results.
func (b *bench) entrants(w workload) (all []*entrant) {
	for _, s := range w.systems {
		e := &entrant{system: s, result: &result{System: s.name}}
		e.host, e.output = s.placeFor(w)
		e.host.tls = b.needsTLS(w)
		all = append(all, e)
	}
	return all
}

// failHost ends a workload for all entrants that use a system's nodes.
func failHost(entrants []*entrant, host system, err error) {
	for _, e := range entrants {
		if e.host.name == host.name {
			e.Failure = err.Error()
		}
	}
}

// jvmsFirst returns the order of the warm-ups. A new Java client then warms up together with Kafka.
func jvmsFirst(entrants []*entrant) []*entrant {
	var jvms, others []*entrant
	for _, e := range entrants {
		if e.jvm() {
			jvms = append(jvms, e)
		} else {
			others = append(others, e)
		}
	}
	return append(jvms, others...)
}

// enter starts the system unless it is running, prepares the workload and warms the system up.
func (b *bench) enter(w workload, e *entrant) (err error) {
	if e.cluster = b.running[e.host.name]; e.cluster == nil {
		settings := slices.Clone(w.settings)
		if !w.cold() && !w.keepsData {
			settings = append(settings, e.promptDeletion()...)
		}
		b.settle()
		if e.cluster, err = startCluster(b.config, e.host, settings...); err != nil {
			return err
		}
		b.running[e.host.name] = e.cluster
	}
	e.cluster.tls = w.tls
	if w.prepare != nil {
		if err := w.prepare(e.cluster); err != nil {
			return err
		}
	}
	e.cluster.keepTopics()
	if w.cold() {
		return nil
	}
	return b.warm(w, e)
}

func (b *bench) discard(system string) {
	if c := b.running[system]; c != nil {
		c.discard()
		delete(b.running, system)
	}
}

// discardUnfit ends the running clusters that a workload cannot use.
func (b *bench) discardUnfit(w workload) {
	for name, c := range b.running {
		if w.fresh || c.system.tls != b.needsTLS(w) {
			b.discard(name)
		}
	}
}

func (b *bench) freshTurn(w workload, e *entrant) error {
	if w.largeVolumes {
		if err := b.replaceVolumes(largeVolume); err != nil {
			return err
		}
	}
	if err := b.enter(w, e); err != nil {
		return err
	}
	err := b.turn(w, e, &e.Turns)
	if err == nil {
		b.discard(e.host.name)
	}
	return err
}

// maxPrewarm limits the page cache that a turn gets in advance. Beyond it, the kernel would throttle the writing.
const maxPrewarm = 3e9

// turn measures a system once, on an idle disk and with a new topic, and appends the figures to turns.
func (b *bench) turn(w workload, e *entrant, turns *[]figures) error {
	c := e.cluster
	if err := c.createOutput(e.output); err != nil {
		return err
	}
	b.settle()
	// Twice the size, because the warm-up ran without this help and was slower.
	prewarm.File(c.dir+".prewarm", min(b.writes*b.turnLength().Seconds()*2, maxPrewarm))
	c.resetPeak()
	taken, compiling, began := measureOtherLoad(b.processes), b.measureCompiling(w, c), time.Now()
	f, err := w.run(c, b.turnLength())
	if err != nil {
		return err
	}
	f[otherCores] = taken()
	if e.jvm() || w.java {
		f[jitPercent] = 100 * compiling() / time.Since(began).Seconds()
	}
	if _, has := f["peak_mb"]; !has {
		f["peak_mb"] = c.memory(peakMB)
	}
	maps.DeleteFunc(f, func(_ string, v float64) bool { return math.IsNaN(v) || math.IsInf(v, 0) })
	*turns = append(*turns, f)
	progress("  %-30s %s", e.name, f.brief(append(slices.Clone(w.columns), jitPercent, otherCores)))
	if w.fresh {
		return nil
	}
	return c.deleteTopics()
}

// turnLength returns how long a load runs in a turn. Turns are short, because a virtual machine's speed drifts, and
// because Kafka writes a gigabyte per second.
func (c config) turnLength() time.Duration {
	return max(time.Duration(c.scale*float64(2*time.Second)), 100*time.Millisecond)
}

// createOutput creates the topic that the workload writes to, unless it exists.
func (c *cluster) createOutput(spec topicSpec) error {
	if spec.partitions == 0 || c.output != "" {
		return nil
	}
	c.output, c.outputSpec = c.newName("output"), spec
	return c.createTopic(c.output, spec)
}
