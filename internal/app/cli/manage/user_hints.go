package manage

// These notices point out rules that do less than they seem to. None of them refuses a command, because such names can be meant.

import (
	"strings"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// noteTypeInName is for a principal such as User:User:ann, from someone who has typed the principal in place of the name.
func noteTypeInName(s *command.Session, principal string) {
	name, isUser := strings.CutPrefix(principal, auth.Anonymous.Type+":")
	kind, rest, _ := strings.Cut(name, ":")
	var meant string
	switch {
	case !isUser || rest == "":
		return
	case strings.EqualFold(kind, auth.Anonymous.Type):
		meant = rest
	case strings.EqualFold(kind, auth.GroupType) && kind != auth.GroupType:
		meant = auth.GroupPrincipal(rest).String()
	default:
		return
	}
	s.Notice("warning: this applies only to a user whose whole name is %q; did you mean %s?", name, shellWord(meant))
}

// noteClusterRights is for a denial that a right on the cluster gets around, as in Kafka.
func noteClusterRights(s *command.Session, g admin.Grant) {
	for _, r := range g.Others {
		if r.FollowsFromCluster() {
			onCluster := admin.Right{Operation: r.Operation, Resource: auth.Cluster, Name: auth.ClusterName}
			s.Notice("warning: whoever has the right %s, as admins do, escapes the denial of %s; deny that right too", onCluster, r)
		}
	}
}

// maxExplainedNeeds limits the requests of noteDenials.
const maxExplainedNeeds = 20

// noteDenials names the denials that a grant would not lift. The cluster does not know the user's groups, so those of all
// groups count.
func noteDenials(s *command.Session, user string, needs []admin.Need) {
	client := auth.Client{Principal: auth.Principal{Type: auth.Anonymous.Type, Name: user}, Groups: auth.UnknownGroups}
	for _, need := range needs[:min(len(needs), maxExplainedNeeds)] {
		r := need.Right()
		d, err := s.Admin.Access.Decide(s.Ctx, client, r.Operation, r.Resource, r.Name)
		if err != nil {
			s.Notice("rules that deny these rights were not checked: %v", err)
			return
		}
		for _, a := range d.ACLs {
			covers := a.Operation == r.Operation.String() || a.Operation == auth.AllOperations.String()
			if a.Permission == auth.Deny.String() && covers {
				s.Notice("%s is denied to %s; if that includes the user, no grant helps", r, command.Cell(a.Principal))
			}
		}
	}
}
