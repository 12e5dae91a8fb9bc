package main

import (
	"slices"
	"time"
)

// A graph models how a topology is divided into tasks, and which topics the tasks read. The graph rejects operators
// whose results would depend on the speed of the tasks. This ensures that two runs produce the same results, record by
// record.
type graph struct {
	partitions int
	nodes      []nodeInfo
	groups     []taskGroup
}

// The kinds of nodes.
const (
	isStream = 's'
	isTable  = 't'
	isWindow = 'w'
	isGlobal = 'g'
	isSplit  = 'p'
	isSink   = '-'
)

// nodeInfo describes a node.
type nodeInfo struct {
	kind    byte
	sources uint64 // bit set of the topics that its records, and therefore their timestamps, come from
	group   int    // index of the task group that runs it
	rekeyed bool   // keys may have changed, so records may be in the wrong partition
	nulls   bool   // keys can be null
	loose   bool   // several tasks write to its input, so only each key's final result is deterministic
	raw     bool   // a table read directly from a topic
	updates bool   // it emits intermediate results of windows, which can be suppressed
	history bool   // a table whose store keeps old versions

	// See differences.go.
	held         bool // it, or a node before it, holds results back
	unordered    bool // its timestamps can go back although those of the input do not
	waits        bool // in Go, its time waits for held results
	inclusiveEnd bool // it has sessions or sliding windows

	lastJoined *nodeInfo // the stream behind the repartition topic of its last join, or nil
}

// taskGroup is a set of nodes that run in the same tasks.
type taskGroup struct {
	joined int // the group that this one was merged into, or its own index
	queues []queue
}

// queue is a topic that a task group reads: an input topic or a repartition topic.
type queue struct {
	sources uint64
	from    int  // the task group that writes the topic, or -1 for an input topic
	async   bool // messages of a foreign-key join, whose order does not affect the final results
}

func (g *graph) clone() *graph {
	c := &graph{g.partitions, slices.Clone(g.nodes), slices.Clone(g.groups)}
	for i := range c.groups {
		c.groups[i].queues = slices.Clone(c.groups[i].queues)
	}
	return c
}

func (g *graph) root(i int) int {
	for g.groups[i].joined != i {
		i = g.groups[i].joined
	}
	return i
}

func (g *graph) newGroup(q queue) int {
	g.groups = append(g.groups, taskGroup{len(g.groups), []queue{q}})
	return len(g.groups) - 1
}

func (g *graph) unite(a, b int) int {
	a, b = g.root(a), g.root(b)
	if a != b {
		g.groups[a].queues = append(g.groups[a].queues, g.groups[b].queues...)
		g.groups[b].joined = a
	}
	return a
}

// through returns node n after its records have passed through a repartition topic.
func (g *graph) through(n nodeInfo) nodeInfo {
	n.group = g.newGroup(queue{n.sources, n.group, false})
	n.rekeyed, n.nulls, n.raw = false, false, false
	n.loose = n.loose || g.partitions > 1
	return n
}

// byKey returns node n with its records in the right partitions for their keys. It adds a repartition topic if
// necessary.
func (g *graph) byKey(n nodeInfo) nodeInfo {
	if n.rekeyed {
		return g.through(n)
	}
	return n
}

// forJoin is like byKey for the node with index i. A join without a name reads the topic of the node's last join.
func (g *graph) forJoin(i int, name string) nodeInfo {
	n := &g.nodes[i]
	if n.lastJoined == nil || name != "-" {
		n.lastJoined = new(g.byKey(*n))
	}
	return *n.lastJoined
}

// isDeterministic reports whether the tasks process their records in the same order in each run. A task processes the
// records of several topics in the order of their timestamps. Different input topics never contain the same timestamp.
// A repartition topic, however, has the timestamps of its sources, so a task must not read it together with another
// topic that has the same source. Also, if another task is still writing to one of the topics, the reading task has to
// wait for it. The writing task must therefore read only one topic, so that it never has to wait for input itself.
func (g *graph) isDeterministic() bool {
	for i, c := range g.groups {
		if c.joined != i || len(c.queues) < 2 {
			continue
		}
		for j, q := range c.queues {
			if q.from < 0 || q.async {
				continue
			}
			if len(g.groups[g.root(q.from)].queues) > 1 {
				return false
			}
			for k, other := range c.queues {
				if k != j && q.sources&other.sources != 0 {
					return false
				}
			}
		}
	}
	return true
}

