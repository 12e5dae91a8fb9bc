package streams

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// WithTableFirst takes the sources of a table out of their task's order by time. Package order explains how the other inputs
// wait for them. This file finds the topologies in which that cannot work, and tells the user of the wait.

// awaitLoadedTables makes tasks follow the writers of the repartition topics that load first.
func (t *Topology) awaitLoadedTables() {
	for _, n := range t.nodes {
		if n.loadsFirst && n.writer != nil {
			t.await(n)
		}
	}
}

func (t *Topology) checkLoadedTables() error {
	var errs []error
	for _, n := range t.nodes {
		if !n.loadsFirst {
			continue
		}
		if obstacle := t.obstacleToLoading(n); obstacle != "" {
			errs = append(errs, fmt.Errorf("%s: WithTableFirst cannot load source %s first, because %s", n.position, n.name, obstacle))
		}
	}
	return errors.Join(errs...)
}

// obstacleToLoading returns why a source cannot come before the other inputs of its task, or "".
func (t *Topology) obstacleToLoading(source *node) string {
	const remedy = ": write the table to a topic, and join with TableFrom of that topic"
	isStream := func(n *node) bool { return n.awaitsTable && slices.Contains(sourcesOf(n), source) }
	switch {
	case source.looksUp || slices.ContainsFunc(t.nodes, isStream):
		return "its records also look up rows" + remedy
	case source.inCycle:
		return "its task also writes the records that lead to it, as in a foreign-key join" + remedy
	case source.fillsTable:
		return "another join needs its rows in the order of their timestamps: give that join the option too"
	}
	return ""
}

// loggedTableWait is longer than a record waits for a table that has no backlog.
const loggedTableWait = time.Second

func (in *instance) logTableWait(t *runningTask) {
	const message = "a join waits until its table is loaded"
	w, waits := t.order.TableWait()
	if waits && t.ranAt.Sub(w.Since) >= loggedTableWait && in.warnings.IsDue(message) {
		in.logger.Info(message, "task", t.id, "topic", w.Input.Topic, "partition", w.Input.Number, "lag", w.Lag,
			"waited", time.Since(w.Since).Round(time.Second))
	}
}
