package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// policyLogMs is the least time between two lines about a refused automatic creation, which clients repeat.
const policyLogMs = 10_000

// refuseByPolicy returns the missing topics that the controller would create, and gives the others POLICY_VIOLATION.
func (a *API) refuseByPolicy(producer *usage.Meter, resp *kmsg.MetadataResponse, missing []string) []string {
	image := a.Image()
	l := a.Layers(image, "")
	policy := config.ReadPolicy(l.String)
	if policy.IsEmpty() {
		return missing
	}
	partitions, replicas := a.Controller.TopicDefaults(image)
	refused := map[string]error{}
	missing = slices.DeleteFunc(missing, func(name string) bool {
		refused[name] = policy.CheckTopic(name, partitions, replicas, l.TopicString)
		if err := refused[name]; err != nil {
			a.noteMishap(producer, usage.Mishap{Topic: name, Missing: true, Reason: wire.LossPolicy, Detail: err.Error()})
		}
		return refused[name] != nil
	})
	a.reportRefused(resp, refused, kafka.PolicyViolation, "a policy keeps a topic from being created automatically")
	return missing
}

// refuseCaseCollisions is like refuseByPolicy for the names that a node's disk cannot tell from those of existing topics.
func (a *API) refuseCaseCollisions(resp *kmsg.MetadataResponse, missing []string) []string {
	refused := controller.CaseCollisions(a.Image(), missing)
	a.reportRefused(resp, refused, kafka.InvalidTopicException, "cannot create a topic automatically")
	return slices.DeleteFunc(missing, func(name string) bool { return refused[name] != nil })
}

// reportRefused gives an error code to missing topics. Metadata has no room for the reason, so that goes to the log.
func (a *API) reportRefused(resp *kmsg.MetadataResponse, refused map[string]error, code kafka.ErrorCode, warning string) {
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if t.ErrorCode != kafka.UnknownTopicOrPartition.Code() || t.Topic == nil || refused[*t.Topic] == nil {
			continue
		}
		t.ErrorCode = code.Code()
		if period := a.Runtime.Now().UnixMilli() / policyLogMs; a.policyLogged.Swap(period) != period {
			a.Logger.Warn(warning, "topic", *t.Topic, "reason", refused[*t.Topic])
		}
	}
}
