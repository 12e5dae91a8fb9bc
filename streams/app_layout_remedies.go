package streams

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/streams/internal/deploy"
)

// Adding partitions to a topic moves its keys, so it mends no difference in partition counts. The remedy is always to
// repartition the larger topic. If that has grown, its keys then return to the tasks that have their state.

// repartitionRemedy says how to bring the keys of a source's topic into n partitions.
func repartitionRemedy(topic string, source *node, n int32) string {
	isTable := source.pattern == nil && slices.ContainsFunc(source.children, func(n *node) bool { return n.makesTable })
	switch {
	case source.internal && slices.ContainsFunc(source.children, (*node).ordersRows):
		return fmt.Sprintf("change the table behind %s to WithRepartition(%d)", topic, n)
	case source.internal:
		return fmt.Sprintf("give the repartition topic %s WithPartitions(%d)", topic, n)
	case isTable && !source.shared:
		return fmt.Sprintf("read the table %s with the option WithRepartition(%d)", topic, n)
	case isTable:
		return fmt.Sprintf("pass the option WithRepartition(%d) to the ToTable of %s", n, topic)
	}
	return fmt.Sprintf("add Repartition(WithPartitions(%d)) after the source of %s", n, topic)
}

// sourceOf returns the node that reads a topic.
func (d *topicLayout) sourceOf(topic string, c Config) *node {
	i := slices.IndexFunc(d.topology.nodes, func(n *node) bool { return n.kind == sourceNode && slices.Contains(d.topicsOf(n, c), topic) })
	return d.topology.nodes[i]
}

// joinRemedy says how to join two topics that have different numbers of partitions.
func (d *topicLayout) joinRemedy(one, other string, c Config) string {
	if d.partitions[other] > d.partitions[one] {
		one, other = other, one
	}
	return repartitionRemedy(one, d.sourceOf(one, c), d.partitions[other]) + "; do not add partitions to a topic, which moves its keys"
}

// growthRemedy says how to go on with an internal topic that has another number of partitions than the topology needs.
func (d *topicLayout) growthRemedy(internal string, has int32, c Config) string {
	subtopology := d.subtopologyOf[internal]
	for g := range d.topics {
		if d.topology.changelogsOf(g, c)[internal] != nil {
			subtopology = g
		}
	}
	var steps []string
	for _, topic := range d.inputsLargerThan(has, subtopology, c) {
		steps = append(steps, repartitionRemedy(topic, d.sourceOf(topic, c), has))
	}
	reset := deploy.ResetAdvice(c.ApplicationID)
	if len(steps) == 0 {
		return "undo the change to the number of partitions, or " + reset
	}
	return fmt.Sprintf("an input has grown, so one key can be in two of its partitions: %s. That keeps the state; "+
		"only if the app has run since the input grew, or the producers do not use Java's partitioner, also %s",
		strings.Join(steps, ", and "), reset)
}

// inputsLargerThan returns the sorted external topics that give a subtopology more than n tasks.
func (d *topicLayout) inputsLargerThan(n int32, subtopology int, c Config) (larger []string) {
	var upstream []string
	for _, topic := range d.topics[subtopology] {
		if d.partitions[topic] <= n {
			continue
		}
		source := d.sourceOf(topic, c)
		if !source.internal {
			larger = append(larger, topic)
			continue
		}
		configured := slices.ContainsFunc(d.topology.repartitions, func(r repartitionTopic) bool {
			return r.name == source.topics[0] && r.partitions > 0
		})
		if !configured {
			upstream = append(upstream, d.inputsOf(d.topology.inputsReaching(source))...)
		}
	}
	if len(larger) == 0 { // otherwise, the repartition topics follow the topics that they are joined with
		larger = slices.DeleteFunc(upstream, func(topic string) bool { return d.partitions[topic] <= n })
	}
	slices.Sort(larger)
	return slices.Compact(larger)
}
