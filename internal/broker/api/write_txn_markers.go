package api

import (
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleWriteTxnMarkers ends transactions in the partitions that this node leads (KIP-98). Transaction coordinators
// send this request. Administrators send it to abort a transaction that no coordinator will end (KIP-664).
func handleWriteTxnMarkers(a *API, r *request) {
	req := r.body.(*kmsg.WriteTxnMarkersRequest)
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	mayWrite := r.session.mayActAsNode() || r.mayUseCluster(auth.Alter)
	var pending atomic.Int64
	pending.Store(1) // delays the response until the loop has started all writes
	done := func() {
		if pending.Add(-1) == 0 {
			r.reply(resp)
		}
	}
	for i := range req.Markers {
		marker := kmsg.NewWriteTxnMarkersResponseMarker()
		marker.ProducerID = req.Markers[i].ProducerID
		for _, t := range req.Markers[i].Topics {
			partitions := distinct(t.Partitions, func(number *int32) int32 { return *number })
			topic := kmsg.NewWriteTxnMarkersResponseMarkerTopic()
			topic.Topic, topic.Partitions = t.Topic, make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(partitions))
			for n, number := range partitions {
				result := &topic.Partitions[n]
				result.Partition = number
				if !mayWrite {
					result.ErrorCode = kafka.ClusterAuthorizationFailed.Code()
					continue
				}
				pending.Add(1)
				a.writeMarker(&req.Markers[i], t.Topic, number, func(code kafka.ErrorCode) {
					result.ErrorCode = code.Code()
					done()
				})
			}
			marker.Topics = append(marker.Topics, topic)
		}
		resp.Markers = append(resp.Markers, marker)
	}
	done()
}

func (a *API) writeMarker(m *kmsg.WriteTxnMarkersRequestMarker, topic string, number int32, done func(kafka.ErrorCode)) {
	producer := kafka.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch}
	marker := record.Marker{Commit: m.Committed, CoordinatorEpoch: m.CoordinatorEpoch}
	if topic == kafka.GroupMetadataTopic {
		a.Groups.WriteMarker(number, producer, marker, m.TransactionVersion, a.limitMarker(done))
		return
	}
	p := a.Replicas.TopicNamed(topic).Partition(number)
	if p == nil {
		done(kafka.UnknownTopicOrPartition)
		return
	}
	p.AppendMarker(producer, marker, m.TransactionVersion, done)
}

// limitMarker returns a callback that passes the group coordinator's result to done. If the callback is not called
// within replica.MarkerTimeout, done is called with REQUEST_TIMED_OUT. The coordinator itself may keep waiting for the
// marker to be committed.
func (a *API) limitMarker(done func(kafka.ErrorCode)) func(kafka.ErrorCode) {
	var once sync.Once
	stop := a.timers.After(replica.MarkerTimeout, func() { once.Do(func() { done(kafka.RequestTimedOut) }) })
	return func(code kafka.ErrorCode) {
		once.Do(func() {
			stop()
			done(code)
		})
	}
}
