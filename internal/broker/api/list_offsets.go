package api

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleListOffsets returns the offset for a given timestamp, or the log start or end offset (KIP-79, KIP-734, KIP-405,
// KIP-1005).
func handleListOffsets(a *API, r *request) {
	req := r.body.(*kmsg.ListOffsetsRequest)
	resp := kmsg.NewPtrListOffsetsResponse()
	count := 0
	for _, t := range req.Topics {
		count += len(t.Partitions)
	}
	seen := make(map[kafka.TopicPartition]int, count)
	resp.Topics = make([]kmsg.ListOffsetsResponseTopic, 0, len(req.Topics))
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			seen[kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}]++
		}
	}
	for _, t := range req.Topics {
		topic := kmsg.NewListOffsetsResponseTopic()
		topic.Topic, topic.Partitions = t.Topic, make([]kmsg.ListOffsetsResponseTopicPartition, 0, len(t.Partitions))
		for i := range t.Partitions {
			duplicate := seen[kafka.TopicPartition{Topic: t.Topic, Partition: t.Partitions[i].Partition}] > 1
			p, missing := r.partition(auth.Describe, t.Topic, t.Partitions[i].Partition)
			topic.Partitions = append(topic.Partitions, listOffset(req, p, missing, &t.Partitions[i], duplicate))
		}
		resp.Topics = append(resp.Topics, topic)
	}
	r.awaitLookups(req, resp, 0)
}

// awaitLookups repeats the lookups that wait for the bucket until the request's timeout (KIP-1075), and then replies.
func (r *request) awaitLookups(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse, waited time.Duration) {
	a, pending := r.session.api, false
	for i, t := range req.Topics {
		for j := range t.Partitions {
			part := &resp.Topics[i].Partitions[j]
			if part.ErrorCode == kafka.RequestTimedOut.Code() && waited > 0 {
				p, missing := a.partition(t.Topic, part.Partition)
				*part = listOffset(req, p, missing, &t.Partitions[j], false)
			}
			pending = pending || part.ErrorCode == kafka.RequestTimedOut.Code()
		}
	}
	timeout := int64(req.TimeoutMillis)
	if pending && (req.Version < 10 || timeout <= 0) {
		timeout = a.Layers(a.Image(), "").Int("remote.list.offsets.request.timeout.ms")
	}
	if pause := min(2*time.Millisecond+waited/4, 100*time.Millisecond); pending && waited.Milliseconds() < timeout {
		a.timers.After(pause, func() { r.awaitLookups(req, resp, waited+pause) })
		return
	}
	a.addCounts(req, resp)
	r.reply(resp)
}

func listOffset(req *kmsg.ListOffsetsRequest, p *replica.Partition, missing kafka.ErrorCode, want *kmsg.ListOffsetsRequestTopicPartition, duplicate bool) kmsg.ListOffsetsResponseTopicPartition {
	part := kmsg.NewListOffsetsResponseTopicPartition()
	part.Partition, part.Offset, part.Timestamp, part.LeaderEpoch = want.Partition, -1, -1, -1
	code := kafka.None
	var found replica.FoundOffset
	switch {
	case missing == kafka.TopicAuthorizationFailed:
		code = missing
	case duplicate:
		code = kafka.InvalidRequest
	case !knownTimestamp(req.Version, want.Timestamp):
		code = kafka.UnsupportedVersion
	case p == nil:
		code = missing
	case req.Version == 0 && want.Timestamp >= 0:
		found, code = offsetOrEnd(p, want.Timestamp)
	default:
		found, code = p.OffsetFor(want.Timestamp, want.CurrentLeaderEpoch, req.IsolationLevel == 1)
		if code == kafka.None && req.ReplicaID == kafka.DebuggingReplica && want.Timestamp == replica.LatestTimestamp {
			found.Offset = p.Log().End()
		}
	}
	if code == kafka.OffsetNotAvailable && req.Version < 5 {
		code = kafka.LeaderNotAvailable
	}
	if code != kafka.None {
		part.ErrorCode = code.Code()
		return part
	}
	part.Offset, part.Timestamp, part.LeaderEpoch = found.Offset, found.Timestamp, found.LeaderEpoch
	if req.Version == 0 && want.MaxNumOffsets > 0 {
		part.OldStyleOffsets = []int64{found.Offset}
	}
	return part
}

// offsetOrEnd answers a lookup by time in version 0, which asks for an offset from which a consumer misses no record of
// that time or later. Kafka 3 approximates it with the start of a segment.
func offsetOrEnd(p *replica.Partition, timestamp int64) (replica.FoundOffset, kafka.ErrorCode) {
	const anyEpoch = -1
	// Read the end first, so that it does not lie beyond a record that arrives during the lookup.
	end, code := p.OffsetFor(replica.LatestTimestamp, anyEpoch, false)
	if code != kafka.None {
		return end, code
	}
	found, code := p.OffsetFor(timestamp, anyEpoch, false)
	if found.Offset < 0 {
		return end, code
	}
	return found, code
}

// knownTimestamp reports whether the given request version supports the timestamp. Special timestamps are negative.
func knownTimestamp(version int16, timestamp int64) bool {
	switch timestamp {
	case replica.LatestTimestamp, replica.EarliestTimestamp, kafka.PendingTimestamp:
		return true
	case replica.MaxTimestamp:
		return version >= 7
	case replica.EarliestLocalTimestamp:
		return version >= 8
	case replica.LatestTieredTimestamp:
		return version >= 9
	case replica.EarliestPendingTimestamp:
		return version >= 11
	}
	return timestamp >= 0
}

// partition returns this node's replica of a partition, or an error code if this node does not host one.
func (a *API) partition(topic string, number int32) (*replica.Partition, kafka.ErrorCode) {
	t := a.Replicas.TopicNamed(topic)
	if t == nil || number < 0 || int(number) >= t.Count() {
		return nil, kafka.UnknownTopicOrPartition
	}
	p := t.Partition(number)
	if p == nil {
		return nil, kafka.NotLeaderOrFollower
	}
	if p.Settings().Hidden {
		return nil, kafka.UnknownTopicOrPartition
	}
	if code := p.Hung(); code != kafka.None {
		return nil, code
	}
	return p, kafka.None
}
