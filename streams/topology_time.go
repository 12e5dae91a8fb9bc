package streams

import (
	"slices"

	"github.com/gregorhq/gregor/streams/internal/order"
)

// This file finds the repartition topics across which time has to travel. Package order explains why.

// markAwaitedSources sets feeders, holdback and awaited on the sources of repartition topics.
func (t *Topology) markAwaitedSources() {
	for g, group := range t.subtopologies {
		for _, n := range group.nodes {
			n.subtopology = g
		}
	}
	for _, n := range t.nodes { // each node comes after its parents and its writer
		for _, p := range n.parents {
			n.holdback, n.windowSize = max(n.holdback, p.holdback), max(n.windowSize, p.windowSize)
			n.followsProcessor = n.followsProcessor || p.followsProcessor || p.choosesKeys
			n.followsCache = n.followsCache || p.followsCache || t.cachesResults(p)
		}
		if n.writer != nil {
			n.feeders, n.holdback = sourcesOf(n.writer), n.writer.holdback
		}
		if n.waitsForWindows {
			n.holdback += n.windowSize
		}
		n.holdback += n.delay
	}
	for _, n := range t.nodes {
		if n.writer != nil && t.usesTime(n.subtopology) {
			t.await(n)
		}
	}
	t.markHolders()
	for _, n := range slices.Backward(t.nodes) {
		if n.writer != nil && (n.looksUp || n.fillsTable || n.reachesLookup) {
			n.writer.reachesLookup = true
			for _, f := range n.feeders {
				f.reachesLookup = true
			}
		}
	}
}

// cachesResults reports whether a cache holds back what a node forwards. For a processor, it holds back only the changelog.
func (t *Topology) cachesResults(n *node) bool {
	return n.buffers || !n.choosesKeys && slices.ContainsFunc(n.stores, func(name string) bool {
		return t.stores[name].cached && slices.Contains(t.writersOf(name), n)
	})
}

// isLookedUpBehindCache reports whether a stream looks up rows whose updates pass a cache, in this task or an earlier one.
func (t *Topology) isLookedUpBehindCache(store string) bool {
	isBehindCache := func(n *node) bool { return n.followsCache || n.writer != nil && n.writer.followsCache }
	isLookedUp := slices.ContainsFunc(t.readersOf(store), func(n *node) bool { return n.joinsStream || n.choosesKeys })
	return isLookedUp && slices.ContainsFunc(append(t.writersOf(store), t.sourcesReaching(store)...), isBehindCache)
}

// unorderedOutputs returns the topics that the topology writes, and reads again where their order matters.
func (t *Topology) unorderedOutputs() (topics []string) {
	outputs, _ := t.fixedOutputs()
	for _, n := range t.nodes {
		feedsAwaited := slices.ContainsFunc(t.nodes, func(later *node) bool { return later.awaited && slices.Contains(later.feeders, n) })
		if n.kind != sourceNode || n.internal || n.global || !feedsAwaited && !t.usesTime(n.subtopology) {
			continue
		}
		for _, topic := range outputs {
			if n.reads(topic) && !slices.Contains(topics, topic) {
				topics = append(topics, topic)
			}
		}
	}
	return topics
}

// await marks a source and the repartition topics before it. A task cannot wait for records that it has to write itself,
// as in a foreign-key join.
func (t *Topology) await(source *node) {
	source.awaited = !t.reaches(source.subtopology, source.writer.subtopology)
	source.inCycle = !source.awaited
	for _, f := range source.feeders {
		if f.writer != nil && source.awaited {
			t.await(f)
		}
	}
}

// usesTime reports whether the results of a subtopology depend on its time, or on the order of its inputs.
func (t *Topology) usesTime(subtopology int) bool {
	return slices.ContainsFunc(t.subtopologies[subtopology].nodes, func(n *node) bool {
		mayPunctuate := n.choosesKeys
		return t.keepsTime(n) || mayPunctuate || n.looksUp
	})
}

// reaches reports whether one subtopology is the other, or writes to it through any number of repartition topics.
func (t *Topology) reaches(from, to int) bool {
	found := []int{from}
	for i := 0; i < len(found); i++ {
		for _, n := range t.nodes {
			if n.writer != nil && n.writer.subtopology == found[i] && !slices.Contains(found, n.subtopology) {
				found = append(found, n.subtopology)
			}
		}
	}
	return slices.Contains(found, to)
}

// planOrder describes the topology to package order.
func (t *Topology) planOrder(d *topicLayout, c Config) *order.Plan {
	var sources []*order.Source
	byNode := map[*node]*order.Source{}
	for _, n := range t.nodes { // each source comes after its feeders
		if n.kind != sourceNode || n.global {
			continue
		}
		s := &order.Source{Subtopology: n.subtopology, LooksUp: n.looksUp, FillsTable: n.fillsTable, NeedsTime: n.awaited,
			CarriesChanges: n.carriesChanges, FollowsHolder: n.bringsHeldResults, Holdback: n.holdback}
		s.SettledBefore = func(now int64) int64 { return t.settledBefore(n.followers, now) }
		s.IsPattern, s.LoadsFirst = n.pattern != nil, n.loadsFirst
		s.CarriesBlocks = slices.ContainsFunc(n.followers, func(f *node) bool { return f.hasClock })
		s.FollowsCache = n.writer != nil && n.writer.followsCache && c.CacheMaxBytes > 0
		for _, f := range n.feeders {
			s.Feeders = append(s.Feeders, byNode[f])
		}
		for _, topic := range d.topicsOf(n, c) {
			for number := range d.partitions[topic] {
				s.Partitions = append(s.Partitions, partition{Topic: topic, Number: number})
			}
		}
		sources, byNode[n] = append(sources, s), s
	}
	return order.NewPlan(sources, order.Settings{IgnoreUpstreamTime: c.IgnoreUpstreamTime, MaxTaskIdle: c.MaxTaskIdle,
		MaxUpstreamWait: c.MaxUpstreamWait, IdleTimeout: c.IdleTimeout, CommitInterval: c.CommitInterval, SessionTimeout: c.SessionTimeout})
}
