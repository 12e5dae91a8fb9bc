package simulation

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// committer commits offsets for a group without members, and reads them back.
type committer struct {
	*client
	group   string
	version int16
	busy    bool
}

func newCommitter(s *simulation) *committer {
	return &committer{client: newClient(s, "committer"), group: "solo", version: int16(2 + s.rand.IntN(8))}
}

func (c *committer) idle() bool { return !c.busy && c.sim.model.hasCoordinator }

func (c *committer) start() {
	if !c.sim.model.hasCoordinator {
		c.retry(c.start)
		return
	}
	c.schedule()
}

func (c *committer) schedule() {
	c.busy = false
	if c.sim.healing {
		return
	}
	c.sim.after(c.sim.between(0, 300*ms), func() {
		c.busy = true
		if c.sim.rand.IntN(3) == 0 {
			c.fetchOffset(c.group, 0, c.schedule)
		} else {
			c.commit()
		}
	})
}

func (c *committer) commit() {
	o := c.sim.model.group(c.group).offset(0)
	o.sent++
	offset := o.sent
	request := newOffsetCommit(c.group, "plain", 0, offset)
	c.call(c.sim.coordinator(c.group), request, c.version, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.OffsetCommitResponse); ok {
			if code := response.Topics[0].Partitions[0].ErrorCode; code == 0 {
				o.acked = max(o.acked, offset)
				c.sim.count("offsets committed", 1)
			} else {
				c.expectError(code, "OffsetCommit")
			}
		}
		c.schedule()
	})
}

func newOffsetCommit(group, topic string, partition int32, offset int64) *kmsg.OffsetCommitRequest {
	request := kmsg.NewPtrOffsetCommitRequest()
	request.Group, request.Generation = group, -1
	part := kmsg.NewOffsetCommitRequestTopicPartition()
	part.Partition, part.Offset, part.LeaderEpoch = partition, offset, -1
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic, t.Partitions = topic, append(t.Partitions, part)
	request.Topics = append(request.Topics, t)
	return request
}

// fetchOffsets calls fetchOffset for one partition after another, and then calls done.
func (c *client) fetchOffsets(group string, partitions []int32, done func()) {
	if len(partitions) == 0 {
		done()
		return
	}
	c.fetchOffset(group, partitions[0], func() { c.fetchOffsets(group, partitions[1:], done) })
}

// fetchOffset reads and checks the committed offset of a partition of the topic "plain". It retries until
// the coordinator returns the offset, and then calls done.
func (c *client) fetchOffset(group string, partition int32, done func()) {
	tryAgain := func() { c.retry(func() { c.fetchOffset(group, partition, done) }) }
	request := kmsg.NewPtrOffsetFetchRequest()
	request.Group = group
	topic := kmsg.NewOffsetFetchRequestTopic()
	topic.Topic, topic.Partitions = "plain", []int32{partition}
	request.Topics = append(request.Topics, topic)
	acked := c.sim.model.group(group).offset(partition).acked
	version := int16(1 + c.sim.rand.IntN(7))
	if c.sim.model.group(group).transactional {
		version, request.RequireStable = 7, true
	}
	c.call(c.sim.coordinator(group), request, version, func(r kmsg.Response) {
		response, ok := r.(*kmsg.OffsetFetchResponse)
		if !ok {
			tryAgain()
			return
		}
		code := response.ErrorCode
		if len(response.Topics) > 0 && len(response.Topics[0].Partitions) > 0 && code == 0 {
			code = response.Topics[0].Partitions[0].ErrorCode
		}
		if code == kafka.UnstableOffsetCommit.Code() {
			tryAgain()
			return
		}
		if code != 0 {
			c.expectError(code, "OffsetFetch")
			tryAgain()
			return
		}
		if !c.sim.isCoordinator(c.from.process, group) {
			tryAgain() // a former coordinator may return stale offsets, as in Kafka
			return
		}
		c.sim.model.readOffset(group, partition, acked, response.Topics[0].Partitions[0].Offset)
		done()
	})
}
