package streams

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/streams/internal/deploy"
)

// In Java, an unnamed join of a rekeyed stream reads the repartition topic of that stream's last join, even of a named one.
// Release 0.6 gave the unnamed joins a separate topic. Neither wiring can go on from the other: a record that is left in the
// named join's topic would reach the unnamed join twice, or never.
//
// So where the two differ, the builder puts a fork before the join, and builds a topology for each. Java's is the one that
// users see. Before its first session, an app changes to the other if its state was written with that.

// A wiring is the index of the parent that takes the place of a fork.
type wiring int

const (
	javaWiring wiring = iota
	separateWiring
)

// addFork returns a node that stands for one of two sources, depending on the wiring.
func (b *Builder) addFork(java, separate *node) *node {
	if java == separate {
		return java
	}
	fork := &node{kind: processorNode, parents: []*node{javaWiring: java, separateWiring: separate}}
	b.forks = append(b.forks, fork)
	return fork
}

// wire returns the topology with one wiring. It consists of copies of the builder's nodes.
func (b *Builder) wire(w wiring) *Topology {
	wired := &Builder{stores: b.stores, wrapper: b.wrapper}
	copies := map[*node]*node{}
	for _, n := range b.nodes {
		if w == separateWiring || !n.onlySeparate {
			c := *n
			c.id, c.children = len(wired.nodes), nil
			copies[n], wired.nodes = &c, append(wired.nodes, &c)
		}
	}
	for _, fork := range b.forks {
		copies[fork] = copies[fork.parents[w]]
	}
	copiesOf := func(nodes []*node) (all []*node) {
		for _, n := range nodes {
			all = append(all, copies[n])
		}
		return all
	}
	for _, n := range wired.nodes {
		n.parents, n.writer, n.placedLike = copiesOf(n.parents), copies[n.writer], copies[n.placedLike]
		for _, p := range n.parents {
			p.children = append(p.children, n)
		}
	}
	for _, same := range b.copartitions {
		wired.copartitions = append(wired.copartitions, copartition{same.position, copiesOf(same.nodes)})
	}
	wired.repartitions = slices.DeleteFunc(slices.Clone(b.repartitions), func(r repartitionTopic) bool {
		return copies[b.topics[r.name]] == nil
	})
	t := newTopology(wired)
	t.copies = copies
	return t
}

// own returns the topology's node for one that the builder has made.
func (t *Topology) own(n *node) *node { return cmp.Or(t.copies[n], n) }

// chooseWiring may replace the graph of the instance's topology. Queries read the graph only once there is a layout.
func (in *instance) chooseWiring(ctx context.Context) error {
	if in.topology.separate == nil {
		return nil
	}
	java, separate := in.topology.describeWiring(in.config), in.topology.separate.describeWiring(in.config)
	return in.brokers.Retry(ctx, func() error {
		isSeparate, err := in.deployer.NeedsSeparateWiring(ctx, java, separate)
		if isSeparate {
			in.topology.graph, in.deployer.Published = in.topology.separate.graph, separate.Topology
			in.logger.Info("unnamed joins keep a repartition topic of their own, where Java shares that of a named join")
		}
		return err
	})
}

func (t *Topology) describeWiring(c Config) deploy.Wiring {
	canRun := func(existing kadm.TopicDetails) bool {
		_, err := planTopics(t, c, existing)
		return err == nil
	}
	return deploy.Wiring{Topology: t.published(c), Repartitions: t.manifest().Repartitions, CanRun: canRun}
}
