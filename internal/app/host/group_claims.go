package host

import (
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// maxClaimProblems limits the report, because any ACL can name another issuer.
const maxClaimProblems = 10

// groupClaimProblems reports the issuers whose groups have permissions, although this node reads only the groups of other
// issuers. The cluster already reports a node that reads none.
func (h *Host) groupClaimProblems() (problems []wire.HostProblem) {
	static := h.Config.Static
	if !static.ReadsGroups() {
		return nil
	}
	unread := map[string]string{} // a group for each issuer
	h.Node.Image().GroupRules(func(group string) {
		issuer := ""
		if h.logins.reserved.Issuers {
			issuer = auth.IssuerOf(group)
		}
		if _, seen := unread[issuer]; !seen {
			unread[issuer] = group
		}
	})
	maps.DeleteFunc(unread, func(issuer, _ string) bool { return static.ReadsGroupsOf(issuer) })
	for _, issuer := range slices.Sorted(maps.Keys(unread))[:min(len(unread), maxClaimProblems)] {
		key := config.IssuerKey(issuer, config.GroupsClaim)
		problems = append(problems, wire.HostProblem{Kind: "issuer_groups_ignored", Name: issuer,
			State: "ignores the permissions", Detail: "of Group:" + unread[issuer],
			Cause:  "It reads no groups from that issuer's tokens, so their users escape what is denied to their groups.",
			Remedy: "Check the group's name, and set " + key + " on all nodes. Or remove the ACLs and role members for such groups."})
	}
	return problems
}
