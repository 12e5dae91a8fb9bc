package api_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (p *peer) editPolicy(op kmsg.IncrementalAlterConfigOp, rule, value string) {
	p.t.Helper()
	req := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "topic.policy." + rule, Op: op, Value: &value}},
	}}}
	if result := p.call(req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0]; result.ErrorCode != 0 {
		p.t.Fatalf("%s: %s", value, *result.ErrorMessage)
	}
}

// A stored bound with a unit would refuse every topic.
func TestBoundsAreStoredAsPlainNumbers(t *testing.T) {
	admin, _ := startAuthorized(t)
	admin.editPolicy(kmsg.IncrementalAlterConfigOpSet, "configs", "retention.ms=..1d")
	admin.editPolicy(kmsg.IncrementalAlterConfigOpAppend, "configs", "max.message.bytes=..8MiB")
	admin.editPolicy(kmsg.IncrementalAlterConfigOpSubtract, "configs", "retention.ms=..24h")
	admin.createTopic("t", 1, "max.message.bytes", "8388608")
}

func TestAdoptionLiftsGuardsOnlyWithAlterOnTheCluster(t *testing.T) {
	admin, alice := startAuthorized(t)
	admin.createTopic("t", 1)
	admin.createTopic("t-keyed", 1, "key.index.enable", "true")
	admin.editPolicy(kmsg.IncrementalAlterConfigOpSet, "partitions", "..2")
	adopt := func(topic string, count int32) int16 {
		req := &kmsg.CreatePartitionsRequest{Version: 3, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: count}}}
		wire.SetTag(&req.Topics[0].UnknownTags, wire.AdoptEpochTag, wire.AdoptEpochStep)
		return alice.call(req).(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode
	}
	setACLs(t, admin, grants{"Alter Topic"})
	want(t, "within the policy", adopt("t", 2), kafka.None)
	want(t, "beyond the policy", adopt("t", 3), kafka.ClusterAuthorizationFailed)
	want(t, "with a key index", adopt("t-keyed", 2), kafka.ClusterAuthorizationFailed)
	setACLs(t, admin, grants{"Alter Topic", "Alter Cluster"})
	want(t, "beyond the policy, with the permission", adopt("t", 3), kafka.None)
	want(t, "with a key index, with the permission", adopt("t-keyed", 2), kafka.None)
}
