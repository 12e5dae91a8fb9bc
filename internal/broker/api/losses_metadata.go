package api

import (
	"bytes"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file reports the producers that never send a batch, because Metadata refuses their topic.

// likelyProducer returns the client of a Metadata request that names topics. It returns nil for one that looks like a consumer,
// which loses nothing by waiting. Only the connection's goroutine may call it.
func (r *request) likelyProducer(req *kmsg.MetadataRequest) *usage.Meter {
	used := &r.session.usedAPIs
	writes := used[kmsg.Produce] || used[kmsg.InitProducerID]
	reads := used[kmsg.Fetch] || used[kmsg.FindCoordinator] || bytes.HasPrefix(r.header.ClientID, []byte("consumer-"))
	if wantsAllTopics(req) || reads && !writes {
		return nil
	}
	return r.receipt.meter
}

// noteRefusedTopics counts the topics that a response refuses. refuseByPolicy counts its own, because it has the reasons.
func (a *API) noteRefusedTopics(producer *usage.Meter, req *kmsg.MetadataRequest, resp *kmsg.MetadataResponse) {
	asksForCreation := req.Version < 4 || req.AllowAutoTopicCreation
	image := a.Image()
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if t.ErrorCode == 0 || t.Topic == nil || kafka.IsInternal(*t.Topic) {
			continue
		}
		m := usage.Mishap{Topic: *t.Topic, Missing: image.Topic(*t.Topic) == nil}
		switch code := kafka.ErrorCode(t.ErrorCode); {
		case m.Missing && !asksForCreation: // this is how clients wait for a topic, or check that it is gone
			continue
		case code == kafka.TopicAuthorizationFailed:
			m.Reason, m.Echoed = diagnose.LossLookupDenied, asksForCreation
		case code == kafka.InvalidTopicException:
			m.Reason = wire.LossName
		case code != kafka.UnknownTopicOrPartition, !asksForCreation:
			continue
		case !a.Layers(image, "").Bool("auto.create.topics.enable"):
			m.Reason = wire.LossCreationOff
		case a.Replicas.HasStrays(m.Topic):
			m.Reason, m.Detail = wire.LossNotCreated, "a node has records of an earlier topic with this name"
		default:
			continue
		}
		a.noteMishap(producer, m)
	}
}

// noteNotCreated counts the topics that the controller has refused to create for a producer.
func (a *API) noteNotCreated(producer *usage.Meter, resp *kmsg.CreateTopicsResponse) {
	for _, t := range resp.Topics {
		m := usage.Mishap{Topic: t.Topic, Missing: true, Reason: wire.LossNotCreated}
		switch kafka.ErrorCode(t.ErrorCode) {
		case kafka.InvalidTopicException: // the message can name a topic that a user may not describe
			m.Reason = wire.LossName
		case kafka.PolicyViolation, kafka.InvalidReplicationFactor, kafka.InvalidPartitions, kafka.InvalidConfig:
			if t.ErrorMessage != nil {
				m.Detail = *t.ErrorMessage
			}
		default:
			continue
		}
		a.noteMishap(producer, m)
	}
}
