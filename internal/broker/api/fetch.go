package api

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// handleFetch reads record batches for consumers and followers (KIP-74, KIP-227, KIP-516).
func handleFetch(a *API, r *request) {
	req := r.body.(*kmsg.FetchRequest)
	follower, code := a.follower(req)
	if code == kafka.None && follower != nil && !r.session.mayActAsNode() {
		code = kafka.ClusterAuthorizationFailed
	}
	if code != kafka.None {
		refuseFetch(r, req, code)
		return
	}
	fetch := fetchRequest(req, follower)
	fetch.Connection = r.session.records
	var limit quota.Quota
	if follower != nil {
		r.session.follower = follower
		r.slot.Exempt()
		a.Liveness.Alive(follower.ID)
	} else {
		if a.Authorizer != nil {
			fetch.Access, fetch.AccessVersion = r.session, r.session.currentAccess()
		}
		if req.UnknownTags.Len() > 0 && wire.Tag(&req.UnknownTags, wire.StoredTag, &fetch.Stored) {
			fetch.SeesHidden = r.sees(auth.Describe, auth.Cluster, auth.ClusterName)
		}
		if fetch.Inspects = req.UnknownTags.Len() > 0 && wire.Tag(&req.UnknownTags, wire.InspectTag, new(bool)); !fetch.Inspects {
			fetch.Meter = r.reader()
		}
		fetch.MaxBytes = min(fetch.MaxBytes, int32(a.Layers(a.Image(), "").Int("fetch.max.bytes")))
		if limit = r.session.throttle.quotas[quota.Fetch]; limit.Rate > 0 { // smaller responses, shorter throttling
			burst := int32(min(a.Quotas.Burst(limit), math.MaxInt32))
			fetch.MaxBytes, fetch.MinBytes = min(fetch.MaxBytes, burst), min(fetch.MinBytes, burst)
		}
	}
	*req = kmsg.FetchRequest{Version: req.Version} // only a session can fail from here on, and its error lists no topics
	pause := time.Duration(0)
	if mayWait := r.park(len(fetch.Partitions) + len(fetch.Forgotten)); !mayWait && follower == nil {
		pause, fetch.MaxWait = fetch.MaxWait, 0
	}
	a.Replicas.Fetch(fetch, func(resp *replica.FetchResponse) {
		if r.isLargeFetch() {
			r.session.fetched(resp.Size() >= int(fetch.MinBytes), pause)
		}
		if resp.Error != kafka.None {
			refuseFetch(r, req, resp.Error)
			return
		}
		answerFetch(a, r, req.Version, fetch, resp, limit)
	})
}

// follower returns the follower that sent a request, or nil for a consumer. Only a broker with a current registration
// may read uncommitted records.
func (a *API) follower(req *kmsg.FetchRequest) (*replica.Follower, kafka.ErrorCode) {
	id, epoch := kafka.NodeID(req.ReplicaID), int64(-1)
	if req.Version >= 15 {
		id, epoch = kafka.NodeID(req.ReplicaState.ID), req.ReplicaState.Epoch
	}
	if id < 0 {
		return nil, kafka.None
	}
	if b := a.Image().Broker(id); b == nil || b.Epoch != epoch || id == a.Node {
		return nil, kafka.ClusterAuthorizationFailed
	}
	return &replica.Follower{ID: id, Epoch: epoch}, kafka.None
}

func fetchRequest(req *kmsg.FetchRequest, follower *replica.Follower) *replica.FetchRequest {
	f := &replica.FetchRequest{
		SessionID: req.SessionID, SessionEpoch: req.SessionEpoch, ByTopicID: req.Version >= 13,
		MaxWait:  time.Duration(req.MaxWaitMillis) * time.Millisecond,
		MinBytes: req.MinBytes, MaxBytes: req.MaxBytes, ReadCommitted: req.IsolationLevel == 1,
		Follower: follower, AnyReplica: req.Version >= 11, OldClient: req.Version < 11,
	}
	if follower == nil {
		f.Rack = req.Rack
	} else {
		req.UnknownTags.Each(func(key uint32, _ []byte) { f.ServesConsumers = f.ServesConsumers || key == wire.ServesConsumersTag })
	}
	if req.Version < 7 {
		f.SessionID, f.SessionEpoch = 0, replica.FinalEpoch
	}
	count := 0
	for i := range req.Topics {
		count += len(req.Topics[i].Partitions)
	}
	f.Partitions = slices.Grow(f.Partitions, count)
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			f.Partitions = append(f.Partitions, replica.FetchPartition{Topic: t.Topic, ID: t.TopicID, Number: p.Partition,
				Epoch: max(p.CurrentLeaderEpoch, -1), Offset: p.FetchOffset, LastEpoch: p.LastFetchedEpoch, MaxBytes: p.PartitionMaxBytes,
				Follows: follower != nil, Watermark: p.HighWatermark, LogStart: p.LogStartOffset,
				Durable: offsetTag(&p.UnknownTags, wire.DurableOffsetTag), LocalStart: offsetTag(&p.UnknownTags, wire.LocalStartTag)})
		}
	}
	for _, t := range req.ForgottenTopics {
		for _, p := range t.Partitions {
			f.Forgotten = append(f.Forgotten, replica.FetchPartition{Topic: t.Topic, ID: t.TopicID, Number: p})
		}
	}
	return f
}

