package link

// A node before version 0.7 does not forget the source's producers if the copy has the high leader epochs of a restored name.
// Any node counts, because a move can give it a replica.

import (
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// olderNodes returns the nodes that would remember the source's producers after a topic has opened.
func olderNodes(image *metadata.Image, id kafka.TopicID) (nodes []kafka.NodeID) {
	for b := range image.Brokers {
		if !b.HasFeature(metadata.ProducerErasFeature) {
			nodes = append(nodes, b.ID)
		}
	}
	hasHighEpoch := func(p *metadata.Partition) bool { return p.LeaderEpoch >= storage.RestoredEpoch }
	if topic := image.TopicByID(id); len(nodes) == 0 || topic == nil || !slices.ContainsFunc(topic.Partitions, hasHighEpoch) {
		return nil
	}
	return nodes
}

const olderNodesRisk = "a topic of this name was once restored from the trash, so nodes before version 0.7 " +
	"can take new producers' records for retries, and drop them"

// checkVersions returns an error if a topic must not be promoted before an upgrade.
func checkVersions(image *metadata.Image, topic metadata.LinkedTopic) error {
	nodes := olderNodes(image, topic.ID)
	if len(nodes) == 0 {
		return nil
	}
	return fmt.Errorf("%s: upgrade node %s first, or take that risk with \"gregor link failover %s\"",
		olderNodesRisk, list(nodes), topic.Link)
}

// warnOfOlderNodes names the topics that have failed over although checkVersions objects.
func (o *order) warnOfOlderNodes() {
	for _, topic := range inState(o.current(), wire.FailingOver, wire.FailedOver) {
		if nodes := olderNodes(o.Image(), topic.ID); len(nodes) > 0 {
			o.say("warning: %s: %s: upgrade node %s before idempotent producers write", topic.Name, olderNodesRisk, list(nodes))
		}
	}
}
