package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleDescribeTopicPartitions describes topics one page at a time, including their eligible leader replicas
// (KIP-966).
func handleDescribeTopicPartitions(a *API, r *request) {
	req := r.body.(*kmsg.DescribeTopicPartitionsRequest)
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	if !validCursor(req) {
		for _, t := range req.Topics {
			topic := kmsg.NewDescribeTopicPartitionsResponseTopic()
			topic.Topic, topic.ErrorCode = kmsg.StringPtr(t.Topic), kafka.InvalidRequest.Code()
			resp.Topics = append(resp.Topics, topic)
		}
		r.reply(resp)
		return
	}
	image := a.Image()
	left := int(min(req.ResponsePartitionLimit, int32(a.Layers(image, "").Int("max.request.partition.size.limit"))))
	if left <= 0 {
		left = 1
	}
	var refused []kmsg.DescribeTopicPartitionsResponseTopic
	may := r.may
	if len(req.Topics) == 0 {
		may = r.sees
	}
	names := permitted(a, topicsToDescribe(image, req), func(name *string) bool { return may(auth.Describe, auth.Topic, *name) }, func(name *string) {
		if len(req.Topics) > 0 {
			topic := kmsg.NewDescribeTopicPartitionsResponseTopic()
			topic.Topic, topic.ErrorCode = name, kafka.TopicAuthorizationFailed.Code()
			refused = append(refused, topic)
		}
	})
	for _, name := range names {
		first := int32(0)
		if req.Cursor != nil && req.Cursor.Topic == name {
			first = req.Cursor.Partition
		}
		if left == 0 {
			resp.NextCursor = cursorAt(name, first)
			break
		}
		topic, next := r.describeTopic(image, name, first, left)
		left -= len(topic.Partitions)
		resp.Topics = append(resp.Topics, topic)
		if next >= 0 {
			resp.NextCursor = cursorAt(name, next)
			break
		}
	}
	resp.Topics = append(resp.Topics, refused...)
	r.reply(resp)
}

// validCursor reports whether the request has no cursor, or a cursor that points into one of the requested topics.
func validCursor(req *kmsg.DescribeTopicPartitionsRequest) bool {
	if req.Cursor == nil {
		return true
	}
	return req.Cursor.Partition >= 0 && (len(req.Topics) == 0 ||
		slices.ContainsFunc(req.Topics, func(t kmsg.DescribeTopicPartitionsRequestTopic) bool { return t.Topic == req.Cursor.Topic }))
}

// topicsToDescribe returns the names of the topics in the request, or of all topics if it names none. The names are
// sorted and start at the cursor.
func topicsToDescribe(image *metadata.Image, req *kmsg.DescribeTopicPartitionsRequest) []string {
	var names []string
	if len(req.Topics) == 0 {
		from := ""
		if req.Cursor != nil {
			from = req.Cursor.Topic
		}
		image.TopicsFrom(from, func(t *metadata.Topic) bool { names = append(names, t.Name); return true })
		return names
	}
	for _, t := range req.Topics {
		if req.Cursor == nil || t.Topic >= req.Cursor.Topic {
			names = append(names, t.Topic)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func cursorAt(topic string, partition int32) *kmsg.DescribeTopicPartitionsResponseNextCursor {
	cursor := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	cursor.Topic, cursor.Partition = topic, partition
	return &cursor
}

// describeTopic describes up to limit partitions, and skips those with a number below first. It also returns
// the number of the partition at which the next page starts, or -1 if the topic has no more partitions.
func (r *request) describeTopic(image *metadata.Image, name string, first int32, limit int) (topic kmsg.DescribeTopicPartitionsResponseTopic, next int32) {
	topic = kmsg.NewDescribeTopicPartitionsResponseTopic()
	topic.Topic, topic.AuthorizedOperations = kmsg.StringPtr(name), r.authorizedOperations(auth.Topic, name)
	t := image.Topic(name)
	if t == nil {
		topic.ErrorCode = kafka.UnknownTopicOrPartition.Code()
		if kafka.CheckTopicName(name) != nil {
			topic.ErrorCode = kafka.InvalidTopicException.Code()
		}
		return topic, -1
	}
	topic.TopicID, topic.IsInternal = t.ID, kafka.IsInternal(name)
	end := min(int(first)+limit, len(t.Partitions))
	for _, p := range t.Partitions[min(int(first), len(t.Partitions)):end] {
		part := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		part.Partition, part.LeaderID, part.LeaderEpoch = p.Number, int32(p.Leader), p.LeaderEpoch
		part.Replicas, part.ISR, part.OfflineReplicas = nodeIDs(p.Replicas), nodeIDs(p.ISR), offlineReplicas(image, p)
		part.EligibleLeaderReplicas, part.LastKnownELR = nodeIDs(p.ELR), nodeIDs(p.LastKnownELR)
		if image.ELRLevel() == 0 && len(p.ISR) == 0 { // Kafka then keeps the last replica in the ISR
			part.ISR, part.EligibleLeaderReplicas = part.EligibleLeaderReplicas, part.ISR
		}
		if p.Leader == kafka.NoNode {
			part.ErrorCode = kafka.LeaderNotAvailable.Code()
		}
		topic.Partitions = append(topic.Partitions, part)
	}
	if end < len(t.Partitions) {
		return topic, int32(end)
	}
	return topic, -1
}
