package streams

import (
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams/internal/deploy"
	"github.com/gregorhq/gregor/streams/internal/placement"
)

// This file describes the topology to package placement, and shows it the keys of restored rows.

// describeKeys returns the sets of topics that must have each key in the same partition.
func (d *topicLayout) describeKeys(c Config) *placement.Layout {
	l := &placement.Layout{IDOf: func(topic string) [16]byte { return d.ids[topic] }} // the ids are looked up later
	for _, same := range d.topology.copartitions {
		l.Groups = append(l.Groups, placement.Group{Topics: d.keyTopics(same.nodes, c), IsJoined: true})
	}
	for _, n := range d.topology.nodes {
		if len(n.stores) > 0 && !n.choosesKeys {
			l.Groups = append(l.Groups, placement.Group{Topics: d.keyTopics([]*node{n}, c)})
		}
	}
	return l
}

// keyTopics describes the topics of the keySources of some nodes.
func (d *topicLayout) keyTopics(nodes []*node, c Config) (topics []placement.Topic) {
	for _, source := range keySources(nodes...) {
		for _, topic := range d.topicsOf(source, c) {
			remedy := func(partitions int32) string {
				return repartitionRemedy(topic, source, partitions) + "; then " + deploy.ResetAdvice(c.ApplicationID)
			}
			topics = append(topics, placement.Topic{Name: topic, Partitions: d.partitions[topic],
				IsInternal: source.internal, IsGlobal: source.global, Remedy: remedy})
		}
	}
	return topics
}

// keyLayout returns nil before the first session.
func (in *instance) keyLayout() *placement.Layout {
	if d := in.layout.Load(); d != nil {
		return d.keys
	}
	return nil
}

// keySources returns the sources whose partitions decide which task the keys of the nodes are in.
func keySources(nodes ...*node) (sources []*node) {
	for _, s := range sourcesOf(nodes...) {
		if s.placedLike != nil {
			sources = append(sources, keySources(s.placedLike)...)
		} else {
			sources = append(sources, s)
		}
	}
	return sources
}

// observeRows samples the restored rows of a task's tables. Their topics may have no new records for a long time.
func (in *instance) observeRows(t *streamTask) {
	for _, n := range t.nodes {
		if !n.makesTable || len(n.stores) == 0 {
			continue
		}
		in.checkRepartitionedRows(t, n)
		source := n.parents[0]
		if len(source.topics) != 1 || source.internal || !source.plainKeys {
			continue
		}
		var records []*kgo.Record
		for _, key := range t.sampleKeys(n.stores[0], source.encodeKey) {
			records = append(records, &kgo.Record{Key: key, Partition: t.id.Partition})
		}
		in.placements.Observe(source.topics[0], records)
	}
}

// checkRepartitionedRows warns of rows from before a table was repartitioned, which have stayed in their old tasks.
func (in *instance) checkRepartitionedRows(t *streamTask, table *node) {
	sources := keySources(table)
	if len(sources) != 1 || !sources[0].internal || sources[0].remoteKeys {
		return
	}
	rows := placement.NewPattern(in.layout.Load().partitions[in.config.topic(sources[0].topics[0], true)])
	for _, key := range t.sampleKeys(table.stores[0], sources[0].encodeKey) {
		rows.Add(key, t.id.Partition)
	}
	if rows.Fits()&placement.Own == 0 {
		in.logger.Warn("a table has rows in the wrong tasks from before it was repartitioned, so joins miss them",
			"store", table.stores[0], "task", t.id, "remedy", deploy.ResetAdvice(in.config.ApplicationID))
	}
}
