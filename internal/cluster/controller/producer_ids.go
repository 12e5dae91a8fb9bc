package controller

import (
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// producerIDBlock is the number of producer ids in a block.
const producerIDBlock = 1000

// AllocateProducerIDs allocates a block of producer ids to a broker, and replies with the first id and the number of
// ids. No block is ever allocated twice.
func (c *Controller) AllocateProducerIDs(
	broker kafka.NodeID, epoch int64, reply func(first int64, count int32, err error),
) {
	var first int64
	var apiErr error
	c.decide(func(m *machine) []metadata.Record {
		b := m.image().Broker(broker)
		if b == nil || b.Epoch != epoch {
			apiErr = kafka.Errorf(kafka.StaleBrokerEpoch, "broker %d is not registered with epoch %d", broker, epoch)
			return nil
		}
		if first = m.image().NextProducerID(); first > 1<<62 {
			apiErr = kafka.Errorf(kafka.UnknownServerError, "all producer ids have been allocated")
			return nil
		}
		return []metadata.Record{&metadata.ProducerIDs{Broker: broker, Epoch: epoch, Next: first + producerIDBlock}}
	}, func(err error) {
		if err == nil {
			err = apiErr
		}
		if err != nil {
			reply(0, 0, err)
			return
		}
		reply(first, producerIDBlock, nil)
	})
}
