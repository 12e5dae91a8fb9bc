package link

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// offset is a group's position in a partition: its committed offset, or the start offset of a share group.
type offset struct {
	at       int64
	metadata *string
	code     kafka.ErrorCode // why it is unknown
	waiting  *int64          // how many records a share group has yet to finish; nil if that is unknown
}

type offsets map[kafka.TopicPartition]offset

func (o offsets) partitions() []kafka.TopicPartition {
	return slices.SortedFunc(maps.Keys(o), kafka.TopicPartition.Compare)
}

func (o offsets) add(topic string, partition int32, one offset) {
	if one.at >= 0 || one.code != kafka.None {
		o[kafka.TopicPartition{Topic: topic, Partition: partition}] = one
	}
}

func commitsOf(g kmsg.OffsetFetchResponseGroup) offsets {
	all := offsets{}
	for _, topic := range g.Topics {
		for _, p := range topic.Partitions {
			all.add(topic.Topic, p.Partition, offset{at: p.Offset, metadata: p.Metadata, code: kafka.ErrorCode(p.ErrorCode)})
		}
	}
	return all
}

// soleCommitsOf is commitsOf for the versions that have one group in a response.
func soleCommitsOf(r *kmsg.OffsetFetchResponse) offsets {
	all := offsets{}
	for _, topic := range r.Topics {
		for _, p := range topic.Partitions {
			all.add(topic.Topic, p.Partition, offset{at: p.Offset, metadata: p.Metadata, code: kafka.ErrorCode(p.ErrorCode)})
		}
	}
	return all
}

func startOffsetsOf(g kmsg.DescribeShareGroupOffsetsResponseGroup, version int16) offsets {
	all := offsets{}
	for _, topic := range g.Topics {
		for _, p := range topic.Partitions {
			one := offset{at: p.StartOffset, code: kafka.ErrorCode(p.ErrorCode)}
			if version >= 1 && p.Lag >= 0 {
				one.waiting = &p.Lag
			}
			all.add(topic.Topic, p.Partition, one)
		}
	}
	return all
}

// groupAt is a group of any kind, on this cluster.
type groupAt struct {
	send        sender
	coordinator kafka.NodeID
	name        string
	share       bool
}

// write sets positions. A refusal is a bare kafka.ErrorCode.
func (g groupAt) write(t *task, all offsets) error {
	if g.share {
		return g.writeShare(t, all)
	}
	request := &kmsg.OffsetCommitRequest{Version: 8, Group: g.name, Generation: -1}
	for _, tp := range all.partitions() {
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != tp.Topic {
			request.Topics = append(request.Topics, kmsg.OffsetCommitRequestTopic{Topic: tp.Topic})
		}
		last := &request.Topics[len(request.Topics)-1]
		last.Partitions = append(last.Partitions,
			kmsg.OffsetCommitRequestTopicPartition{Partition: tp.Partition, Offset: all[tp].at, LeaderEpoch: -1, Metadata: all[tp].metadata})
	}
	r, err := call[*kmsg.OffsetCommitResponse](t, g.send, g.coordinator, request)
	for i := 0; err == nil && i < len(r.Topics); i++ {
		for _, p := range r.Topics[i].Partitions {
			err = cmp.Or(err, codeError(p.ErrorCode))
		}
	}
	return err
}

func (g groupAt) writeShare(t *task, all offsets) error {
	request := &kmsg.AlterShareGroupOffsetsRequest{GroupID: g.name}
	for _, tp := range all.partitions() {
		if n := len(request.Topics); n == 0 || request.Topics[n-1].Topic != tp.Topic {
			request.Topics = append(request.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: tp.Topic})
		}
		last := &request.Topics[len(request.Topics)-1]
		last.Partitions = append(last.Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: tp.Partition, StartOffset: all[tp].at})
	}
	r, err := call[*kmsg.AlterShareGroupOffsetsResponse](t, g.send, g.coordinator, request)
	if err != nil {
		return err
	}
	err = codeError(r.ErrorCode)
	for _, topic := range r.Topics {
		for _, p := range topic.Partitions {
			err = cmp.Or(err, codeError(p.ErrorCode))
		}
	}
	return err
}

func codeError(code int16) error {
	if code == 0 {
		return nil
	}
	return kafka.ErrorCode(code)
}
