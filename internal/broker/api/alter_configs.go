package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleAlterConfigs replaces all configs of a resource (KIP-133).
func handleAlterConfigs(a *API, r *request) {
	req := *r.body.(*kmsg.AlterConfigsRequest)
	var refused []kmsg.AlterConfigsResponseResource
	repeated := repeats(a, req.Resources, func(c *kmsg.AlterConfigsRequestResource) configResource {
		return configResource{c.ResourceType, c.ResourceName}
	})
	operation := func(c *kmsg.AlterConfigsRequestResource) auth.Operation {
		if _, set := a.Image().Config(metadata.ResourceType(c.ResourceType), c.ResourceName, authorizerMode); set {
			return auth.Alter // the request replaces all configs of the resource, so it changes or removes authorizer.mode
		}
		return changes(c.Configs, func(one *kmsg.AlterConfigsRequestResourceConfig) string { return one.Name })
	}
	req.Resources = permitted(a, req.Resources, func(c *kmsg.AlterConfigsRequestResource) bool {
		return repeated(c) || r.checkConfigs(operation(c), c.ResourceType, c.ResourceName) == kafka.None
	}, func(c *kmsg.AlterConfigsRequestResource) {
		refused = append(refused, kmsg.AlterConfigsResponseResource{ResourceType: c.ResourceType, ResourceName: c.ResourceName, ErrorCode: refusedConfigs(c.ResourceType)})
	})
	var letters letterTopics
	for _, c := range req.Resources {
		for _, one := range c.Configs {
			letters.note(c.ResourceType, c.ResourceName, one.Name, one.Value)
		}
	}
	a.Controller.AlterConfigsAs(r.actor(), &req, func(resp *kmsg.AlterConfigsResponse) {
		for _, c := range resp.Resources {
			letters.result(c.ResourceType, c.ResourceName, c.ErrorCode)
		}
		resp.Resources = append(resp.Resources, refused...)
		letters.reply(r, req.ValidateOnly, resp)
	})
}
