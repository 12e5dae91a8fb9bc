package streams

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A Topology is an immutable graph of sources, operators, stores and sinks (Java's Topology). Build one with a
// [Builder] and run it with an [App].
type Topology struct {
	graph
	stores   map[string]*storeNode
	wrapper  func(node string, process func())
	separate *Topology // nil unless the other wiring differs; see topology_wiring.go
}

// graph is the part of a topology that depends on its wiring.
type graph struct {
	nodes         []*node
	repartitions  []repartitionTopic
	subtopologies []subtopology
	copartitions  []copartition
	copies        map[*node]*node // see Topology.own
	hasGates      bool            // see topology_holds.go
}

// subtopology is a set of nodes that must run in the same task, because records or stores connect them.
type subtopology struct {
	nodes  []*node
	global bool
}

func newTopology(b *Builder) *Topology {
	markNullKeyUsers(b.nodes)
	markCallOrder(b.nodes)
	t := &Topology{stores: b.stores, wrapper: b.wrapper}
	t.graph = graph{nodes: b.nodes, repartitions: b.repartitions, subtopologies: subtopologiesOf(b), copartitions: b.copartitions}
	t.markAwaitedSources()
	t.awaitLoadedTables()
	t.markSnapshots()
	return t
}

// checked returns the topology, or the errors that show only in the whole graph.
func (t *Topology) checked() (*Topology, error) {
	if err := t.checkLoadedTables(); err != nil {
		return nil, err
	}
	return t, nil
}

// markNullKeyUsers sets wantsNullKeys on all nodes upstream of a left or outer join (KIP-962). It relies on the order
// of nodes: each node comes after its parents, and the source node of a repartition topic comes after the sink node
// that writes to the topic.
func markNullKeyUsers(nodes []*node) {
	for _, n := range slices.Backward(nodes) {
		if !n.wantsNullKeys {
			continue
		}
		for _, p := range n.parents {
			p.wantsNullKeys = true
		}
		if n.writer != nil {
			n.writer.wantsNullKeys = true
		}
	}
}

// subtopologiesOf returns the subtopologies, numbered as in Java: in the order of their first source.
func subtopologiesOf(b *Builder) []subtopology {
	of := make([]int, len(b.nodes)) // union-find: each node points to another node of its set, or to itself
	for i := range of {
		of[i] = i
	}
	var find func(int) int
	find = func(i int) int {
		if of[i] != i {
			of[i] = find(of[i])
		}
		return of[i]
	}
	users := map[string]*node{}
	for _, n := range b.nodes {
		for _, p := range n.parents {
			of[find(n.id)] = find(p.id)
		}
		for _, s := range n.stores {
			if b.stores[s].global {
				continue // every subtopology can read a global store
			}
			if other := users[s]; other != nil {
				of[find(n.id)] = find(other.id)
			}
			users[s] = n
		}
	}
	sorted := slices.Clone(b.nodes)
	slices.SortStableFunc(sorted, func(x, y *node) int { return cmp.Compare(x.kind, y.kind) })
	var groups []subtopology
	numbers := map[int]int{}
	for _, n := range sorted {
		set := find(n.id)
		number, ok := numbers[set]
		if !ok {
			number = len(groups)
			numbers[set] = number
			groups = append(groups, subtopology{})
		}
		groups[number].nodes = append(groups[number].nodes, n)
		groups[number].global = groups[number].global || n.global
	}
	return groups
}

// hasPattern reports whether a source subscribes to topics by pattern.
func (t *Topology) hasPattern() bool {
	return slices.ContainsFunc(t.nodes, func(n *node) bool { return n.pattern != nil })
}

// Describe returns a description of the topology in the format of Java's TopologyDescription, which visualization tools
// can read.
func (t *Topology) Describe() string {
	var out strings.Builder
	out.WriteString("Topologies:\n ")
	for i, g := range t.subtopologies {
		fmt.Fprintf(&out, "  Sub-topology: %d", i)
		if g.global {
			out.WriteString(" for global store (will not generate tasks)")
		}
		out.WriteString("\n")
		for _, n := range byDescendants(g.nodes) {
			describeNode(&out, n)
		}
		if !g.global {
			out.WriteString("\n")
		}
	}
	return out.String()
}

// byDescendants sorts nodes in the order in which Java prints them: those with the most descendants first, then by
// name.
func byDescendants(nodes []*node) []*node {
	sizes := map[*node]int{}
	var size func(n *node) int
	size = func(n *node) int {
		if s, ok := sizes[n]; ok {
			return s
		}
		s := 1
		for _, c := range n.children {
			s += size(c)
		}
		sizes[n] = s
		return s
	}
	nodes = slices.Clone(nodes)
	slices.SortFunc(nodes, func(x, y *node) int {
		return cmp.Or(cmp.Compare(size(y), size(x)), cmp.Compare(x.name, y.name))
	})
	return nodes
}

func describeNode(out *strings.Builder, n *node) {
	switch n.kind {
	case sourceNode:
		if n.pattern != nil {
			fmt.Fprintf(out, "    Source: %s (topics: %s)\n", n.name, n.pattern)
		} else {
			fmt.Fprintf(out, "    Source: %s (topics: [%s])\n", n.name, strings.Join(n.topics, ", "))
		}
	case sinkNode:
		fmt.Fprintf(out, "    Sink: %s (%s)\n", n.name, n.target)
	default:
		fmt.Fprintf(out, "    Processor: %s (stores: [%s])\n", n.name, strings.Join(n.stores, ", "))
	}
	if n.kind != sinkNode {
		fmt.Fprintf(out, "      --> %s\n", namesOf(byName(n.children)))
	}
	if n.kind != sourceNode {
		fmt.Fprintf(out, "      <-- %s\n", namesOf(n.parents))
	}
}

func namesOf(nodes []*node) string {
	if len(nodes) == 0 {
		return "none"
	}
	var names []string
	for _, n := range nodes {
		if !slices.Contains(names, n.name) {
			names = append(names, n.name)
		}
	}
	return strings.Join(names, ", ")
}

func byName(nodes []*node) []*node {
	return slices.SortedFunc(slices.Values(nodes), func(x, y *node) int { return cmp.Compare(x.name, y.name) })
}

// globalSubtopologies returns the indexes of the subtopologies for global tables and stores.
func (t *Topology) globalSubtopologies() (groups []int) {
	for i, g := range t.subtopologies {
		if g.global {
			groups = append(groups, i)
		}
	}
	return groups
}
