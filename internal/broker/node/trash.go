package node

import (
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/broker/trash"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (n *Node) newTrash() *trash.Service {
	s := trash.New(trash.Options{Runtime: n.o.Runtime, Logger: n.logger, Clock: &n.clock, Replicas: n.Replicas, Archive: n.Archive,
		Controller: n.Controller, Cluster: coordinatorCluster{groupTopics{n.publisher}, n, n.o.Runtime.Loop("trash requests")},
		Image: n.Image, AfterOffset: n.publisher.afterOffset, Configs: n.configsInForce, ExpiryLoss: n.expiryLoss,
		RepeatErasure: func(c wire.EraseBefore, done func(wire.Erased)) { n.Erasures.CommandBefore(c, done) }})
	n.Replicas.UseTrash(s)
	n.Controller.UseTrash(s)
	return s
}

func (n *Node) expiryLoss(topic string, records int64) *wire.Loss {
	return n.API.Losses.OfExpired(topic, records, n.o.Runtime.Now())
}

// firstTrashSettings returns those of a new cluster.
func (n *Node) firstTrashSettings() metadata.TrashSettings {
	settings, configs := metadata.TrashSettings{DefaultMs: trash.DefaultPeriod.Milliseconds()}, n.layers.of(metadata.Empty(), "")
	if configs.TrashMs(settings.DefaultMs) > 0 {
		settings.Known = new(trash.Defaults(configs))
	}
	return settings
}

var errHidden = kafka.Errorf(kafka.UnknownTopicOrPartition, "the topic is being restored from the trash")

// mindTrash hides a topic that is being restored, and keeps retention from deleting for good what a user's change has made expire.
func mindTrash(s *replica.Settings, image *metadata.Image, topic string, configs config.Layers) {
	if t := image.Topic(topic); t != nil && s.Closed != nil && image.RestoreInto(t.ID) != nil {
		s.Closed, s.Hidden = errHidden, true
	}
	s.TrashMs = configs.TrashMs(image.TrashSettings().DefaultMs)
	s.Succeeds = image.TrashHasDeleted(topic)
	if earlier, ok := trash.EarlierRetention(image, topic, configs); ok {
		s.Storage.Earlier = &storage.Retention{Ms: earlier.Ms, Bytes: earlier.Bytes, FromArrival: earlier.FromArrival}
	}
}
