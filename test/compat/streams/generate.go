package main

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// themes are the operators that a topology can start with. Some entries include arguments. The operators that follow
// are random, and can also be simple ones that are not in this list, such as filter.
var themes = []string{
	"count", "window tumbling update", "sjoin inner", "tjoin left", "reduce", "window session close", "stjoin left", "fkjoin inner",
	"aggregate", "window hopping close", "wsuppress", "sjoin outer", "tgroup", "window sliding update", "seen", "tjoin outer",
	"cogroup", "sgjoin left", "suppress", "sjoin left", "repartition", "window tumbling close", "stjoin grace", "fkjoin left",
	"toTable", "window session update", "cowindow", "tjoin inner", "split", "window sliding close", "sgjoin inner", "wgroup",
	"stjoin inner", "window hopping update", "merge", "flatMap", "stjoins",
}

// maxInputs is the number of input topics at which a topology stops growing.
const maxInputs = 5

// generator generates a topology.
type generator struct {
	*rand.Rand
	spec  Spec
	graph *graph
}

// generate returns the topology with the given number. The topology depends only on the number and the seed.
func generate(seed uint64, number int) Spec {
	theme := themes[(int(seed%uint64(len(themes)))+number)%len(themes)]
	for try := uint64(0); ; try++ {
		g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(number)<<8|try))}
		g.spec = Spec{Name: theme, Partitions: 1, OnDisk: g.IntN(2) == 0}
		if g.IntN(4) == 0 {
			g.spec.Partitions = 3
		}
		g.graph = &graph{partitions: g.spec.Partitions}
		if g.generate(theme) {
			return g.spec
		}
	}
}

func (g *generator) generate(theme string) bool {
	op, args := words(theme)
	if !g.step(op, args) {
		return false
	}
	for range 2 + g.IntN(5) {
		if g.spec.Inputs >= maxInputs {
			break
		}
		op, args := words(pick(g, append(themes, "filter", "filterNot", "tfilterNot", "mapValues", "selectKey", "map", "flatMapValues", "tfilter", "tmap", "peek", "wfilter")))
		g.step(op, args) // ignore operators that the graph rejects
	}
	g.finish()
	return true
}

func words(theme string) (op string, args [2]string) {
	fields := strings.Fields(theme)
	copy(args[:], fields[1:])
	return fields[0], args
}

func pick[T any](g *generator, from []T) T { return from[g.IntN(len(from))] }

// add adds a node and returns its index, or returns false if the graph rejects the node.
func (g *generator) add(op string, in []int, args ...string) (int, bool) {
	n := Node{op, in, args}
	next := g.graph.clone()
	if !next.add(n) {
		return 0, false
	}
	g.graph = next
	g.spec.Nodes = append(g.spec.Nodes, n)
	return len(g.spec.Nodes) - 1, true
}

func (g *generator) topic() string {
	g.spec.Inputs++
	return "in" + strconv.Itoa(g.spec.Inputs-1)
}

// input returns a node of the given kind: usually a recently added one, and otherwise a new one.
func (g *generator) input(kind byte) int {
	for i := len(g.graph.nodes) - 1; i >= 0; i-- {
		if g.graph.nodes[i].kind == kind && g.IntN(3) > 0 {
			return i
		}
	}
	return g.source(kind)
}

func (g *generator) source(kind byte) int {
	var i int
	switch kind {
	case isStream:
		i, _ = g.add("stream", nil, g.topic())
	case isTable:
		i, _ = g.add("table", nil, g.topic(), g.optionalName("table"), "-")
	case isGlobal:
		i, _ = g.add("global", nil, g.topic())
	case isWindow:
		g.window(pick(g, []string{"tumbling", "hopping", "sliding", "session"}), "update")
		i = len(g.spec.Nodes) - 1
	}
	return i
}

// optionalName returns a name for a store or topic, or "-".
func (g *generator) optionalName(what string) string {
	if g.IntN(2) == 0 {
		return "-"
	}
	return what + strconv.Itoa(len(g.spec.Nodes))
}

func (g *generator) by() string {
	return pick(g, []string{"-", "-", "same", "bucket", "orNull", "value"})
}
func (g *generator) grace() string {
	return pick(g, []string{"0", "10", "1000"})
}

