package api_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// joinConsumerGroup joins group g using the consumer protocol. It waits until the coordinator is ready.
func (p *peer) joinConsumerGroup() *kmsg.ConsumerGroupHeartbeatResponse {
	p.t.Helper()
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorKeys = 4, []string{"g"}
	p.call(find)
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, "g", "m", 60_000
	req.SubscribedTopicNames, req.Topics = []string{"t"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for {
		resp := p.call(req).(*kmsg.ConsumerGroupHeartbeatResponse)
		switch kafka.ErrorCode(resp.ErrorCode) {
		case kafka.CoordinatorLoadInProgress, kafka.NotCoordinator: // the connection deadline bounds the retries
			time.Sleep(time.Millisecond)
		default:
			return resp
		}
	}
}

func setConfig(kind kmsg.ConfigResourceType, name, key, value string) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kind, name
	resource.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}
	req.Resources = append(req.Resources, resource)
	return req
}

func TestConsumerGroupHasItsOwnConfigs(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	p.createTopic("t", 2)
	for _, test := range []struct {
		key, value string
		code       kafka.ErrorCode
	}{
		{"consumer.heartbeat.interval.ms", "7000", kafka.None},
		{"consumer.heartbeat.interval.ms", "4000", kafka.InvalidConfig}, // less than group.consumer.min.heartbeat.interval.ms
		{"consumer.session.timeout.ms", "x", kafka.InvalidConfig},
		{"consumer.nonsense", "1", kafka.InvalidConfig},
	} {
		resp := p.call(setConfig(kmsg.ConfigResourceTypeGroupConfig, "g", test.key, test.value)).(*kmsg.IncrementalAlterConfigsResponse)
		want(t, test.key+"="+test.value, resp.Resources[0].ErrorCode, test.code)
	}
	joined := p.joinConsumerGroup()
	if joined.ErrorCode != 0 || joined.HeartbeatIntervalMillis != 7000 || joined.Assignment == nil || len(joined.Assignment.Topics) != 1 {
		t.Errorf("joined: %+v", joined)
	}
}

func TestConsumerProtocolNeedsGroupVersion(t *testing.T) {
	p := connect(t, gregortest.Start(t))
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.Version, req.TimeoutMillis = 1, 5000
	req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "group.version", MaxVersionLevel: 0, UpgradeType: 2}}
	want(t, "disable group.version", p.call(req).(*kmsg.UpdateFeaturesResponse).ErrorCode, kafka.None)
	want(t, "heartbeat", p.joinConsumerGroup().ErrorCode, kafka.UnsupportedVersion)
	describe := kmsg.NewPtrConsumerGroupDescribeRequest()
	describe.Groups = []string{"g"}
	want(t, "describe", p.call(describe).(*kmsg.ConsumerGroupDescribeResponse).Groups[0].ErrorCode, kafka.UnsupportedVersion)
}
