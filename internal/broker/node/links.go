package node

import (
	"github.com/gregorhq/gregor/internal/broker/link"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func (n *Node) newLinks() *link.Service {
	return link.New(link.Options{Runtime: n.o.Runtime, Logger: n.logger, Dial: n.o.DialSource, Replicas: n.Replicas, Controller: n.Controller,
		Cluster: coordinatorCluster{groupTopics{n.publisher}, n, n.o.Runtime.Loop("link requests")},
		Configs: func() config.Layers { return n.configsInForce(n.Image(), "") }, Image: n.Image, AfterOffset: n.publisher.afterOffset,
		GroupPartition: n.Groups.PartitionFor})
}

// closeIfLinked keeps producers away from a topic that a link copies.
func closeIfLinked(s *replica.Settings, image *metadata.Image, topic string) {
	switch linked, ok := image.LinkedTopic(topic); {
	case !ok || linked.State.Open():
	case linked.State.Sealed():
		s.Link, s.Closed = linked.State, replica.ErrOpening
	default:
		s.Link, s.Closed = linked.State, kafka.Errorf(kafka.PolicyViolation,
			"the link %s copies this topic from another cluster: write there, or run \"gregor link promote %[1]s\"", linked.Link)
	}
}
