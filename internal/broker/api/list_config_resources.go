package api

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleListConfigResources lists the resources that have configs (KIP-1142). Version 0 lists only client metrics.
func handleListConfigResources(a *API, r *request) {
	req := r.body.(*kmsg.ListConfigResourcesRequest)
	// Roles need the same permission as ACLs, so that a client that may change them can also find them.
	listsRoles := slices.Equal(req.ResourceTypes, []int8{int8(metadata.RoleResource)})
	mayListRoles := listsRoles && r.sees(auth.Describe, auth.Cluster, auth.ClusterName)
	if !mayListRoles && r.refused(auth.DescribeConfigs, auth.Cluster, auth.ClusterName) {
		return
	}
	resp := kmsg.NewPtrListConfigResourcesResponse()
	image := a.Image()
	types := uniqueTypes(req.ResourceTypes)
	if req.Version == 0 {
		types = []int8{int8(metadata.ClientMetricsResource)}
	} else if len(types) == 0 {
		types = []int8{int8(metadata.TopicResource), int8(metadata.BrokerResource), brokerLoggerResource, int8(metadata.ClientMetricsResource), int8(metadata.GroupResource)}
	}
	add := func(kind int8, name string) {
		c := kmsg.NewListConfigResourcesResponseConfigResource()
		c.Type, c.Name = kind, name
		resp.ConfigResources = append(resp.ConfigResources, c)
	}
	for _, kind := range types {
		switch kind {
		case int8(metadata.TopicResource):
			image.Topics(func(t *metadata.Topic) bool { add(kind, t.Name); return true })
		case int8(metadata.BrokerResource), brokerLoggerResource:
			image.Brokers(func(b *metadata.Broker) bool { add(kind, strconv.Itoa(int(b.ID))); return true })
		case int8(metadata.ClientMetricsResource), int8(metadata.GroupResource), int8(metadata.RoleResource):
			image.ConfiguredResources(metadata.ResourceType(kind), func(name string, _ *metadata.Configs) bool { add(kind, name); return true })
		default:
			resp.ErrorCode, resp.ConfigResources = kafka.UnsupportedVersion.Code(), nil
			r.reply(resp)
			return
		}
	}
	r.reply(resp)
}

// uniqueTypes removes duplicate resource types. Otherwise, each duplicate would add all resources of that type to the
// response again.
func uniqueTypes(types []int8) (unique []int8) {
	var seen [256]bool
	for _, kind := range types {
		if !seen[uint8(kind)] {
			seen[uint8(kind)], unique = true, append(unique, kind)
		}
	}
	return unique
}
