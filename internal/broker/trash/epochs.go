package trash

// librdkafka ignores a leader whose epoch is lower than one that it has seen under the topic's name, and goes on writing to the old
// one. A restored topic has very high epochs; see replica.RestoredEpoch. So the later topics of its name continue from there.
// The numbers last for 480 promotions of links under one name.

import (
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// FirstEpochs implements controller.Trash.
func (*Options) FirstEpochs(image *metadata.Image) map[string]int32 {
	epochs := map[string]int32{}
	for _, e := range image.TrashEntries() {
		for _, p := range e.Partitions {
			if e.Cause == wire.TopicDeleted && p.Epoch >= replica.RestoredEpoch && p.Epoch < storage.MaxFirstEpoch {
				epochs[e.Topic] = max(epochs[e.Topic], p.Epoch+1)
			}
		}
	}
	return epochs
}

// openingEpoch returns the lowest leader epoch with which a restored topic may open under a name.
func (d *decision) openingEpoch(name string) int32 {
	epoch := d.FirstEpochs(d.image)[name]
	if taken := d.image.Topic(name); taken != nil {
		for _, p := range taken.Partitions {
			epoch = max(epoch, p.LeaderEpoch+1)
		}
	}
	return epoch
}
