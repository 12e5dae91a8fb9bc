package apply

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// readRoles returns the roles by name, or nil if the cluster does not support roles.
func (s *state) readRoles() (map[string]admin.Role, error) {
	if gregor, err := s.isGregor(); !gregor {
		return nil, err
	}
	list, err := s.Admin.Access.Roles(s.ctx)
	all := map[string]admin.Role{}
	for _, r := range list {
		all[r.Role] = r
	}
	return all, err
}

func (e *exporter) exportRoles() error {
	all, err := e.roles()
	if err != nil || all == nil {
		return err
	}
	e.spec.Roles = section[role]{}
	for _, name := range sortedKeys(all) {
		if r := all[name]; !r.BuiltIn || len(r.Members) > 0 {
			e.spec.Roles = append(e.spec.Roles, role{Name: name, Members: slices.Sorted(slices.Values(r.Members))})
		}
	}
	return nil
}

func (p *planner) planRoles() error {
	have, err := p.roles()
	if err != nil {
		return err
	}
	p.access.members = map[string][]string{}
	for _, want := range p.spec.Roles {
		if have == nil {
			p.fail(want.position, "role %q: only Gregor has roles; choose the other sections with --only", want.Name)
			continue
		}
		p.planRole(want, have[want.Name])
	}
	extra, _ := unnamed(have, p.spec.Roles, func(r role) string { return r.Name })
	for _, name := range extra {
		if have[name].BuiltIn {
			p.planRole(role{Name: name}, have[name])
		} else if err := p.pruneRole(have[name]); err != nil {
			return err
		}
	}
	return nil
}

func (p *planner) planRole(want role, have admin.Role) {
	c := change(want.position, addAccess, "role", want.Name, have.Role != "")
	added := without(want.Members, have.Members)
	if len(added) > 0 {
		c.detail("add members: %s", strings.Join(added, ", "))
	}
	if slices.Contains(added, auth.WildcardGroup.String()) {
		p.fail(want.position, "role %q: there is no wildcard for groups; name each group", want.Name)
	}
	if c.Action == Create {
		c.overlaps = true
		p.try(want.position, c, nil, func() error { return p.Admin.Access.CheckRoleName(p.ctx, want.Name) })
	}
	if c.Action == Create || len(added) > 0 {
		c.then(func(ctx context.Context) error { return p.Admin.Access.SetRole(ctx, want.Name, true, added, nil) })
	}
	p.addNeeding(auth.Alter, want.position, c)

	removed := slices.DeleteFunc(without(have.Members, want.Members), func(member string) bool {
		return !p.prunes("member "+member+" of "+c.thing(), "")
	})
	if len(removed) > 0 {
		c := change(want.position, removeDenials, "role", want.Name, true) // a role can deny, too
		c.detail("remove members: %s", strings.Join(removed, ", "))
		c.then(func(ctx context.Context) error { return p.Admin.Access.SetRole(ctx, want.Name, true, nil, removed) })
		p.addNeeding(auth.Alter, want.position, c)
	}
	if len(added)+len(removed) > 0 {
		p.access.members[want.Name] = append(without(have.Members, removed), added...)
	}
}

// pruneRole deletes a role. Its ACLs go with it, unless the files manage the ACLs.
func (p *planner) pruneRole(r admin.Role) error {
	if !p.prunes("role "+r.Role, "") {
		return nil
	}
	p.access.members[r.Role] = nil
	c := deletion(removeDenials, "role", r.Role, func(ctx context.Context) error {
		return p.Admin.Access.SetRole(ctx, r.Role, false, nil, r.Members)
	})
	if len(r.Members) > 0 {
		c.detail("members: %s", strings.Join(r.Members, ", "))
	}
	if p.spec.ACLs == nil || !selected(p.Only, "acls") {
		acls, err := p.acls()
		if err != nil && !errors.Is(err, kerr.SecurityDisabled) {
			return err
		}
		principal := auth.RolePrincipal(r.Role).String()
		p.deleteACLs(slices.DeleteFunc(slices.Clone(acls), func(a auth.ACL) bool { return a.Principal != principal }))
	}
	p.addNeeding(auth.Alter, position{}, c)
	return nil
}
