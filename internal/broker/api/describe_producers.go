package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// unknownPartition is Kafka's message for UNKNOWN_TOPIC_OR_PARTITION.
const unknownPartition = "This server does not host this topic-partition."

// describedProducerBytes is the estimated memory per producer while the response is built and sent.
const describedProducerBytes = 300

// handleDescribeProducers returns the idempotent producers known to each requested partition (KIP-664).
func handleDescribeProducers(a *API, r *request) {
	req := r.body.(*kmsg.DescribeProducersRequest)
	size, seen := int64(0), map[kafka.TopicPartition]bool{}
	for i := range req.Topics {
		t := &req.Topics[i]
		t.Partitions = slices.DeleteFunc(t.Partitions, func(number int32) bool {
			tp := kafka.TopicPartition{Topic: t.Topic, Partition: number}
			if seen[tp] {
				return true
			}
			seen[tp] = true
			if p, _ := a.partition(t.Topic, number); p != nil && p.Log() != nil {
				size += describedProducerBytes * p.Log().ProducerCount()
			}
			return false
		})
	}
	if !r.reserve(size) {
		return
	}
	a.build(size, func() {
		resp := kmsg.NewPtrDescribeProducersResponse()
		for _, t := range req.Topics {
			topic := kmsg.NewDescribeProducersResponseTopic()
			topic.Topic = t.Topic
			for _, number := range t.Partitions {
				topic.Partitions = append(topic.Partitions, r.describeProducers(t.Topic, number))
			}
			resp.Topics = append(resp.Topics, topic)
		}
		r.reply(resp)
	})
}

func (r *request) describeProducers(topic string, number int32) kmsg.DescribeProducersResponseTopicPartition {
	part := kmsg.NewDescribeProducersResponseTopicPartition()
	part.Partition = number
	p, code := r.partition(auth.Read, topic, number)
	if err := kafka.CheckTopicName(topic); err != nil && code != kafka.TopicAuthorizationFailed {
		part.ErrorCode, part.ErrorMessage = kafka.InvalidTopicException.Code(), kmsg.StringPtr(err.Error())
		return part
	}
	if code == kafka.None {
		active, failed := p.Producers()
		code = failed
		for _, producer := range active {
			one := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
			one.ProducerID, one.ProducerEpoch, one.LastSequence = producer.ID, int32(producer.Epoch), producer.LastSequence
			one.LastTimestamp, one.CoordinatorEpoch, one.CurrentTxnStartOffset = producer.LastTimestamp, producer.CoordinatorEpoch, producer.TxnStartOffset
			part.ActiveProducers = append(part.ActiveProducers, one)
		}
	}
	part.ErrorCode = code.Code()
	if code == kafka.UnknownTopicOrPartition {
		part.ErrorMessage = kmsg.StringPtr(unknownPartition)
	}
	return part
}