// add adds a node. If it returns false, the graph rejects the node and must not be used any more.
func (g *graph) add(n Node) bool {
	var in []nodeInfo
	for i, from := range n.In {
		in = append(in, g.nodes[from])
		if g.nodes[from].kind != takes[n.Op][i] {
			return false
		}
	}
	made, ok := g.result(n, in)
	if !ok || !noteTime(n, in, &made) {
		return false
	}
	made.lastJoined = nil
	g.nodes = append(g.nodes, made)
	return g.isDeterministic()
}

// noteTime completes a node. It returns false if Go would differ from Java on purpose, whatever the input.
func noteTime(n Node, in []nodeInfo, out *nodeInfo) bool {
	followsHolder := slices.ContainsFunc(in, func(from nodeInfo) bool { return from.held })
	getsDisorder := slices.ContainsFunc(in, func(from nodeInfo) bool { return from.unordered })
	isWindow := n.Op == "window" || n.Op == "cowindow"
	out.held = followsHolder || n.holdsResults()
	out.unordered = getsDisorder || out.held || isWindow
	out.waits = followsHolder && (n.holdsResults() || n.storeHasTime())
	if isWindow {
		out.inclusiveEnd = slices.Contains(n.Args, "session") || slices.Contains(n.Args, "sliding")
	}
	suppressesInclusiveEnd := n.Op == "wsuppress" && in[0].inclusiveEnd
	return !suppressesInclusiveEnd && !(getsDisorder && n.differsWithLateRecords())
}

// idle returns how long tasks should wait for records on an empty input, so that they process records in the order of
// their timestamps. They have to wait longer if another task is still writing to the input.
func (g *graph) idle() time.Duration {
	wait := time.Second
	for i, c := range g.groups {
		for _, q := range c.queues {
			if c.joined == i && len(c.queues) > 1 && q.from >= 0 && !q.async {
				wait = 6 * time.Second
			}
		}
	}
	return wait
}

// takes lists each operator's input kinds, one letter per input.
var takes = map[string]string{
	"filter": "s", "filterNot": "s", "mapValues": "s", "flatMapValues": "s", "selectKey": "s", "map": "s", "flatMap": "s", "peek": "s",
	"merge": "ss", "repartition": "s", "split": "s", "branch": "p", "seen": "s", "to": "s",
	"toTable": "s", "count": "s", "reduce": "s", "aggregate": "s", "toStream": "t", "cogroup": "ss", "tgroup": "t",
	"tfilter": "t", "tfilterNot": "t", "tmap": "t", "suppress": "t",
	"window": "s", "cowindow": "ss", "wfilter": "w", "wsuppress": "w", "wgroup": "w", "wstream": "w",
	"sjoin": "ss", "stjoin": "st", "sgjoin": "sg", "tjoin": "tt", "fkjoin": "tt",
}

// commutes reports whether the result of an aggregation is independent of the order of the values.
func commutes(how string) bool { return how == "count" || how == "sum" }

func (g *graph) result(n Node, in []nodeInfo) (out nodeInfo, ok bool) {
	if len(in) > 0 {
		out = in[0]
		out.raw, out.updates, out.history = false, false, false
	}
	if len(n.In) == 2 && n.In[0] == n.In[1] && n.Op != "sjoin" {
		return out, false
	}
	switch n.Op {
	case "stream", "table":
		topic := uint64(1) << len(g.nodes)
		kind := byte(isStream)
		if n.Op == "table" {
			kind = isTable
		}
		return nodeInfo{kind: kind, sources: topic, group: g.newGroup(queue{topic, -1, false}), raw: kind == isTable,
			nulls: kind == isStream && g.partitions == 1, history: kind == isTable && n.Args[2] != "-"}, true
	case "global":
		return nodeInfo{kind: isGlobal}, true
	case "filter", "filterNot", "mapValues", "flatMapValues", "peek":
		if n.Op == "filter" && n.Args[0] == "keyed" {
			out.nulls = false
		}
		return out, true
	case "selectKey", "map", "flatMap":
		if g.partitions > 1 && (n.Op == "flatMap" || n.Args[0] == "orNull") {
			return out, false
		}
		out.rekeyed, out.nulls = true, g.partitions == 1
		return out, !out.loose
	case "merge":
		out.rekeyed, out.nulls = out.rekeyed || in[1].rekeyed, out.nulls || in[1].nulls
		return g.combine(out, in[0], in[1])
	case "repartition":
		return g.through(out), !out.loose
	case "split":
		out.kind = isSplit
		return out, true
	case "branch":
		out.kind = isStream
		return out, true
	case "seen":
		out.nulls = false
		return out, !out.loose
	case "toStream":
		out.kind, out.nulls = isStream, false
		return out, true
	case "to":
		return nodeInfo{kind: isSink}, true
	}
	return g.stateful(n, in, out)
}

