package streams

import (
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/service/manifest"
)

// This file finds what a store is computed from, and what an input is read for.

// writersOf returns the nodes that write to a store. The first node that has a store is the one that it was made for.
// Later nodes only look up rows, unless they are processors or parts of a cogroup like the first.
func (t *Topology) writersOf(store string) (writers []*node) {
	for _, n := range t.nodes {
		if slices.Contains(n.stores, store) && (len(writers) == 0 || writers[0].sharesStores && n.sharesStores) {
			writers = append(writers, n)
		}
	}
	return writers
}

// originsOf returns the sources of external topics that the results of the nodes depend on, also through repartition
// topics and stores.
func (t *Topology) originsOf(nodes ...*node) []*node {
	return t.sourcesAbove(nodes, func(n *node) (writers []*node) {
		for _, store := range append(slices.Clip(n.stores), n.globalStore) {
			writers = append(writers, t.writersOf(store)...)
		}
		return writers
	})
}

// sourcesAbove follows parents, repartition topics and the given edges to the sources of external topics.
func (t *Topology) sourcesAbove(nodes []*node, edges func(*node) []*node) (sources []*node) {
	seen := map[*node]bool{nil: true}
	for left := slices.Clone(nodes); len(left) > 0; left = left[1:] {
		n := left[0]
		if seen[n] {
			continue
		}
		seen[n] = true
		if n.kind == sourceNode && !n.internal {
			sources = append(sources, n)
		}
		left = append(append(append(left, n.parents...), n.writer), edges(n)...)
	}
	return sources
}

// inputsReaching returns the sources of external topics whose records reach the nodes.
func (t *Topology) inputsReaching(nodes ...*node) []*node {
	return t.sourcesAbove(nodes, func(*node) []*node { return nil })
}

// readersOf returns the nodes that only look up rows in a store.
func (t *Topology) readersOf(store string) []*node {
	writers := t.writersOf(store)
	return slices.DeleteFunc(slices.Clone(t.nodes), func(n *node) bool { return !slices.Contains(n.stores, store) || slices.Contains(writers, n) })
}

// useOf returns what a source is read for.
func (t *Topology) useOf(source *node) (manifest.Use, manifest.Lookups) {
	switch {
	case source.global:
		return manifest.Global, ""
	case source.internal:
		return manifest.Repartition, ""
	case t.becomesTable(source):
		return manifest.Table, ""
	}
	lookups := t.lookupsIn(source)
	if lookups == manifest.LookedUp {
		return manifest.Table, lookups
	}
	return manifest.Stream, lookups
}

// lookupsIn says whether the records of other inputs meet rows that come from a source, and that never expire.
func (t *Topology) lookupsIn(source *node) manifest.Lookups {
	found := manifest.NotLookedUp
	for name, s := range t.stores {
		writers := t.writersOf(name)
		filling := t.inputsReaching(writers...)
		if s.windowed || !slices.Contains(filling, source) {
			continue
		}
		if slices.ContainsFunc(t.inputsReaching(t.readersOf(name)...), func(n *node) bool { return !slices.Contains(filling, n) }) {
			return manifest.LookedUp
		}
		if writers[0].choosesKeys && len(filling) > 1 && !t.areTables(filling, source) {
			found = manifest.PerhapsLookedUp
		}
	}
	return found
}

// areTables reports whether all sources but one fill tables.
func (t *Topology) areTables(sources []*node, except *node) bool {
	return !slices.ContainsFunc(sources, func(n *node) bool { return n != except && !t.becomesTable(n) })
}

// becomesTable reports whether the records of a node reach TableFrom or ToTable without passing a node with state.
func (t *Topology) becomesTable(n *node) bool {
	if n.makesTable || len(n.stores) > 0 && !n.ordersRows() {
		return n.makesTable
	}
	return slices.ContainsFunc(t.nodes, func(next *node) bool {
		return (next.writer == n || slices.Contains(n.children, next)) && t.becomesTable(next)
	})
}

// inputsOf returns the sorted topics of sources that read external topics.
func (d *topicLayout) inputsOf(sources []*node) (topics []string) {
	for _, n := range sources {
		topics = append(append(topics, n.topics...), d.matched[n]...)
	}
	slices.Sort(topics)
	return topics
}

// sourcesReaching returns the sources whose records reach a store, with those of the repartition topics on the way.
func (t *Topology) sourcesReaching(store string) (sources []*node) {
	sources = sourcesOf(t.writersOf(store)...)
	for i := 0; i < len(sources); i++ {
		if sources[i].writer == nil {
			continue
		}
		for _, n := range sourcesOf(sources[i].writer) {
			if !slices.Contains(sources, n) {
				sources = append(sources, n)
			}
		}
	}
	return sources
}

// storesByInput returns, for each topic that the group reads, the sorted stores that its records reach.
func (t *Topology) storesByInput(d *topicLayout, c Config) map[string][]string {
	stores := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(t.stores)) {
		for _, n := range t.sourcesReaching(name) {
			for _, topic := range d.topicsOf(n, c) {
				stores[topic] = append(stores[topic], name)
			}
		}
	}
	return stores
}

// isTable reports whether the rows of a store are the records of its inputs, with no other state in between.
func (t *Topology) isTable(store string) bool {
	writers := t.writersOf(store)
	passesState := func(source *node) bool { return !t.becomesTable(source) }
	return len(writers) > 0 && writers[0].makesTable && !slices.ContainsFunc(t.sourcesReaching(store), passesState)
}

// isOnlyLookedUp reports whether the records of a table's topic do nothing but fill its store.
func (t *Topology) isOnlyLookedUp(store string) bool {
	table := t.writersOf(store)[0]
	source := table.parents[0]
	return len(table.children) == 0 && source.kind == sourceNode && !source.internal && len(source.children) == 1
}