// step adds an operator with its inputs. It returns false if the graph rejects the operator.
func (g *generator) step(op string, args [2]string) bool {
	ok := false
	switch op {
	case "filter", "filterNot", "tfilterNot", "wfilter":
		kind := map[string]byte{"filter": isStream, "filterNot": isStream, "tfilterNot": isTable, "wfilter": isWindow}[op]
		_, ok = g.add(op, []int{g.input(kind)}, pick(g, []string{"even", "third"}))
	case "mapValues":
		_, ok = g.add(op, []int{g.input(isStream)}, pick(g, []string{"upper", "mark", "drop3", "length"}))
	case "tmap":
		_, ok = g.add(op, []int{g.input(isTable)}, pick(g, []string{"upper", "mark", "length"}))
	case "tfilter":
		_, ok = g.add(op, []int{g.input(isTable)}, pick(g, []string{"even", "third"}), g.optionalName("filtered"))
	case "selectKey", "map":
		_, ok = g.add(op, []int{g.input(isStream)}, pick(g, []string{"same", "bucket", "orNull", "value"}))
	case "flatMapValues", "flatMap", "peek":
		_, ok = g.add(op, []int{g.input(isStream)})
	case "merge":
		_, ok = g.add(op, []int{g.input(isStream), g.secondInput(isStream)})
	case "repartition":
		_, ok = g.add(op, []int{g.input(isStream)}, g.optionalName("moved"))
	case "split":
		ok = g.split()
	case "seen":
		_, ok = g.add(op, []int{g.input(isStream)}, "seen"+strconv.Itoa(len(g.spec.Nodes)))
	case "toTable":
		_, ok = g.add(op, []int{g.input(isStream)}, g.optionalName("table"))
	case "count", "reduce", "aggregate", "cogroup", "tgroup":
		ok = g.aggregation(op)
	case "suppress":
		_, ok = g.add(op, []int{g.input(isTable)}, pick(g, []string{"10", "25", "60"}))
	case "window":
		ok = g.window(args[0], args[1])
	case "cowindow":
		kind := pick(g, []string{"tumbling", "hopping", "sliding", "session"})
		_, ok = g.add(op, []int{g.input(isStream), g.secondInput(isStream)}, append(g.size(kind), g.grace())...)
	case "wsuppress":
		_, ok = g.add(op, []int{g.input(isWindow)})
	case "wgroup":
		_, ok = g.add(op, []int{g.input(isWindow)}, pick(g, []string{"list", "sum"}))
	default:
		ok = g.join(op, args[0])
	}
	return ok
}

func (g *generator) split() bool {
	split, ok := g.add("split", []int{g.input(isStream)}, pick(g, []string{"even", "third", "empty"}))
	if ok {
		g.add("branch", []int{split}, "0")
		g.add("branch", []int{split}, "1")
	}
	return ok
}

func (g *generator) aggregation(op string) (ok bool) {
	switch op {
	case "count", "reduce":
		_, ok = g.add(op, []int{g.input(isStream)}, g.by(), g.optionalName(op))
	case "aggregate":
		_, ok = g.add(op, []int{g.input(isStream)}, g.by(), pick(g, []string{"list", "some"}), g.optionalName(op))
		if !ok {
			_, ok = g.add(op, []int{g.input(isStream)}, g.by(), "sum", g.optionalName(op))
		}
	case "cogroup":
		_, ok = g.add(op, []int{g.input(isStream), g.secondInput(isStream)}, g.optionalName(op))
	case "tgroup":
		how := pick(g, []string{"count", "reduce", "list", "sum"})
		_, ok = g.add(op, []int{g.input(isTable)}, pick(g, []string{"same", "bucket"}), how, g.optionalName(op))
	}
	return ok
}

// size returns the kind, size and advance of a window. All sizes divide an hour evenly, so that a window starts exactly
// at the beginning of the input, which is on the hour.
func (g *generator) size(kind string) []string {
	switch kind {
	case "tumbling":
		return []string{kind, pick(g, []string{"20", "50"}), "-"}
	case "hopping":
		return []string{kind, "20", pick(g, []string{"5", "10"})}
	case "sliding":
		return []string{kind, pick(g, []string{"15", "30"}), "-"}
	}
	return []string{kind, pick(g, []string{"10", "20"}), "-"}
}

