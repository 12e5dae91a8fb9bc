package controller

import (
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// A node from before groups accepts the same tokens as the other nodes, but ignores what ACLs deny to their groups. So
// the controller stores no denial for a group while such a node is registered, and does not register one afterwards.

// checkNodesKnowGroups returns an error if a node would ignore the rules for groups. change completes "before you".
func (m *machine) checkNodesKnowGroups(change string) *kafka.Error {
	if apiErr := m.checkLevel(metadata.GroupsFeature, 0, upgrade); apiErr != nil {
		return kafka.Errorf(kafka.UnsupportedVersion, "upgrade all nodes before you %s: %s", change, apiErr.Message)
	}
	return nil
}

// checkGroupACL returns an error if a node would ignore a new denial for a group.
func (m *machine) checkGroupACL(a *auth.ACL) *kafka.Error {
	if !a.NamesGroup() || a.Permission != auth.Deny || m.image().HasACL(a) {
		return nil
	}
	return m.checkNodesKnowGroups("deny something to a group")
}

// checkGroupMember returns an error if a node would ignore a new member of a role, to which ACLs may deny something.
func (m *machine) checkGroupMember(key string) *kafka.Error {
	if member, err := auth.ParsePrincipal(key); err != nil || member.Type != auth.GroupType {
		return nil
	}
	return m.checkNodesKnowGroups("add a group to a role")
}

// checkKnowsGroups returns an error if a broker would ignore rules for groups that other brokers apply.
func (m *machine) checkKnowsGroups(b *metadata.Broker) *kafka.Error {
	if supports(b.Features, metadata.GroupsFeature, 0) || !m.image().ReadsGroups() || m.image().GroupRuleCount() == 0 {
		return nil
	}
	return kafka.Errorf(kafka.UnsupportedVersion, "the cluster has permissions for groups, which node %d would ignore: upgrade it", b.ID)
}
