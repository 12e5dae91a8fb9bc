package deploy

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/manifest"
)

// Generated names count the calls that build a topology, so one more filter renames every unnamed repartition after it.
// The old topic is rarely empty: instances that stop together still write to each other's partitions. A version that read
// both topics would have to finish the old one first, to keep the order of a key's records, and could not run beside the
// last version.
//
// So a repartition keeps its topic, whatever name it has now. The manifest has the last version's graph, and a repartition
// is the same if it alone has the same route in both graphs; see routes.go. Without that proof, it gets the topic that went
// with its name, unless there are signs that the name has shifted from another repartition. A topic that no repartition
// gets is gone, and must be empty.
//
// The manifest lists repartitions by the names of their topics. So the other checks, the tools and earlier releases see no
// change at all.

// Renames has the repartitions whose topics have other names than the topology gives them. No name has the application's id.
type Renames map[string]string

// Of returns the name of a repartition's topic.
func (r Renames) Of(name string) string { return cmp.Or(r[name], name) }

// chooseTopics finds the topics of the repartitions.
func (d *deploy) chooseTopics(ctx context.Context, repartitions map[string]stateFormat) (Renames, error) {
	prefix := d.ApplicationID + "-"
	renames := matchRoutes(d.routes(d.Published, repartitions))
	for name := range renames {
		if d.wasRepartition(name) || len(d.commits[prefix+name]) == 0 {
			continue
		}
		// Java has run the application since the manifest was written. It always uses the generated names.
		if holds, err := d.holdsRecords(ctx, prefix+name); holds || err != nil {
			return nil, err
		}
	}
	if len(renames) > 0 && d.last == nil {
		d.notes = append(d.notes, func() { d.Logger.Info("repartition topics differ from their generated names", "topics", renames) })
	}
	return renames, nil
}

// routes describes the repartitions of the manifest, and those of a topology.
func (d *deploy) routes(t manifest.Topology, repartitions map[string]stateFormat) (before, now []*route) {
	prefix, last := d.ApplicationID+"-", lastTopology(d.before)
	filters := filtersOf(last, t)
	return routesOf(last, prefix, d.before.Repartitions, filters), routesOf(t, prefix, repartitions, filters)
}

// lastTopology returns the topology that the repartitions of a manifest belong to. It has no nodes if that is unknown.
func lastTopology(m manifest.Manifest) manifest.Topology {
	for _, t := range slices.Backward(m.Topologies) {
		hasAll := true
		for _, f := range m.Repartitions {
			hasAll = hasAll && slices.ContainsFunc(t.Nodes, func(n manifest.Node) bool { return slices.Contains(n.Topics, f.Topic) })
		}
		if hasAll || len(t.Nodes) == 0 {
			return t
		}
	}
	return manifest.Topology{}
}

// matching pairs the repartitions of two versions.
type matching struct {
	before, now []*route // those that have no partner yet
	topics      Renames
}

func matchRoutes(before, now []*route) Renames {
	m := &matching{slices.Clone(before), slices.Clone(now), Renames{}}
	m.pair(func(old, next *route) bool { return !next.isGenerated && old.topic == next.name })
	m.pair(func(old, next *route) bool { return old.fits(next) && old.hasSameHops(next) && old.hasSameEnds(next) })
	m.pair(func(old, next *route) bool { return old.fits(next) && old.hasSameHops(next) && !m.isRewired(old, next) })
	m.pair(func(old, next *route) bool { return old.fits(next) && !m.isRewired(old, next) })
	m.pair(func(old, next *route) bool { return old.name == next.name && !m.mayHaveShifted(old, next) })
	m.pair(func(old, next *route) bool { return old.topic == next.name && !m.mayHaveShifted(old, next) })
	for _, added := range m.now {
		m.topics[added.name] = freeName(added, slices.Concat(before, now))
	}
	maps.DeleteFunc(m.topics, func(name, topic string) bool { return name == topic })
	return m.topics
}

// pair joins the repartitions that match each other and no third one.
func (m *matching) pair(match func(old, next *route) bool) {
	var candidates [][2]*route
	partners := map[*route]int{}
	for _, old := range m.before {
		for _, next := range m.now {
			if match(old, next) {
				candidates = append(candidates, [2]*route{old, next})
				partners[old]++
				partners[next]++
			}
		}
	}
	for _, c := range candidates {
		if old, next := c[0], c[1]; partners[old] == 1 && partners[next] == 1 {
			m.topics[next.name] = old.topic
			m.before = slices.DeleteFunc(m.before, func(r *route) bool { return r == old })
			m.now = slices.DeleteFunc(m.now, func(r *route) bool { return r == next })
		}
	}
}

// isRewired reports whether a store or a sink has moved to or from another repartition. It would then miss the records of the
// old topic, or get them twice.
func (m *matching) isRewired(old, next *route) bool {
	return reachesAny(m.now, Without(old.ends, next.ends)) || reachesAny(m.before, Without(next.ends, old.ends))
}

func reachesAny(routes []*route, ends []string) bool {
	return slices.ContainsFunc(routes, func(r *route) bool { return len(Without(ends, r.ends)) < len(ends) })
}

// mayHaveShifted reports whether two repartitions may have one name by accident.
func (m *matching) mayHaveShifted(old, next *route) bool {
	if !old.isKnown || !next.isKnown {
		return false
	}
	return m.isRewired(old, next) || m.gainsTwin(old) || slices.ContainsFunc(m.before, func(other *route) bool {
		keepsName := slices.ContainsFunc(m.now, func(r *route) bool { return r.name == other.name || r.name == other.topic })
		return !keepsName && other.fits(next)
	})
}

// gainsTwin reports whether more repartitions look like an old one than before. The added one can have any of their names.
func (m *matching) gainsTwin(old *route) bool {
	twins := func(routes []*route) (n int) {
		for _, r := range routes {
			if old.fits(r) && old.hasSameHops(r) && old.hasSameEnds(r) {
				n++
			}
		}
		return n
	}
	return twins(m.now) > max(twins(m.before), 1)
}

// freeName returns a name for the topic of a new repartition.
func freeName(added *route, all []*route) string {
	name := added.name
	isTaken := func(r *route) bool { return r != added && r.topic == name }
	for n := 2; slices.ContainsFunc(all, isTaken); n++ {
		name = fmt.Sprintf("%s-%d%s", strings.TrimSuffix(added.name, repartitionSuffix), n, repartitionSuffix)
	}
	return name
}
