package streams

import (
	"slices"
	"time"
)

// This file finds the operators that wait for the held results of others. task_gates.go explains why.

// markHolders sets followers, isAwaitedHolder, bringsHeldResults and hasGates. Each node comes after its parents and its writer.
func (t *Topology) markHolders() {
	followsHolder := map[*node]bool{}
	for _, n := range t.nodes {
		followsHolder[n] = slices.ContainsFunc(n.inputs(true), func(p *node) bool { return p.holds || followsHolder[p] })
	}
	followers := map[*node][]*node{}
	for _, n := range slices.Backward(t.nodes) {
		n.followers = followers[n]
		if table := t.versionedStoreOf(n); table != nil && n.holdsLookups {
			n.followers = append(slices.Clip(n.followers), t.writersOf(table.name)[0])
		}
		n.isAwaitedHolder = n.holds && len(n.followers) > 0
		n.bringsHeldResults = n.awaited && followsHolder[n] && len(n.followers) > 0
		t.hasGates = t.hasGates || n.isAwaitedHolder || n.followsCache
		var next []*node
		if t.keepsTime(n) {
			next = append(next, n)
		}
		if !n.holds || n.parks { // otherwise, the later ones wait for this one
			next = append(next, followers[n]...)
		}
		for _, p := range n.inputs(true) {
			for _, follower := range next {
				if !slices.Contains(followers[p], follower) {
					followers[p] = append(followers[p], follower)
				}
			}
		}
	}
}

// versionedStoreOf returns a store of a node that has a history, or nil.
func (t *Topology) versionedStoreOf(n *node) *storeNode {
	if i := slices.IndexFunc(n.stores, func(name string) bool { return t.stores[name].versioned }); i >= 0 {
		return t.stores[n.stores[i]]
	}
	return nil
}

// tableHoldback returns for how long the updates of the versioned table that a node looks up are held back, or 0.
func (t *Topology) tableHoldback(n *node) int64 {
	if s := t.versionedStoreOf(n); s != nil && n.joinsStream && !n.awaitsTable {
		return t.writersOf(s.name)[0].holdback
	}
	return 0
}

// toleratedDelay returns how far behind the node's time a record is sure to count.
func (n *node) toleratedDelay() int64 {
	if n.acceptsLate != nil {
		return *n.acceptsLate
	}
	if n.beginsJoin {
		return n.children[0].toleratedDelay()
	}
	if !n.followsWindows {
		return 0
	}
	for _, before := range nodesBefore([]*node{n}, false) { // the nearest comes first
		if before.isSuppressed {
			return *before.acceptsLate
		}
	}
	return 0
}

// settledBefore returns the timestamp before which some nodes need all their records to do what is due at a time.
func (t *Topology) settledBefore(nodes []*node, now int64) int64 {
	settled := int64(-1)
	for _, n := range nodes {
		at := now - n.toleratedDelay()
		switch history := t.versionedStoreOf(n); {
		case n.followsWindows:
			continue
		case n.windows != nil:
			at = latestStart(n.windows, at)
		case n.acceptsLate == nil && history != nil:
			at = now - history.retention
		}
		settled = max(settled, at)
	}
	return settled
}

// latestStart returns the start of the last window that has a time, which is where the last closed one ends.
func latestStart(w Windows, at int64) int64 {
	latest := at
	for start := range w.WindowsFor(time.UnixMilli(max(at, 0))) {
		latest = start.UnixMilli()
	}
	return min(latest, at)
}

// keepsTime reports whether a record can be too late for a node.
func (t *Topology) keepsTime(n *node) bool {
	expires := slices.ContainsFunc(n.stores, func(name string) bool { return t.stores[name].windowed || t.stores[name].versioned })
	return expires || n.holds && !n.parks || n.hasClock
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

// explainHeldResults says at the start which operators are delayed by held results, and which can miss them.
func (in *instance) explainHeldResults() {
	t := in.topology
	for _, short := range t.shortGraces(in.config) {
		in.logger.Warn("a window or a join cannot wait for the results that are held back before a topic, so they can come too late",
			"remedy", "raise its grace period", "node", short.node, "topic", short.topic, "needed_grace", short.needed)
	}
	for _, n := range t.nodes {
		if holdback := t.tableHoldback(n); holdback > n.toleratedDelay() {
			in.logger.Warn("a join does not wait for the rows that are held back before its table, so it can find older ones",
				"remedy", "raise WithJoinGrace, and the table's history", "node", n.name, "needed_grace", time.Duration(holdback)*time.Millisecond)
		}
		if n.acceptsLate == nil || in.config.IgnoreUpstreamTime || in.config.MaxTaskIdle < 0 {
			continue
		}
		if wait := n.parents[0].holdback - *n.acceptsLate; wait > 0 {
			in.logger.Info("a window or a join waits for the results that an earlier one holds back", "node", n.name,
				"usual_wait", time.Duration(wait)*time.Millisecond)
		}
	}
}
