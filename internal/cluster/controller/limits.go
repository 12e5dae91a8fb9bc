package controller

import (
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Limits returns how far the metadata is from the limits that this controller enforces while it is active.
func (c *Controller) Limits(image *metadata.Image) (all []wire.Limit) {
	add := func(name, what string, used, limit int, remedy string) {
		all = append(all, wire.Limit{Name: name, What: what, Used: int64(used), Max: int64(limit), Cluster: true,
			Effect: "At the limit, the cluster rejects further ones.", Remedy: remedy})
	}
	if limit := c.options.maxPartitions(); limit > 0 {
		add("partitions", "partitions", image.PartitionCount(), limit, "Delete unused topics, or give all nodes more memory.")
	}
	add("acls", "ACLs", image.ACLCount(), maxACLs, "Replace ACLs with prefixed ones, or with roles.")
	add("users", "users", image.UserCount(), maxUsers, "Delete unused users.")
	add("quotas", "entities with quotas", image.QuotaEntityCount(), maxQuotaEntities, "Replace quotas with a default quota.")

	roles, mostMembers := 0, 0
	image.ConfiguredResources(metadata.RoleResource, func(_ string, members *metadata.Configs) bool {
		roles++
		mostMembers = max(mostMembers, members.Len())
		return true
	})
	add("roles", "roles", roles, maxRoles, "Delete unused roles.")
	add("role_members", "members of one role", mostMembers, maxConfigs, "Split the largest role, or give it a group of users.")

	tokens, mostTokens, byUser := 0, 0, map[auth.Principal]int{}
	for t := range image.Tokens {
		tokens += tokenWeight(t)
		byUser[t.Requester] += tokenWeight(t)
		mostTokens = max(mostTokens, byUser[t.Requester])
	}
	const expire = "Expire unused tokens, or request them with a shorter lifetime."
	add("delegation_tokens", "delegation tokens", tokens, maxTokens, expire)
	add("delegation_tokens_per_user", "delegation tokens of one user", mostTokens, maxTokensPerUser, expire)
	return all
}

// maxPartitions returns 0 if there is no limit.
func (o *Options) maxPartitions() int {
	if o.MaxPartitions == nil {
		return 0
	}
	return o.MaxPartitions()
}
