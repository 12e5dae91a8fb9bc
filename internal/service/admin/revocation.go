package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Revocation takes all permissions from a principal. It lifts no denial.
type Revocation struct {
	Principal auth.Principal
	ACLs      []auth.ACL // the principal's ACLs that are deleted
	Roles     []string   // the roles that it leaves
	// Denials become its own ACLs. They are those of Roles, which it would otherwise escape.
	Denials []auth.ACL
}

// NewRevocation returns the revocation for a principal, given the cluster's ACLs and the members of its roles.
func NewRevocation(p auth.Principal, acls []auth.ACL, memberships []auth.Membership) Revocation {
	r := Revocation{Principal: p}
	for _, m := range memberships {
		if m.Member == p {
			r.Roles = append(r.Roles, m.Role)
		}
	}
	own := p.String()
	for _, a := range acls {
		role, isOfRole := strings.CutPrefix(a.Principal, auth.RoleType+":")
		switch {
		case a.Principal == own && (a.Permission == auth.Allow || p == auth.WildcardGroup): // Group:* matches no client
			r.ACLs = append(r.ACLs, a)
		case isOfRole && a.Permission == auth.Deny && slices.Contains(r.Roles, role):
			a.Principal = own
			if !slices.Contains(acls, a) && !slices.Contains(r.Denials, a) {
				r.Denials = append(r.Denials, a)
			}
		}
	}
	slices.SortFunc(r.ACLs, CompareACLs)
	slices.SortFunc(r.Denials, CompareACLs)
	return r
}

// IsEmpty reports whether the principal has no permission to lose.
func (r Revocation) IsEmpty() bool { return len(r.ACLs)+len(r.Roles) == 0 }

// Summary names what the principal loses, such as "2 rules and the role admin". acl is the word for one ACL.
func (r Revocation) Summary(acl string) string {
	var parts []string
	if len(r.ACLs) > 0 || len(r.Roles) == 0 {
		parts = append(parts, diagnose.Count(len(r.ACLs), acl))
	}
	if len(r.Roles) > 0 {
		parts = append(parts, diagnose.Verb(len(r.Roles), "the role ", "the roles ")+diagnose.Names(r.Roles))
	}
	return strings.Join(parts, " and ")
}

// PlanRevocation returns the revocation for a principal, and changes nothing.
func (c *AccessClient) PlanRevocation(ctx context.Context, p auth.Principal) (Revocation, error) {
	acls, err := c.ACLs(ctx, auth.AnyResource)
	if err != nil {
		return Revocation{}, err
	}
	memberships, err := c.memberships(ctx)
	return NewRevocation(p, acls, memberships), err
}

// PermissionsOfUser is like PlanRevocation for a user's name, and also works on a cluster without an authorizer.
func (c *AccessClient) PermissionsOfUser(ctx context.Context, name string) (Revocation, error) {
	user := auth.Principal{Type: auth.Anonymous.Type, Name: name}
	if name == "*" { // its ACLs belong to all users
		return Revocation{Principal: user}, nil
	}
	r, err := c.PlanRevocation(ctx, user)
	if !errors.Is(err, kerr.SecurityDisabled) {
		return r, err
	}
	memberships, err := c.memberships(ctx)
	return NewRevocation(user, nil, memberships), err
}

// Revoke carries out a revocation. After a failure, a new plan has what is left to do.
func (c *AccessClient) Revoke(ctx context.Context, r Revocation) error {
	if len(r.Denials) > 0 {
		if err := c.CreateACLs(ctx, r.Denials); err != nil {
			return err
		}
	}
	steps := []func(context.Context, Revocation) error{c.deleteACLsOf, c.leaveRoles}
	if slices.ContainsFunc(r.ACLs, altersCluster) { // the caller may be the principal, and needs this ACL for both steps
		slices.Reverse(steps)
	}
	for _, step := range steps {
		if err := step(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

func altersCluster(a auth.ACL) bool {
	return a.Type == auth.Cluster && (a.Operation == auth.Alter || a.Operation == auth.AllOperations)
}

func (c *AccessClient) deleteACLsOf(ctx context.Context, r Revocation) error {
	if len(r.ACLs) == 0 {
		return nil
	}
	permission := auth.Allow
	if r.Principal == auth.WildcardGroup {
		permission = auth.AnyPermission
	}
	_, err := c.RevokeACLs(ctx, r.Principal.String(), Grant{}, permission)
	return err
}

// leaveRoles sends one request for all roles, because any of them may be what allows the caller to change roles.
func (c *AccessClient) leaveRoles(ctx context.Context, r Revocation) error {
	if len(r.Roles) == 0 {
		return nil
	}
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	leave := []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: r.Principal.String(), Op: kmsg.IncrementalAlterConfigOpDelete}}
	for _, role := range r.Roles {
		request.Resources = append(request.Resources,
			kmsg.IncrementalAlterConfigsRequestResource{ResourceType: roleResource(role).kind, ResourceName: role, Configs: leave})
	}
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return Explain(err, "")
	}
	for _, answer := range response.Resources {
		err = cmp.Or(err, codeError(answer.ErrorCode, answer.ErrorMessage))
	}
	return err
}