func (g *generator) window(kind, emit string) bool {
	how := pick(g, []string{"count", "list", "reduce"})
	if kind == "session" && how == "reduce" { // in Java, reducing sessions needs non-null values
		how = "list"
	}
	args := append([]string{g.by()}, g.size(kind)...)
	_, ok := g.add("window", []int{g.input(isStream)}, append(args, g.grace(), emit, how, g.optionalName("windows"))...)
	return ok
}

// secondInput returns the second input of an operator, usually a new topic.
func (g *generator) secondInput(kind byte) int {
	if g.IntN(3) == 0 {
		return g.input(kind)
	}
	return g.source(kind)
}

func (g *generator) join(op, kind string) (ok bool) {
	switch op {
	case "sjoin":
		w := pick(g, [][]string{{"10", "10", "0"}, {"10", "10", "15"}, {"0", "20", "5"}, {"20", "0", "5"}, {"5", "12", "1000"}})
		left := g.input(isStream)
		right := g.secondInput(isStream)
		_, ok = g.add(op, []int{left, right}, append([]string{kind}, w...)...)
	case "stjoin":
		ok = g.joinTable(kind)
	case "stjoins":
		ok = g.joinTables()
	case "sgjoin":
		_, ok = g.add(op, []int{g.input(isStream), g.source(isGlobal)}, kind)
	case "tjoin":
		left := g.input(isTable)
		_, ok = g.add(op, []int{left, g.secondInput(isTable)}, kind, g.optionalName("joined"))
	case "fkjoin":
		_, ok = g.add(op, []int{g.source(isTable), g.source(isTable)}, kind)
	}
	return ok
}

// joinTable joins a stream with a table. The kind "grace" adds a grace period, which needs a versioned table.
func (g *generator) joinTable(kind string) (ok bool) {
	left := g.input(isStream)
	if kind != "grace" {
		_, ok = g.add("stjoin", []int{left, g.secondInput(isTable)}, kind, "-", "-")
		return ok
	}
	keyed, ok := g.add("filter", []int{left}, "keyed")
	if !ok {
		return false
	}
	n := strconv.Itoa(len(g.spec.Nodes))
	right, ok := g.add("table", nil, g.topic(), "history"+n, pick(g, []string{"20", "1000"}))
	if ok {
		_, ok = g.add("stjoin", []int{keyed, right}, pick(g, []string{"inner", "left"}), "12", "late"+n)
	}
	return ok
}

// joinTables joins one rekeyed stream with several tables. The names of the joins decide which share a repartition topic.
func (g *generator) joinTables() bool {
	rekeyed, ok := g.add("selectKey", []int{g.source(isStream)}, pick(g, []string{"same", "bucket", "orNull"}))
	for _, name := range strings.Fields(pick(g, []string{"named -", "- named -", "named named -", "named - -"})) {
		if !ok {
			break
		}
		if name != "-" {
			name += strconv.Itoa(len(g.spec.Nodes))
		}
		_, ok = g.add("stjoin", []int{rekeyed, g.source(isTable)}, pick(g, []string{"inner", "left"}), "-", name)
	}
	return ok
}

// finish adds an output topic for each result that no other node uses. It also sets the fields of the spec that depend
// on the complete topology.
func (g *generator) finish() {
	taken := map[int]bool{}
	for _, n := range g.spec.Nodes {
		for _, i := range n.In {
			taken[i] = true
		}
	}
	outs := 0
	for i := range len(g.spec.Nodes) {
		last := i
		switch kind := g.graph.nodes[i].kind; {
		case taken[i] || kind == isGlobal || kind == isSplit || kind == isSink:
			continue
		case kind == isTable:
			last, _ = g.add("toStream", []int{i})
		case kind == isWindow:
			last, _ = g.add("wstream", []int{i})
		}
		g.add("to", []int{last}, "out"+strconv.Itoa(outs))
		outs++
	}
	g.spec.Idle = g.graph.idle()
	g.spec.Fresh = slices.ContainsFunc(g.spec.Nodes, Node.storeHasTime)
	g.spec.Once = slices.ContainsFunc(g.spec.Nodes, Node.losesStateOnRestart)
	g.spec.InOrder = slices.ContainsFunc(g.spec.Nodes, Node.differsWithLateRecords)
	for _, n := range g.graph.nodes {
		g.spec.IgnoresHolds = g.spec.IgnoresHolds || n.waits
		g.spec.Loose = g.spec.Loose || n.loose || g.spec.Partitions > 1 && n.rekeyed
	}
}
