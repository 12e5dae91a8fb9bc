package simulation

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// recordDeleter sends DeleteRecords requests for the topic "retention" from time to time.
type recordDeleter struct {
	*client
	busy bool
}

func newRecordDeleter(s *simulation) *recordDeleter {
	return &recordDeleter{client: newClient(s, "record-deleter")}
}

func (d *recordDeleter) idle() bool { return !d.busy }

func (d *recordDeleter) start() {
	if d.busy = false; d.sim.healing {
		return
	}
	d.sim.after(d.sim.between(0, 4000*ms), func() {
		p := d.sim.model.partition(kafka.TopicPartition{Topic: "retention"})
		if end := p.end(); d.sim.model.topicExists("retention") && end > 0 && !d.sim.healing {
			d.busy = true
			d.deleteBefore(p, p.logStart+d.sim.rand.Int64N(end-p.logStart+1))
			return
		}
		d.start()
	})
}

func (d *recordDeleter) deleteBefore(p *partition, offset int64) {
	request := kmsg.NewPtrDeleteRecordsRequest()
	request.TimeoutMillis = 5000
	part := kmsg.NewDeleteRecordsRequestTopicPartition()
	part.Partition, part.Offset = p.Partition, offset
	topic := kmsg.NewDeleteRecordsRequestTopic()
	topic.Topic, topic.Partitions = p.Topic, append(topic.Partitions, part)
	request.Topics = append(request.Topics, topic)
	leader := d.sim.leader(p.TopicPartition)
	d.sim.beforeTrim(leader, p.TopicPartition.String())
	d.call(leader, request, int16(d.sim.rand.IntN(3)), func(r kmsg.Response) {
		if response, ok := r.(*kmsg.DeleteRecordsResponse); ok {
			result := response.Topics[0].Partitions[0]
			switch kafka.ErrorCode(result.ErrorCode) {
			case kafka.None:
				d.sim.expect(result.LowWatermark >= offset,
					"%s: deleted the records before offset %d, but the log starts at %d",
					p, offset, result.LowWatermark)
				p.deletedTo = max(p.deletedTo, result.LowWatermark)
				d.sim.logf("%s: host %d deleted the records before offset %d", p, d.from.process.host.number, result.LowWatermark)
				d.sim.count("record deletions", 1)
			case kafka.OffsetOutOfRange: // a new leader does not know the high watermark yet
			default:
				d.expectError(result.ErrorCode, "DeleteRecords of %s before offset %d", p, offset)
			}
		}
		d.start()
	})
}
