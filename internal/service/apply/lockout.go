package apply

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// accessChanges is what a plan does to permissions.
type accessChanges struct {
	added, removed []auth.ACL
	members        map[string][]string // all members of the roles whose members change
}

func principalOf(user string) auth.Principal {
	return auth.Principal{Type: auth.Anonymous.Type, Name: user}
}

// checkLockout refuses a plan after which the admin or this user could not undo it. It asks two authorizers: one with
// today's rules, and one with those after the plan. Clients cannot see who is a super user, so the check ignores that.
func (p *planner) checkLockout() error {
	if p.Force || len(p.access.added)+len(p.access.removed)+len(p.access.members) == 0 {
		return nil
	}
	acls, err := p.acls()
	if errors.Is(err, kerr.SecurityDisabled) {
		return nil
	}
	roles, noRoles := p.roles()
	broker, noBroker := p.brokerConfigs()
	if err := cmp.Or(err, noRoles, noBroker); err != nil {
		return fmt.Errorf("cannot check whether the changes lock this user out: %w; "+
			"allow describeconfigs=cluster, or add --force", err)
	}
	open, isSet := broker["allow.everyone.if.no.acl.found"]
	mayBeOpen := isSet && (open.Value == nil || *open.Value == "true") // Apache Kafka does not reveal the value
	rules := auth.Config{AllowIfNoACL: mayBeOpen && p.User != auth.AdminUser}

	members := map[string][]string{}
	for name, r := range roles {
		members[name] = r.Members
	}
	self, err := p.selfWithGroups()
	if err != nil {
		return fmt.Errorf("cannot check whether the changes lock this user out: %w; try again, or add --force", err)
	}
	clients := p.operators(slices.Concat(acls, p.access.added), members, self)
	before := authorizer(rules, acls, members)
	strict := authorizer(auth.Config{}, acls, members)
	maps.Copy(members, p.access.members)
	after := authorizer(rules, append(without(acls, p.access.removed), p.access.added...), members)
	for _, c := range clients {
		mayBeSelf := p.User == "" || p.User == c.Principal.Name
		had := administers(strict, c) || mayBeSelf && administers(before, c)
		if had && !administers(after, c) {
			return fmt.Errorf("the changes would lock out %v, unless that is a super user: "+
				"allow it alter=cluster in the files, or add --force", c.Principal)
		}
	}
	return nil
}

// selfWithGroups returns this client if groups count for its login, and otherwise nil.
func (p *planner) selfWithGroups() (*auth.Client, error) {
	if gregor, err := p.isGregor(); !gregor {
		return nil, err
	}
	caller, err := p.Admin.Access.WhoAmI(p.ctx)
	if errors.Is(err, admin.ErrNoWhoAmI) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	self, err := caller.Client()
	if self.Groups == "" {
		return nil, err
	}
	return &self, nil
}

// operators returns the clients that must keep their access. If this client's name is unknown, it may be any user. Its
// address is always unknown, so it may be any that an ACL for the cluster names.
func (p *planner) operators(acls []auth.ACL, members map[string][]string, self *auth.Client) (clients []auth.Client) {
	var others []string
	addresses := []netip.Addr{{}}
	for _, a := range acls {
		if a.Type != auth.Cluster {
			continue
		}
		if name, ok := strings.CutPrefix(a.Principal, principalOf("").String()); ok {
			others = append(others, name)
		}
		host, _, _ := strings.Cut(a.Host, "/")
		address, _ := netip.ParseAddr(host)
		addresses = append(addresses, address)
	}
	for _, name := range sortedKeys(members) {
		for _, member := range members[name] {
			if user := admin.ParseMember(member); user.Type != auth.GroupType {
				others = append(others, user.Name)
			}
		}
	}
	if self != nil {
		others = nil
		for _, address := range without(addresses, nil) {
			clients = append(clients, auth.Client{Principal: self.Principal, Groups: self.Groups, Address: address})
		}
	} else if p.User != "" {
		others = []string{p.User}
	}
	for _, name := range without(append(others, auth.AdminUser), nil) {
		for _, address := range without(addresses, nil) {
			clients = append(clients, auth.Client{Principal: principalOf(name), Address: address})
		}
	}
	return clients
}

func authorizer(rules auth.Config, acls []auth.ACL, members map[string][]string) *auth.Authorizer {
	var changes []auth.Change
	for _, a := range acls {
		if a.Type == auth.Cluster {
			changes = append(changes, auth.Change{ACL: a})
		}
	}
	for name, users := range members {
		for _, member := range users {
			changes = append(changes, auth.Change{Membership: auth.Membership{Role: name, Member: admin.ParseMember(member)}})
		}
	}
	a := auth.NewAuthorizer(rules, nil)
	a.Apply(changes, 1)
	return a
}

func administers(a *auth.Authorizer, c auth.Client) bool {
	may := func(o auth.Operation) bool { return a.Authorize(c, o, auth.Cluster, auth.ClusterName) }
	return may(auth.Alter) && may(auth.Describe)
}
