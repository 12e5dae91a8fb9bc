package api

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/quota"
)

// quotaEntrySize is the estimated size of an entry in the response, in addition to its names.
const quotaEntrySize = 300

// handleDescribeClientQuotas lists the entities that match a filter, with their quotas (KIP-546).
func handleDescribeClientQuotas(a *API, r *request) {
	req := r.body.(*kmsg.DescribeClientQuotasRequest)
	resp := kmsg.NewPtrDescribeClientQuotasResponse()
	if code, text := checkQuotaFilter(req.Components); code != kafka.None {
		resp.ErrorCode, resp.ErrorMessage = code.Code(), message(text)
		r.reply(resp)
		return
	}
	image, size := a.Committed(), int64(0)
	image.ConfiguredResources(metadata.QuotaResource, func(name string, _ *metadata.Configs) bool {
		size += quotaEntrySize + 2*int64(len(name))
		return true
	})
	if !r.reserve(size) {
		return
	}
	a.build(size, func() {
		resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
		image.ConfiguredResources(metadata.QuotaResource, func(name string, c *metadata.Configs) bool {
			if entity := quota.ParseEntity(name); matchesQuotaFilter(req, entity) {
				resp.Entries = append(resp.Entries, quotaEntry(entity, c))
			}
			return true
		})
		r.reply(resp)
	})
}

func matchesQuotaFilter(req *kmsg.DescribeClientQuotasRequest, entity quota.Entity) bool {
	for _, want := range req.Components {
		if !slices.ContainsFunc(entity, func(c quota.Component) bool {
			switch {
			case c.Type != want.EntityType:
				return false
			case want.MatchType == kmsg.QuotasMatchTypeExact:
				return c.Name != nil && *c.Name == *want.Match
			}
			return want.MatchType == kmsg.QuotasMatchTypeAny || c.Name == nil
		}) {
			return false
		}
	}
	return !req.Strict || len(entity) == len(req.Components)
}

func quotaEntry(entity quota.Entity, c *metadata.Configs) (entry kmsg.DescribeClientQuotasResponseEntry) {
	for _, part := range entity {
		entry.Entity = append(entry.Entity, kmsg.DescribeClientQuotasResponseEntryEntity{Type: part.Type, Name: part.Name})
	}
	for key, text := range c.All {
		value, _ := strconv.ParseFloat(text, 64) // cannot fail: the controller wrote this text
		entry.Values = append(entry.Values, kmsg.DescribeClientQuotasResponseEntryValue{Key: key, Value: value})
	}
	return entry
}

// checkQuotaFilter returns an error if a quota filter is invalid.
func checkQuotaFilter(components []kmsg.DescribeClientQuotasRequestComponent) (code kafka.ErrorCode, text string) {
	var types []string
	for _, c := range components {
		switch {
		case c.EntityType == "":
			return kafka.InvalidRequest, "empty entity type"
		case slices.Contains(types, c.EntityType):
			return kafka.InvalidRequest, fmt.Sprintf("the filter contains entity type %s more than once", c.EntityType)
		case !slices.Contains([]string{quota.User, quota.ClientID, quota.IP}, c.EntityType):
			return kafka.UnsupportedVersion, fmt.Sprintf("unknown entity type %.40q", c.EntityType)
		case c.MatchType < 0 || c.MatchType > 2:
			return kafka.InvalidRequest, fmt.Sprintf("unknown match type %d", c.MatchType)
		case (c.MatchType == kmsg.QuotasMatchTypeExact) != (c.Match != nil):
			return kafka.InvalidRequest, "a name is required for an exact match and not allowed for other match types"
		}
		types = append(types, c.EntityType)
	}
	if len(types) > 1 && slices.Contains(types, quota.IP) {
		return kafka.InvalidRequest, "entity type ip cannot be combined with other entity types"
	}
	return kafka.None, ""
}

// handleAlterClientQuotas sets and removes client quotas (KIP-546).
func handleAlterClientQuotas(a *API, r *request) {
	a.Controller.AlterClientQuotas(r.body.(*kmsg.AlterClientQuotasRequest), func(resp *kmsg.AlterClientQuotasResponse) { r.replyApplied(resp) })
}
