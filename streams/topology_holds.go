package streams

import (
	"slices"
	"time"
)

// This file finds the operators that wait for the held results of others. task_gates.go explains why.

// markHolders sets isAwaitedHolder, bringsHeldResults and hasGates. Each node comes after its parents and its writer.
func (t *Topology) markHolders() {
	followsHolder := map[*node]bool{}
	for _, n := range t.nodes {
		followsHolder[n] = slices.ContainsFunc(n.inputs(true), func(p *node) bool { return p.holds || followsHolder[p] })
	}
	feedsTime := map[*node]bool{}
	for _, n := range slices.Backward(t.nodes) {
		n.isAwaitedHolder = n.holds && (feedsTime[n] || n.holdsLookups)
		n.bringsHeldResults = n.awaited && followsHolder[n] && feedsTime[n]
		t.hasGates = t.hasGates || n.isAwaitedHolder || n.followsCache
		for _, p := range n.inputs(true) {
			feedsTime[p] = feedsTime[p] || feedsTime[n] || t.keepsTime(n)
		}
	}
}

// keepsTime reports whether a record can be too late for a node.
func (t *Topology) keepsTime(n *node) bool {
	expires := slices.ContainsFunc(n.stores, func(name string) bool { return t.stores[name].windowed || t.stores[name].versioned })
	return expires || n.holds
}

// inputs returns the nodes whose records a node gets.
func (n *node) inputs(acrossRepartitions bool) []*node {
	if n.writer != nil && acrossRepartitions {
		return []*node{n.writer}
	}
	return n.parents
}

// nodesBefore returns the nodes whose records reach one of the given ones.
func nodesBefore(nodes []*node, acrossRepartitions bool) []*node {
	found, all := map[*node]bool{}, slices.Clone(nodes)
	for i := 0; i < len(all); i++ {
		for _, p := range all[i].inputs(acrossRepartitions) {
			if !found[p] {
				found[p], all = true, append(all, p)
			}
		}
	}
	return all[len(nodes):]
}

// shortGrace is an operator that gets held results by a topic for which it cannot wait.
type shortGrace struct {
	node, topic string
	needed      time.Duration
}

// shortGraces returns those whose grace period is shorter than the results are held.
func (t *Topology) shortGraces(c Config) (all []shortGrace) {
	for _, source := range t.nodes {
		topic, holdback := t.unawaitedHoldback(source, c)
		if holdback == 0 {
			continue
		}
		for _, n := range t.nodes {
			isShort := n.acceptsLate != nil && *n.acceptsLate < holdback
			if isShort && slices.Contains(nodesBefore([]*node{n}, true), source) {
				all = append(all, shortGrace{n.name, topic, time.Duration(holdback) * time.Millisecond})
			}
		}
	}
	return all
}

// unawaitedHoldback returns for how long the topology holds back records of a source that nothing can wait for, or 0.
func (t *Topology) unawaitedHoldback(source *node, c Config) (topic string, holdback int64) {
	if source.inCycle {
		return c.topic(source.topics[0], true), source.holdback
	}
	if source.kind != sourceNode || source.internal || source.global {
		return "", 0
	}
	for _, sink := range t.nodes {
		if output, isFixed := sink.fixedOutput(); isFixed && source.reads(output) && sink.holdback > holdback {
			topic, holdback = output, sink.holdback
		}
	}
	return topic, holdback
}

func (n *node) reads(topic string) bool {
	return slices.Contains(n.topics, topic) || n.pattern != nil && n.pattern.MatchString(topic)
}

func (in *instance) warnOfShortGraces() {
	for _, short := range in.topology.shortGraces(in.config) {
		in.logger.Warn("a window or a join cannot wait for the results that are held back before a topic, so they can come too late: "+
			"raise its grace period", "node", short.node, "topic", short.topic, "needed_grace", short.needed)
	}
}
