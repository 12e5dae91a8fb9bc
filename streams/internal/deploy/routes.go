package deploy

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/manifest"
)

const repartitionSuffix = "-repartition"

// counter matches the number in a generated name.
var counter = regexp.MustCompile(`\d{10}`)

// A route says where the records of a repartition come from, and what becomes of them, in terms that do not depend on the
// numbers in generated names. It leaves out filters, which change no record.
type route struct {
	name, topic string // in the topology and in the cluster, without the application's id
	format      stateFormat
	isGenerated bool // the user has not chosen the name, and it does not follow that of a store

	isKnown bool     // the graph is published, so the other fields are set
	origin  []string // the inputs and the operators that make the values
	hops    int      // the number of repartitions and changes of key before it
	ends    []string // the operators with stores, and the last operators, that the records reach
	ways    []string // each end, with the operators before it
}

// fits reports whether the next version would treat the records as this one does. Branches may have been added or removed.
func (r *route) fits(next *route) bool {
	canCompare := r.isKnown && next.isKnown && r.isGenerated && next.isGenerated
	if !canCompare || !slices.Equal(r.origin, next.origin) || len(stateDifferences(r.format, next.format)) > 0 {
		return false
	}
	return len(Without(r.ways, next.ways)) == 0 || len(Without(next.ways, r.ways)) == 0
}

func (r *route) hasSameHops(next *route) bool { return r.hops == next.hops }

func (r *route) hasSameEnds(next *route) bool { return slices.Equal(r.ways, next.ways) }

// filtersOf returns the names of the operators that change no record. Earlier releases have not marked them.
func filtersOf(before, now manifest.Topology) map[string]bool {
	filters := map[string]bool{}
	for _, n := range slices.Concat(before.Nodes, now.Nodes) {
		filters[n.Name] = n.Filter || strings.HasPrefix(n.Name, "KSTREAM-FILTER-") || strings.HasPrefix(n.Name, "KSTREAM-PEEK-") ||
			strings.HasSuffix(n.Name, repartitionSuffix+"-filter")
	}
	return filters
}

// routesOf describes the repartitions of a topology. prefix begins the names of its internal topics.
func routesOf(t manifest.Topology, prefix string, repartitions map[string]stateFormat, filters map[string]bool) (routes []*route) {
	g := newGraph(t, prefix, repartitions, filters)
	for _, topic := range slices.Sorted(maps.Keys(repartitions)) {
		r := &route{name: cmp.Or(repartitions[topic].Name, topic), topic: topic, format: repartitions[topic]}
		stem, isPlain := strings.CutSuffix(r.name, repartitionSuffix)
		r.isGenerated = isPlain && (filters[stem] || counter.MatchString(stem) && !strings.Contains(stem, "-STATE-STORE-"))
		if source, found := g.sources[topic]; found {
			g.trace(r, source)
		}
		routes = append(routes, r)
	}
	return routes
}

// graph is a topology in which the sink of each repartition topic leads to its source. Nodes go by their names.
type graph struct {
	next, previous map[string][]string
	sources        map[string]string // by repartition topic
	labels         map[string]string // none for the nodes that change no record
	isHop, isEnd   map[string]bool
}

func newGraph(t manifest.Topology, prefix string, repartitions map[string]stateFormat, filters map[string]bool) *graph {
	g := &graph{next: map[string][]string{}, previous: map[string][]string{}, sources: map[string]string{},
		labels: map[string]string{}, isHop: map[string]bool{}, isEnd: map[string]bool{}}
	sinks := map[string]string{}
	for _, n := range t.Nodes {
		for _, next := range n.Next {
			g.link(n.Name, next)
		}
		topic, hasPrefix := strings.CutPrefix(strings.Join(n.Topics, ","), prefix)
		_, isListed := repartitions[topic]
		switch isInternal := hasPrefix && isListed; {
		case isInternal && n.Kind == "source":
			g.sources[topic], g.isHop[n.Name] = n.Name, true
		case isInternal:
			sinks[topic] = n.Name
		case !filters[n.Name] || len(n.Next) == 0:
			g.labels[n.Name] = labelOf(n)
			g.isHop[n.Name] = strings.HasPrefix(n.Name, "KSTREAM-KEY-SELECT-")
			g.isEnd[n.Name] = len(n.Stores) > 0 || len(n.Next) == 0
		}
	}
	for topic, sink := range sinks {
		g.link(sink, g.sources[topic])
	}
	return g
}

func (g *graph) link(from, to string) {
	g.next[from] = append(g.next[from], to)
	g.previous[to] = append(g.previous[to], from)
}

func labelOf(n manifest.Node) string {
	if n.Kind != "processor" {
		return n.Kind + ":" + strings.Join(n.Topics, ",") + n.Pattern
	}
	return counter.ReplaceAllString(n.Name+":"+strings.Join(n.Stores, ","), "")
}

// trace fills in the route of the repartition with the given source.
func (g *graph) trace(r *route, source string) {
	above, below := reachable(source, g.previous), reachable(source, g.next)
	for name := range above {
		if g.isHop[name] {
			r.hops++
			delete(above, name)
		}
	}
	r.isKnown, r.origin = true, g.labelsOf(above)
	for end := range below {
		if !g.isEnd[end] {
			continue
		}
		between := reachable(end, g.previous)
		maps.DeleteFunc(between, func(name string, _ bool) bool { return !below[name] })
		r.ends = append(r.ends, g.labels[end])
		r.ways = append(r.ways, g.labels[end]+" after "+strings.Join(g.labelsOf(between), " "))
	}
	slices.Sort(r.ways)
}

func (g *graph) labelsOf(nodes map[string]bool) (labels []string) {
	for name := range nodes {
		if label, found := g.labels[name]; found {
			labels = append(labels, label)
		}
	}
	slices.Sort(labels)
	return labels
}

// reachable returns the nodes that the edges lead to from a node.
func reachable(from string, edges map[string][]string) map[string]bool {
	found := map[string]bool{}
	for left := slices.Clone(edges[from]); len(left) > 0; left = left[1:] {
		if !found[left[0]] {
			found[left[0]] = true
			left = append(left, edges[left[0]]...)
		}
	}
	return found
}
