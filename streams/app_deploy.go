package streams

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/service/manifest"
	"github.com/gregorhq/gregor/streams/internal/deploy"
)

// This file describes the topology to package deploy.

func newDeployer(in *instance) *deploy.Deployer {
	c := in.config
	return &deploy.Deployer{
		ApplicationID:   c.ApplicationID,
		Published:       in.topology.published(c),
		Brokers:         in.brokers,
		ProducerOptions: append(c.producerOptions(), c.ClientOptions...),
		Logger:          in.logger,
		KeepsPositions:  c.hooked().KeepsPositions,
		ReportGaps:      in.reportGaps,
		Refuse:          func(changes ...deploy.Change) error { return refuse(c.ApplicationID, changes, c.AllowStateChanges) },
		CreateTopic: func(ctx context.Context, topic string, config map[string]*string) error {
			return c.createTopic(ctx, in.brokers.Admin, topic, 1, config)
		},
	}
}

// topicPlanner implements deploy.Topics.
type topicPlanner struct {
	*instance
	planned *topicLayout
}

func (p *topicPlanner) Repartitions() map[string]stateFormat {
	return p.topology.manifest().Repartitions
}

func (p *topicPlanner) Plan(existing kadm.TopicDetails, renames deploy.Renames) (_ *deploy.Layout, err error) {
	p.config.renames.Store(&renames)
	if p.planned, err = planTopics(p.topology, p.config, existing); err != nil {
		return nil, err
	}
	return p.planned.describe(p.config), p.planned.checkPartitions(existing, p.config)
}

func (p *topicPlanner) Create(ctx context.Context, existing kadm.TopicDetails) (*deploy.Layout, error) {
	if err := p.planned.complete(ctx, p.brokers.Admin, existing, p.topology, p.config); err != nil {
		return nil, err
	}
	return p.planned.describe(p.config), nil
}

// describe returns nil if d is nil.
func (d *topicLayout) describe(c Config) *deploy.Layout {
	if d == nil {
		return nil
	}
	l := &deploy.Layout{Manifest: d.manifest(c), Stores: map[string]deploy.Store{}, Sources: d.sources, Repartition: d.repartition,
		FromEnd: d.fromEnd, IDs: d.ids, Topology: d.topology.published(c)}
	for _, n := range d.topology.nodes {
		if n.pattern != nil {
			l.Patterns, l.Matched = append(l.Patterns, n.pattern), append(l.Matched, d.matched[n]...)
		}
	}
	for name := range l.Manifest.Stores {
		l.Stores[name] = d.describeStore(d.topology.stores[name], c)
	}
	return l
}

func describeChangelog(s *storeNode) deploy.Store {
	return deploy.Store{Windowed: s.windowed, Versioned: s.versioned, JavaConfig: javaChangelogConfig(s)}
}

func (d *topicLayout) describeStore(s *storeNode, c Config) deploy.Store {
	t := d.topology
	described := describeChangelog(s)
	described.IsTable = t.isTable(s.name)
	described.IsOnlyLookedUp = described.IsTable && t.isOnlyLookedUp(s.name)
	described.OrdersRows = slices.ContainsFunc(t.writersOf(s.name), (*node).ordersRows)
	described.Inputs = d.inputsOf(t.inputsReaching(t.writersOf(s.name)...))
	for _, n := range t.sourcesReaching(s.name) {
		if n.internal {
			described.Repartitions = append(described.Repartitions, c.topic(n.topics[0], true))
		}
	}
	return described
}

// manifest returns the topology's manifest, with its topics on the cluster.
func (d *topicLayout) manifest(c Config) manifest.Manifest {
	t, m := d.topology, d.topology.manifest()
	locate := func(f stateFormat, name string) stateFormat {
		f.Topic = c.topic(name, true)
		f.Partitions = int(max(d.partitions[f.Topic], d.changelogs[f.Topic]))
		return f
	}
	for name, f := range m.Stores {
		if !f.DiskOnly {
			f = locate(f, name+"-changelog")
		}
		f.Inputs = d.inputsOf(t.originsOf(t.writersOf(name)...))
		f.Table = t.isTable(name) || slices.ContainsFunc(t.writersOf(name), (*node).ordersRows)
		f.BehindCache = c.CacheMaxBytes > 0 && t.isLookedUpBehindCache(name)
		m.Stores[name] = f
	}
	byTopic := map[string]stateFormat{}
	for _, n := range t.nodes {
		if n.writer == nil {
			continue
		}
		name, topic := n.topics[0], c.renamed().Of(n.topics[0])
		f := locate(m.Repartitions[name], name)
		f.Inputs, f.InCycle = d.inputsOf(t.originsOf(n)), n.inCycle
		if name != topic {
			f.Name = name
		}
		byTopic[topic] = f
	}
	m.Repartitions = byTopic
	m.IdleTimeout, m.MaxUpstreamWait = c.IdleTimeout.Milliseconds(), c.MaxUpstreamWait.Milliseconds()
	m.Inputs, m.Globals = d.manifestInputs(c, false), d.manifestInputs(c, true)
	return m
}

func (d *topicLayout) manifestInputs(c Config, global bool) map[string]manifest.Input {
	inputs := map[string]manifest.Input{}
	for _, n := range d.topology.nodes {
		if n.kind != sourceNode || n.global != global {
			continue
		}
		use, lookups := d.topology.useOf(n)
		for _, topic := range d.topicsOf(n, c) {
			inputs[topic] = manifest.Input{ID: deploy.ShortID(d.ids[topic]), Partitions: d.partitions[topic], Use: use, Lookups: lookups,
				WallClock: n.wallClock}
		}
	}
	return inputs
}