// offsetTag returns the offset in a tagged field of a follower's request, or -1 if the request does not contain it.
func offsetTag(tags *kmsg.Tags, tag uint32) int64 {
	offset := int64(-1)
	tags.Each(func(key uint32, value []byte) {
		if key == tag && len(value) == 8 {
			offset = int64(binary.BigEndian.Uint64(value))
		}
	})
	return offset
}

// refuseFetch fails the whole request. Versions before 7 have no top-level error code, so the error is set on every
// partition instead. As in Kafka, an unauthorized follower gets TOPIC_AUTHORIZATION_FAILED for every partition in all
// versions.
func refuseFetch(r *request, req *kmsg.FetchRequest, code kafka.ErrorCode) {
	resp := kmsg.NewPtrFetchResponse()
	resp.ErrorCode = code.Code()
	if req.Version < 7 || code == kafka.ClusterAuthorizationFailed {
		resp.ErrorCode = 0
		for _, t := range req.Topics {
			topic := kmsg.NewFetchResponseTopic()
			topic.Topic, topic.TopicID = t.Topic, t.TopicID
			for _, p := range t.Partitions {
				part := kmsg.NewFetchResponseTopicPartition()
				part.Partition, part.ErrorCode, part.HighWatermark, part.RecordBatches = p.Partition, code.Code(), -1, []byte{}
				if code == kafka.ClusterAuthorizationFailed {
					part.ErrorCode = kafka.TopicAuthorizationFailed.Code()
				}
				topic.Partitions = append(topic.Partitions, part)
			}
			resp.Topics = append(resp.Topics, topic)
		}
	}
	r.reply(resp)
}

// answerFetch writes the response. Partitions stay in the order in which they were read; adjacent partitions of the
// same topic share an entry.
func answerFetch(a *API, r *request, version int16, fetch *replica.FetchRequest, resp *replica.FetchResponse, limit quota.Quota) {
	w := wire.FetchResponse{Version: version}
	var endpoints []wire.Endpoint
	topics := 0
	for i := range resp.Results {
		if i == 0 || !sameTopic(resp, i-1, i) {
			topics++
		}
	}
	b := w.Begin(r.slot.Buffer(), r.header.Correlation, 0, kafka.None, resp.SessionID, topics)
	code := kafka.None
	for from := 0; from < len(resp.Results); {
		to := from + 1
		for to < len(resp.Results) && sameTopic(resp, from, to) {
			to++
		}
		b = w.BeginTopic(b, resp.Partitions[from].Topic, resp.Partitions[from].ID, to-from)
		for i := from; i < to; i++ {
			a.adaptResult(r, version, &resp.Results[i], &endpoints)
			b = w.Partition(b, &resp.Results[i])
			if code == kafka.None && fetch.IsFailure(resp.Results[i].Error) {
				code = resp.Results[i].Error
			}
		}
		b = w.EndTopic(b)
		from = to
	}
	b = w.End(b, endpoints)
	size := binary.BigEndian.Uint32(b) // includes the records, which are not in b
	throttle := max(r.throttle, r.session.charge(limit, float64(size)))
	w.SetThrottle(b, throttle)
	a.Stats.count(r.header.Key, code, throttle)
	if r.receipt.wantsTopics() {
		r.receipt.countFetchedTopics(resp, throttle)
	}
	r.receipt.answered(sizePrefix+int(size), code, throttle)
	r.slot.Send(b, w.Splices)
}

func sameTopic(resp *replica.FetchResponse, i, j int) bool {
	a, b := &resp.Partitions[i], &resp.Partitions[j]
	return a.ID == b.ID && a.Topic == b.Topic
}

// adaptResult replaces errors and fields that the given Fetch version does not support. If the result names a new
// leader, adaptResult adds the leader's address to endpoints.
func (a *API) adaptResult(r *request, version int16, result *wire.FetchResult, endpoints *[]wire.Endpoint) {
	if result.Error == kafka.KafkaStorageError && version <= 5 {
		result.Error = kafka.NotLeaderOrFollower
	}
	if version < 16 {
		result.Leader, result.LeaderEpoch = -1, -1
		return
	}
	if result.LeaderEpoch >= 0 {
		if e, ok := a.endpoint(a.Image(), r.session.peer, result.Leader); ok {
			*endpoints = addEndpoint(*endpoints, e)
		}
	}
}