// combine makes a and b the inputs of the node out, and arranges for both to run in the same tasks. It returns the
// updated node, and false if the order of an input's records is not deterministic.
func (g *graph) combine(out, a, b nodeInfo) (nodeInfo, bool) {
	out.group = g.unite(a.group, b.group)
	out.sources = a.sources | b.sources
	return out, !a.loose && !b.loose
}

// grouped returns node n with its records grouped by a new key, or by their existing key if the "by" argument is "-".
func (g *graph) grouped(n nodeInfo, by string) nodeInfo {
	if by != "-" {
		n.rekeyed = true
	}
	n = g.byKey(n)
	n.nulls = false
	return n
}

func (g *graph) stateful(n Node, in []nodeInfo, out nodeInfo) (nodeInfo, bool) {
	switch n.Op {
	case "toTable":
		out = g.byKey(out)
		out.kind, out.nulls = isTable, false
		return out, !out.loose
	case "count", "reduce", "aggregate":
		out = g.grouped(out, n.Args[0])
		out.kind = isTable
		return out, !out.loose || commutes(n.Op) || n.Op == "aggregate" && commutes(n.Args[1])
	case "window":
		out = g.grouped(out, n.Args[0])
		out.kind, out.updates = isWindow, n.Args[5] == "update"
		return out, !out.loose
	case "cogroup", "cowindow":
		if out.kind = isTable; n.Op == "cowindow" {
			out.kind, out.updates = isWindow, true
		}
		a, b := g.grouped(in[0], "-"), g.grouped(in[1], "-")
		out.rekeyed, out.nulls = false, false
		out, ok := g.combine(out, a, b)
		return out, ok && !(in[0].rekeyed && in[1].rekeyed) // in Java, each repartition topic would need a name
	case "tfilter", "tfilterNot", "tmap":
		out.history = in[0].history
		return out, true
	case "suppress", "wfilter":
		return out, !out.loose && !in[0].history
	case "wsuppress":
		return out, in[0].updates && !out.loose
	case "wstream":
		out.kind, out.rekeyed = isStream, true
		return out, !out.loose
	case "tgroup":
		out = g.through(out)
		return out, !out.loose || g.partitions > 1 && !in[0].loose && commutes(n.Args[1])
	case "wgroup":
		out = g.through(out)
		out.kind = isTable
		return out, !out.loose || !in[0].loose && commutes(n.Args[0])
	}
	return g.join(n, in, out)
}

func (g *graph) join(n Node, in []nodeInfo, out nodeInfo) (nodeInfo, bool) {
	switch n.Op {
	case "sjoin":
		a, b := g.forJoin(n.In[0], "-"), g.forJoin(n.In[1], "-")
		out.rekeyed, out.nulls = false, (n.Args[0] != "inner") && (a.nulls || b.nulls)
		return g.combine(out, a, b)
	case "stjoin":
		grace := n.Args[1] != "-"
		a := g.forJoin(n.In[0], n.Args[2])
		out.rekeyed, out.nulls = false, a.nulls
		out, ok := g.combine(out, a, in[1])
		return out, ok && (!grace || in[1].history && !a.nulls)
	case "sgjoin":
		return out, true
	case "tjoin":
		return g.combine(out, in[0], in[1])
	case "fkjoin":
		if !in[0].raw || !in[1].raw || g.root(in[0].group) == g.root(in[1].group) {
			return out, false
		}
		l, r := g.root(in[0].group), g.root(in[1].group)
		g.groups[r].queues = append(g.groups[r].queues, queue{in[0].sources, l, true})
		g.groups[l].queues = append(g.groups[l].queues, queue{in[0].sources | in[1].sources, r, true})
		out.loose = true
		return out, true
	}
	panic("unknown operator " + n.Op)
}
