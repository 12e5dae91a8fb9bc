package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Role is a set of permissions that users can share.
type Role struct {
	Role    string   `json:"role"`
	Members []string `json:"members"` // users and groups; see ParseMember
	BuiltIn bool     `json:"built_in"`
}

func roleResource(role string) Resource {
	return Resource{kmsg.ConfigResourceType(kafka.RoleResource), role}
}

func member(user string) string {
	return auth.Principal{Type: auth.Anonymous.Type, Name: user}.String()
}

// Roles returns all roles, sorted by name.
func (c *AccessClient) Roles(ctx context.Context) ([]Role, error) {
	list := kmsg.NewPtrListConfigResourcesRequest()
	list.ResourceTypes = []int8{int8(kafka.RoleResource)}
	listed, err := list.RequestWith(ctx, c.kafka)
	if err == nil {
		err = kerr.ErrorForCode(listed.ErrorCode)
	}
	if err != nil {
		return nil, Explain(err, "")
	}
	all := map[string]*Role{}
	for name := range auth.BuiltInRoles { // any order
		all[name] = &Role{Role: name, Members: []string{}, BuiltIn: true}
	}
	describe := kmsg.NewPtrDescribeConfigsRequest()
	for _, r := range listed.ConfigResources {
		if all[r.Name] == nil {
			all[r.Name] = &Role{Role: r.Name, Members: []string{}}
		}
		describe.Resources = append(describe.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: roleResource("").kind, ResourceName: r.Name})
	}
	if len(describe.Resources) > 0 {
		described, err := describe.RequestWith(ctx, c.kafka)
		if err != nil {
			return nil, Explain(err, "")
		}
		for _, r := range described.Resources {
			if err := codeError(r.ErrorCode, r.ErrorMessage); err != nil {
				return nil, err
			}
			for _, one := range r.Configs {
				if name, ok := MemberName(one.Name); ok {
					all[r.ResourceName].Members = append(all[r.ResourceName].Members, name)
				}
			}
		}
	}
	roles := make([]Role, 0, len(all))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		roles = append(roles, *all[name])
	}
	return roles, nil
}

// Role returns one role. It fails with a NotFoundError if the role does not exist.
func (c *AccessClient) Role(ctx context.Context, name string) (Role, error) {
	roles, err := c.Roles(ctx)
	if err != nil {
		return Role{}, err
	}
	missing := &NotFoundError{Kind: "role", Name: name}
	for _, r := range roles {
		if r.Role == name {
			return r, nil
		}
		missing.Known = append(missing.Known, r.Role)
	}
	return Role{}, missing
}

// memberships returns the members of all roles. If the cluster does not support roles, as is the case with Apache Kafka,
// it returns none and no error.
func (c *AccessClient) memberships(ctx context.Context) (all []auth.Membership, err error) {
	roles, err := c.Roles(ctx)
	var refused *kerr.Error
	if errors.As(err, &refused) && refused != kerr.ClusterAuthorizationFailed && !refused.Retriable {
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("find the members of the roles: %w", err)
	}
	for _, r := range roles {
		for _, name := range r.Members {
			all = append(all, auth.Membership{Role: r.Role, Member: ParseMember(name)})
		}
	}
	return all, nil
}

// CreateRole creates a role that has no permissions or members yet.
func (c *AccessClient) CreateRole(ctx context.Context, name string) error {
	if role, err := c.Role(ctx, name); err == nil {
		return withCode(ErrExists, "role %q already exists", role.Role)
	}
	yes := "true"
	return c.configs.AlterConfigs(ctx, roleResource(name), []ConfigChange{{kafka.RoleExists, &yes}}, false)
}

// ChangeMembers adds users and groups to a role, or removes them.
func (c *AccessClient) ChangeMembers(ctx context.Context, name string, users []string, add bool) error {
	role, err := c.Role(ctx, name)
	if err != nil {
		return err
	}
	var changes []ConfigChange
	for _, user := range users {
		change := ConfigChange{Key: ParseMember(user).String()}
		if add {
			change.Value = new(string)
		} else if !slices.Contains(role.Members, user) {
			return &NotFoundError{Kind: "member", Name: user, Known: role.Members}
		}
		changes = append(changes, change)
	}
	return c.configs.AlterConfigs(ctx, roleResource(name), changes, false)
}

// DeleteRole deletes a role and its permissions.
func (c *AccessClient) DeleteRole(ctx context.Context, name string) error {
	role, err := c.Role(ctx, name)
	if err != nil {
		return err
	}
	if role.BuiltIn {
		return fmt.Errorf("role %q is built in: remove its members instead", name)
	}
	if _, err := c.RevokeACLs(ctx, auth.RolePrincipal(name).String(), Grant{}, auth.AnyPermission); err != nil {
		return err
	}
	changes := []ConfigChange{{Key: kafka.RoleExists}}
	for _, user := range role.Members {
		changes = append(changes, ConfigChange{Key: ParseMember(user).String()})
	}
	return c.configs.AlterConfigs(ctx, roleResource(name), changes, false)
}

// RoleACLs returns the permissions of a role.
func (c *AccessClient) RoleACLs(ctx context.Context, name string) (acls []ACL, err error) {
	acls = []ACL{}
	for _, a := range auth.BuiltInRoles[name] {
		acls = append(acls, readable(&a))
	}
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Principal = kmsg.StringPtr(auth.RolePrincipal(name).String())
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
			acls = append(acls, readable(&auth.ACL{Type: auth.ResourceType(r.ResourceType), Pattern: auth.PatternType(r.ResourcePatternType), Name: r.ResourceName,
				Principal: e.Principal, Host: e.Host, Operation: auth.Operation(e.Operation), Permission: auth.Permission(e.PermissionType)}))
		}
	}
	return acls, nil
}

// SupportsRoles reports whether the cluster has roles, which Apache Kafka does not.
func (c *AccessClient) SupportsRoles(ctx context.Context) (bool, error) {
	_, err := c.configs.ConfiguredLike(ctx, roleResource(""))
	if errors.Is(err, errors.ErrUnsupported) {
		return false, nil
	}
	return err == nil, err
}

// CheckRoleName returns an error if the cluster would not create a role with this name.
func (c *AccessClient) CheckRoleName(ctx context.Context, name string) error {
	return c.configs.AlterConfigs(ctx, roleResource(name), []ConfigChange{{kafka.RoleExists, new("true")}}, true)
}
