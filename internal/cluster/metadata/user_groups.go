package metadata

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// These features have only level 0.
const (
	// GroupsFeature is advertised by the brokers that apply the ACLs of groups, and can read a delegation token with groups.
	GroupsFeature = "user.groups"
	// GroupClaimFeature is advertised by the brokers that are configured to read groups from OAuth tokens.
	GroupClaimFeature = "user.groups.claim"
)

// ReadsGroups reports whether the broker has GroupClaimFeature.
func (b *Broker) ReadsGroups() bool {
	return slices.Contains(b.Features, FeatureRange{Name: GroupClaimFeature})
}

// ReadsGroups reports whether any broker reads groups from OAuth tokens.
func (i *Image) ReadsGroups() (reads bool) {
	i.Brokers(func(b *Broker) bool {
		reads = b.ReadsGroups()
		return !reads
	})
	return reads
}

// GroupRuleCount returns the number of ACLs and role memberships that name a group other than auth.WildcardGroup.
func (i *Image) GroupRuleCount() (n int) {
	i.GroupRules(func(string) { n++ })
	return n
}

// GroupRules calls visit with the group of each such ACL and membership.
func (i *Image) GroupRules(visit func(group string)) {
	i.ACLs(func(a *auth.ACL) bool {
		if a.NamesGroup() {
			visit(strings.TrimPrefix(a.Principal, auth.GroupType+":"))
		}
		return true
	})
	i.Memberships(func(m auth.Membership) {
		if m.Member.Type == auth.GroupType {
			visit(m.Member.Name)
		}
	})
}

// RolesOf returns the roles that a user has by itself or through its groups, in name order.
func (i *Image) RolesOf(user auth.Principal, groups auth.Groups) (roles []string) {
	members := map[auth.Principal]bool{user: true}
	for name := range groups.All {
		members[auth.GroupPrincipal(name)] = true
	}
	i.Memberships(func(m auth.Membership) {
		if members[m.Member] {
			roles = append(roles, m.Role)
		}
	})
	slices.Sort(roles)
	return slices.Compact(roles)
}
