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

var allMechanisms = []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}

func (e *exporter) exportUsers() error {
	users, err := e.Admin.Access.Users(e.ctx)
	if err != nil {
		return err
	}
	e.spec.Users = section[user]{}
	for _, u := range users {
		one := user{Name: u.User, Password: secretReference("user", u.User, "password")}
		if len(u.Mechanisms) < len(allMechanisms) {
			one.Mechanisms = u.Mechanisms
		}
		e.spec.Users = append(e.spec.Users, one)
	}
	return nil
}

func (p *planner) isOperator(name string) bool { return name == auth.AdminUser || name == p.User }

func (p *planner) planUsers() error {
	users, err := p.Admin.Access.Users(p.ctx)
	if err != nil {
		return err
	}
	have := map[string][]string{}
	for _, u := range users {
		have[u.User] = u.Mechanisms
	}
	for _, want := range p.spec.Users {
		p.planUser(want, have[want.Name])
	}
	extra, named := unnamed(have, p.spec.Users, func(u user) string { return u.Name })
	if have[auth.AdminUser] != nil && !slices.Contains(extra, auth.AdminUser) {
		named = p.evidence(named, 1)
	}
	deleted := 0
	for _, name := range extra {
		reason := ""
		if p.isOperator(name) {
			reason = "the admin, or this command's login"
		}
		if p.prunes("user "+name, reason) {
			deleted++
			if err := p.pruneUser(name); err != nil {
				return err
			}
		}
	}
	return p.checkOverlap(named, deleted)
}

// pruneUser deletes a user. Its ACLs and its roles go with it, unless the files manage those.
func (p *planner) pruneUser(name string) error {
	acls, memberships, err := p.unmanagedAccess()
	if err != nil {
		return err
	}
	r := admin.Revocation{Principal: principalOf(name)}
	if name != "*" { // its ACLs belong to all users
		r = admin.NewRevocation(r.Principal, acls, memberships)
	}
	c := deletion(removeAccess, "user", name, func(ctx context.Context) error { return p.Admin.Access.DeleteUser(ctx, r) })
	c.overlaps = true
	if len(r.Roles) > 0 {
		c.detail("roles: %s", strings.Join(r.Roles, ", "))
	}
	for _, a := range r.ACLs {
		c.detail("%s", describeACL(a))
	}
	p.addNeeding(auth.Alter, position{}, c)
	return nil
}

// unmanagedAccess returns the ACLs and the members of roles, each only if the files do not manage them.
func (p *planner) unmanagedAccess() (acls []auth.ACL, memberships []auth.Membership, err error) {
	if p.spec.ACLs == nil || !selected(p.Only, "acls") {
		if acls, err = p.acls(); err != nil && !errors.Is(err, kerr.SecurityDisabled) {
			return nil, nil, err
		}
	}
	if p.spec.Roles != nil && selected(p.Only, "roles") {
		return acls, nil, nil
	}
	roles, err := p.roles()
	for _, name := range sortedKeys(roles) {
		for _, member := range roles[name].Members {
			memberships = append(memberships, auth.Membership{Role: name, Member: admin.ParseMember(member)})
		}
	}
	return acls, memberships, err
}

func (p *planner) planUser(want user, mechanisms []string) {
	exists := len(mechanisms) > 0
	if err := admin.CheckUserName(want.Name); err != nil && !exists {
		p.fail(want.position, "%v", err)
		return
	}
	c := change(want.position, addAccess, "user", want.Name, exists)
	c.overlaps = true
	complete := len(without(want.Mechanisms, mechanisms)) == 0
	switch {
	case exists && p.isOperator(want.Name):
		if p.SetSecrets || !complete {
			p.note(`kept (change it with "gregor user create --replace")`, "password of "+c.thing())
		}
		return
	case complete && !p.SetSecrets:
		p.note(notRevealed, "password of "+c.thing())
		return
	}
	password, err := want.Password.resolve()
	if err != nil {
		p.missingSecret(want.Password, err)
	}
	c.detail("password: from %s", want.Password.source())
	all := slices.Concat(want.Mechanisms, mechanisms) // no mechanism keeps the old password
	c.then(func(ctx context.Context) error { return p.Admin.Access.SetSCRAMPassword(ctx, want.Name, password, all) })
	p.addNeeding(auth.Alter, want.position, c)
}

// without returns the distinct items that are not among the others.
func without[T comparable](items, others []T) (rest []T) {
	seen := map[T]bool{}
	for _, other := range others {
		seen[other] = true
	}
	for _, item := range items {
		if !seen[item] {
			seen[item] = true
			rest = append(rest, item)
		}
	}
	return rest
}
