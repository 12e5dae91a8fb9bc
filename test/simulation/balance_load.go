package simulation

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// partitionLoad gives a partition its size and its traffic. Most traffic comes from reading the same records again,
// which keeps it steady and the data small.
type partitionLoad struct {
	kafka.TopicPartition
	sim      *simulation
	producer *producer
	reader   *client
	traffic  int // bytes read per second
}

func startLoad(s *simulation, tp kafka.TopicPartition) *partitionLoad {
	l := &partitionLoad{TopicPartition: tp, sim: s, reader: newClient(s, "reader of "+tp.String()),
		producer: newProducer(s, "writer of "+tp.String(), false, -1, tp)}
	for range 1 << s.rand.IntN(6) {
		l.write()
	}
	l.keepWriting()
	if s.rand.IntN(2) == 0 {
		l.keepReading(1000 << s.rand.IntN(3))
	}
	return l
}

func (l *partitionLoad) write() {
	l.producer.sendBatches([]*batch{l.producer.newBatch(l.producer.queues[0])})
}

func (l *partitionLoad) keepWriting() {
	if l.sim.healing {
		return
	}
	if l.producer.idle() {
		l.write()
	}
	l.sim.after(l.sim.between(0, 4*time.Second), l.keepWriting)
}

func (l *partitionLoad) keepReading(limit int32) {
	l.read(l.reader, limit, func(bytes int) { l.traffic = bytes })
	l.sim.after(time.Second, func() { l.keepReading(limit) })
}

// callLeader sends a request to the leader in the committed metadata, if there is one.
func (l *partitionLoad) callLeader(c *client, request kmsg.Request, version int16, done func(kmsg.Response)) {
	if leader := l.sim.latestImage().Partition(l.Topic, l.Partition).Leader; leader != kafka.NoNode {
		c.call(l.sim.hosts[leader], request, version, done)
	}
}

// read fetches the first records.
func (l *partitionLoad) read(c *client, limit int32, succeeded func(bytes int)) {
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.PartitionMaxBytes = l.Partition, limit
	request := kmsg.NewPtrFetchRequest()
	request.ReplicaID = -1
	request.Topics = []kmsg.FetchRequestTopic{{Topic: l.Topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	l.callLeader(c, request, 6, func(r kmsg.Response) {
		if response, ok := r.(*kmsg.FetchResponse); ok && response.Topics[0].Partitions[0].ErrorCode == 0 {
			succeeded(len(response.Topics[0].Partitions[0].RecordBatches))
		}
	})
}

// probe tries a read and then a write with acks=all, on a new connection, and reports each that succeeds.
func (l *partitionLoad) probe(found func(service string)) {
	p := newProducer(l.sim, "probe at "+l.sim.world.Now().Format(time.TimeOnly)+" of "+l.String(), false, -1, l.TopicPartition)
	l.read(p.client, 1, func(int) {
		found(readOnly)
		b := p.newBatch(p.queues[0])
		part := kmsg.ProduceRequestTopicPartition{Partition: l.Partition, Records: p.encode(b)}
		request := kmsg.NewPtrProduceRequest()
		request.Acks, request.TimeoutMillis = -1, 1000
		request.Topics = []kmsg.ProduceRequestTopic{{Topic: l.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{part}}}
		l.callLeader(p.client, request, 9, func(r kmsg.Response) {
			if response, ok := r.(*kmsg.ProduceResponse); ok && response.Topics[0].Partitions[0].ErrorCode == 0 {
				l.sim.model.acknowledge(l.sim.model.partition(l.TopicPartition), true, response.Topics[0].Partitions[0].BaseOffset, b.values)
				found(writable)
			}
		})
	})
}
