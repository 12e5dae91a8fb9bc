package diagnose

import "github.com/gregorhq/gregor/internal/protocol/wire"

// wildcardGroup reports the ACLs for Group:*.
func (s *Snapshot) wildcardGroup(setting wire.IgnoredSetting) *Problem {
	p := s.problem("acl_never_matches/group", Warning, Subject{"cluster", ""}, Count(setting.Count, "ACL")+" for Group:* ",
		Verb(setting.Count, "never matches", "never match"), "")
	p.Kind, p.Cause = "acl_never_matches", "There is no wildcard for groups, so such an ACL neither allows nor denies anything."
	p.remedy(Remedy{Text: "Create ACLs for User:* or for each group, and remove those for Group:*.",
		Command: Command("user", "revoke", "Group:*", "--all")})
	return p
}

// ignoredGroups reports the nodes that read no groups from tokens, although ACLs or roles name groups.
func (s *Snapshot) ignoredGroups(setting wire.IgnoredSetting) *Problem {
	nodes := Verb(setting.Count, "node ", "nodes ") + Names(setting.Names)
	if setting.Count > len(setting.Names) {
		nodes = Count(setting.Count, "node")
	}
	p := s.problem("user_groups_ignored", Warning, Subject{"cluster", ""}, "Permissions for groups ",
		"have no effect on "+nodes, "")
	p.Cause = "ACLs or roles name groups, but a node without a groups claim reads no groups from " +
		"tokens. Its clients escape what is denied to their groups, and lack what is allowed to them."
	p.remedy(Remedy{Text: "Set sasl.oauthbearer.groups.claim.name on each node. " +
		"Or remove the ACLs and the role members that name groups."})
	return p
}
