package api

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/kafka"
)

// handleDescribeClientQuotas always reports no quotas, because clients cannot set any. The kafka-configs tool needs
// this API to describe users.
func handleDescribeClientQuotas(_ *API, r *request) {
	req := r.body.(*kmsg.DescribeClientQuotasRequest)
	resp := kmsg.NewPtrDescribeClientQuotasResponse()
	resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{}
	if code, text := checkQuotaFilter(req.Components); code != kafka.None {
		resp.ErrorCode, resp.ErrorMessage, resp.Entries = code.Code(), message(text), nil
	}
	r.reply(resp)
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
		case !slices.Contains([]string{"user", "client-id", "ip"}, c.EntityType):
			return kafka.UnsupportedVersion, fmt.Sprintf("unknown entity type %.40q", c.EntityType)
		case c.MatchType < 0 || c.MatchType > 2:
			return kafka.InvalidRequest, fmt.Sprintf("unknown match type %d", c.MatchType)
		case (c.MatchType == kmsg.QuotasMatchTypeExact) != (c.Match != nil):
			return kafka.InvalidRequest, "a name is required for an exact match and not allowed for other match types"
		}
		types = append(types, c.EntityType)
	}
	if len(types) > 1 && slices.Contains(types, "ip") {
		return kafka.InvalidRequest, "entity type ip cannot be combined with other entity types"
	}
	return kafka.None, ""
}
