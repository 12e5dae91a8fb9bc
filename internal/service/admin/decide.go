package admin

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// Decision is the result of checking a user's operation against the ACLs.
type Decision struct {
	Allowed bool  `json:"allowed"`
	ACLs    []ACL `json:"acls"` // all ACLs that apply to the user and the resource
	// OtherGroups are the groups that the question left out, and whose ACLs or roles cover the resource. The answer may be
	// different for a user who has one of them.
	OtherGroups []string `json:"other_groups,omitempty"`

	applies map[auth.ACL]bool
}

// Includes reports whether an ACL is among d.ACLs.
func (d *Decision) Includes(a *auth.ACL) bool { return d.applies[*a] }

// Subject returns the client that a question about permissions is for. name is as for ParseMember. A group stands for a
// user who has that group, and no rules of its own.
func Subject(name string, groups []string) (client auth.Client, err error) {
	client.Principal = ParseMember(name)
	var names []string
	for _, group := range groups {
		names = append(names, strings.TrimPrefix(group, groupPrefix))
	}
	if client.Principal.Type == auth.GroupType {
		names = append(names, client.Principal.Name)
		client.Principal = ParseMember("*")
	}
	if len(names) > 0 {
		client.Groups, err = auth.NewGroups(names...)
	}
	return client, err
}

// Decide determines whether the ACLs allow a client to perform an operation on a resource. ACLs that are limited to
// certain hosts do not affect Decision.Allowed. Decide does not take the cluster's super users into account.
func (c *AccessClient) Decide(ctx context.Context, client auth.Client, o auth.Operation, resource auth.ResourceType, name string) (
	*Decision, error,
) {
	d, err := c.decide(ctx, client, o, resource, name)
	if err != nil || d.Allowed || !(Right{o, resource, name}).FollowsFromCluster() {
		return d, err
	}
	onCluster, err := c.decide(ctx, client, o, auth.Cluster, auth.ClusterName)
	if err != nil || onCluster.Allowed {
		return onCluster, err
	}
	return d, nil
}

// FollowsFromCluster reports whether the same right on the cluster is enough, even against a denial for the resource.
func (r Right) FollowsFromCluster() bool {
	return r.Resource == auth.Topic && (r.Operation == auth.Create || r.Operation == auth.Delete)
}

func (c *AccessClient) decide(ctx context.Context, client auth.Client, o auth.Operation, resource auth.ResourceType, name string) (
	*Decision, error,
) {
	stored, err := c.covering(ctx, resource, name)
	if err != nil {
		return nil, err
	}
	memberships, err := c.memberships(ctx)
	if err != nil {
		return nil, err
	}
	var changes []auth.Change
	for _, m := range memberships {
		changes = append(changes, auth.Change{Membership: m})
	}
	for _, a := range stored {
		changes = append(changes, auth.Change{ACL: a})
	}
	decides := auth.NewAuthorizer(auth.Config{}, nil)
	decides.Apply(changes, 1)

	d := &Decision{Allowed: decides.Authorize(client, o, resource, name), ACLs: []ACL{}, applies: map[auth.ACL]bool{}}
	covering := append(builtInACLs(resource), stored...)
	for _, a := range covering {
		if decides.Names(&a, client) {
			d.ACLs = append(d.ACLs, readable(&a))
			d.applies[a] = true
		}
	}
	own := client.Groups.Names()
	d.OtherGroups = slices.DeleteFunc(groupsIn(covering, memberships), func(group string) bool { return slices.Contains(own, group) })
	return d, nil
}

// covering returns the stored ACLs that cover a resource.
func (c *AccessClient) covering(ctx context.Context, resource auth.ResourceType, name string) (acls []auth.ACL, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourceName, req.ResourcePatternType = kmsg.ACLResourceType(resource), &name, kmsg.ACLResourcePatternTypeMatch
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, c.kafka)
	if err == nil {
		err = codeError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, explainACLs(Explain(err, ""))
	}
	for _, r := range resp.Resources {
		for _, e := range r.ACLs {
			acls = append(acls, aclOf(r, e))
		}
	}
	return acls, nil
}

// builtInACLs returns the ACLs of the built-in roles for a resource type.
func builtInACLs(resource auth.ResourceType) (acls []auth.ACL) {
	for _, role := range slices.Sorted(maps.Keys(auth.BuiltInRoles)) {
		acls = append(acls, auth.BuiltInRoles[role]...)
	}
	return slices.DeleteFunc(acls, func(a auth.ACL) bool { return a.Type != resource })
}

// groupsIn returns the groups that the ACLs name, directly or through a role, in name order.
func groupsIn(acls []auth.ACL, memberships []auth.Membership) (groups []string) {
	principals := map[string]bool{}
	for _, a := range acls {
		principals[a.Principal] = true
		if a.NamesGroup() {
			groups = append(groups, strings.TrimPrefix(a.Principal, groupPrefix))
		}
	}
	for _, m := range memberships {
		if m.Member.Type == auth.GroupType && principals[auth.RolePrincipal(m.Role).String()] {
			groups = append(groups, m.Member.Name)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}
