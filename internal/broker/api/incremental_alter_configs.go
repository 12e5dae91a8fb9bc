package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleIncrementalAlterConfigs changes individual configs of a resource (KIP-339).
func handleIncrementalAlterConfigs(a *API, r *request) {
	req := *r.body.(*kmsg.IncrementalAlterConfigsRequest)
	if altersLoggers(&req) {
		a.alterLoggers(r, &req)
		return
	}
	var refused []kmsg.IncrementalAlterConfigsResponseResource
	repeated := repeats(a, req.Resources, func(c *kmsg.IncrementalAlterConfigsRequestResource) configResource {
		return configResource{c.ResourceType, c.ResourceName}
	})
	req.Resources = permitted(a, req.Resources, func(c *kmsg.IncrementalAlterConfigsRequestResource) bool {
		return repeated(c) || r.checkConfigs(changes(c.Configs, func(one *kmsg.IncrementalAlterConfigsRequestResourceConfig) string { return one.Name }), c.ResourceType, c.ResourceName) == kafka.None
	}, func(c *kmsg.IncrementalAlterConfigsRequestResource) {
		refused = append(refused, kmsg.IncrementalAlterConfigsResponseResource{ResourceType: c.ResourceType, ResourceName: c.ResourceName, ErrorCode: refusedConfigs(c.ResourceType)})
	})
	var letters letterTopics
	for _, c := range req.Resources {
		for _, one := range c.Configs {
			if one.Op == kmsg.IncrementalAlterConfigOpSet {
				letters.note(c.ResourceType, c.ResourceName, one.Name, one.Value)
			}
		}
	}
	a.Controller.IncrementalAlterConfigsAs(r.actor(), &req, func(resp *kmsg.IncrementalAlterConfigsResponse) {
		for _, c := range resp.Resources {
			letters.result(c.ResourceType, c.ResourceName, c.ErrorCode)
		}
		resp.Resources = append(resp.Resources, refused...)
		letters.reply(r, req.ValidateOnly, resp)
	})
}
