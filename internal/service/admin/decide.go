package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Decision is the result of checking a user's operation against the ACLs.
type Decision struct {
	Allowed bool  `json:"allowed"`
	ACLs    []ACL `json:"acls"` // all ACLs that apply to the user and the resource
	// OtherGroups are the groups that the question left out, and whose ACLs or roles cover the resource. The answer may be
	// different for a user who has one of them.
	OtherGroups []string `json:"other_groups,omitempty"`
	// Note explains what the ACLs alone do not. It is empty for most decisions.
	Note string `json:"note,omitempty"`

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
	config, err := c.ownership(ctx, resource, name)
	if err != nil {
		return nil, err
	}
	onResource, err := c.covering(ctx, resource, name)
	if err != nil {
		return nil, err
	}
	var onCluster []auth.ACL // they decide who is an admin, and who may create and delete all topics
	if resource != auth.Cluster {
		if onCluster, err = c.covering(ctx, auth.Cluster, auth.ClusterName); err != nil {
			return nil, err
		}
	}
	memberships, err := c.memberships(ctx)
	if err != nil {
		return nil, err
	}
	var changes []auth.Change
	for _, m := range memberships {
		changes = append(changes, auth.Change{Membership: m})
	}
	decides := auth.NewAuthorizer(config, slices.Concat(onResource, onCluster))
	decides.Apply(changes, 1)

	d := &Decision{Allowed: decides.Authorize(client, o, resource, name), ACLs: []ACL{}, applies: map[auth.ACL]bool{}}
	if !d.Allowed && (Right{o, resource, name}).FollowsFromCluster() && decides.AuthorizeByCluster(client, o, name) {
		d.Allowed, resource, name, onResource = true, auth.Cluster, auth.ClusterName, onCluster
	}
	covering := append(builtInACLs(resource, name), onResource...)
	for _, a := range covering {
		if decides.Names(&a, client) && decides.Reaches(&a, client, name) {
			d.ACLs = append(d.ACLs, readable(&a))
			d.applies[a] = true
		}
	}
	own := client.Groups.Names()
	d.OtherGroups = slices.DeleteFunc(groupsIn(covering, memberships), func(group string) bool { return slices.Contains(own, group) })
	isReader := decides.Names(&auth.BuiltInRoles[auth.ReaderRole][0], client)
	switch row := config.Owner(resource, name); {
	case row != nil && !d.Allowed:
		d.Note = fmt.Sprintf("%s holds %s, so an allow must name it", name, row.Holds)
	case d.Allowed && row == nil && resource == auth.Group && isReader && auth.IsNamedAfter(name, client.Principal):
		d.Note = "the role reader lets a user join the groups that are named after that user"
	}
	return d, nil
}

// ownership returns what an authorizer must know to tell whether a resource holds Gregor's own state.
func (c *AccessClient) ownership(ctx context.Context, resource auth.ResourceType, name string) (config auth.Config, err error) {
	isGregor, err := c.SupportsRoles(ctx)
	switch {
	case err != nil || !isGregor:
		return auth.Config{OwnsNothing: true}, err
	case resource == auth.Topic:
		config.AuditTopic, err = c.auditTopic(ctx)
	case resource == auth.Group && strings.HasPrefix(name, wire.SinkGroupPrefix):
		var connectors []diagnose.Connector
		connectors, err = c.connectors.Connectors(ctx)
		if err == ErrConnectorsUnknown { // the nodes run none; a refusal has a cause
			err = nil
		}
		isSink := slices.ContainsFunc(connectors, func(one diagnose.Connector) bool {
			return (len(one.Topics) > 0 || one.TopicsRegex != "") && wire.SinkGroupPrefix+one.Name == name
		})
		config.IsSinkGroup = func(string) bool { return isSink }
	}
	return config, err
}

// auditTopic returns "" if the cluster has none, or if the client may not see the brokers' configs.
func (c *AccessClient) auditTopic(ctx context.Context) (string, error) {
	cluster, err := c.nodes.brokers(ctx)
	if err != nil || cluster.Controller < 0 {
		return "", err
	}
	configs, err := c.configs.Configs(ctx, BrokerResource(cluster.Controller))
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return "", nil
	}
	for _, config := range configs {
		if config.Key == "audit.topic" && config.Value != nil {
			return *config.Value, nil
		}
	}
	return "", err
}

// FollowsFromCluster reports whether the same right on the cluster is enough, even against a denial for the resource.
func (r Right) FollowsFromCluster() bool {
	return r.Resource == auth.Topic && (r.Operation == auth.Create || r.Operation == auth.Delete)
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

// builtInACLs returns the ACLs of the built-in roles that cover a resource.
func builtInACLs(resource auth.ResourceType, name string) (acls []auth.ACL) {
	for _, role := range slices.Sorted(maps.Keys(auth.BuiltInRoles)) {
		acls = append(acls, auth.BuiltInRoles[role]...)
	}
	covers := auth.Filter{
		Type: resource, Pattern: auth.MatchingPattern, Name: &name,
		Operation: auth.AnyOperation, Permission: auth.AnyPermission,
	}
	return slices.DeleteFunc(acls, func(a auth.ACL) bool { return !covers.Matches(&a) })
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
