package auth

import (
	"net/netip"
	"slices"
	"strings"
)

// A user may have hundreds of groups, of which ACLs and roles usually name a few. The authorizer lists the groups that
// they name, so that each other group costs a decision one lookup.

// WildcardGroup looks like a wildcard, but matches no client. Kafka has a wildcard only for users, and an ACL that
// was stored without an effect must not open a cluster to everyone who has some group.
var WildcardGroup = GroupPrincipal("*")

// anyGroup is where the authorizer collects the denials and the roles of all groups, for clients with UnknownGroups. No
// ACL can name it, because its type contains a colon.
var anyGroup = Principal{Type: GroupType + ":"}

// groupRules is what the authorizer knows about groups, in addition to their ACLs and roles.
type groupRules struct {
	named map[string]int    // how many ACLs and memberships name a group
	roles map[Principal]int // how many groups a role has as members
}

func count[K comparable](counts map[K]int, key K, remove bool) {
	if remove {
		counts[key]--
	} else {
		counts[key]++
	}
	if counts[key] <= 0 {
		delete(counts, key)
	}
}

// changeGroupACL notes that an ACL for a group was added or removed.
func (a *Authorizer) changeGroupACL(group string, acl *ACL, remove bool) {
	count(a.groups.named, group, remove)
	if acl.Permission == Deny {
		a.changeRules(subject{resource: acl.Type, principal: anyGroup}, indexed(acl), newGrant(*acl), remove)
	}
}

// changeGroupRole notes that a group has joined or left a role.
func (a *Authorizer) changeGroupRole(group string, role Principal, remove bool) {
	count(a.groups.named, group, remove)
	count(a.groups.roles, role, remove)
}

// eachNamedGroup calls visit for those of a client's groups that an ACL or a role names, until visit returns false.
func (a *Authorizer) eachNamedGroup(groups Groups, visit func(group Principal) bool) {
	if len(a.groups.named) == 0 {
		return
	}
	for name := range groups.All {
		if a.groups.named[name] > 0 && !visit(GroupPrincipal(name)) {
			return
		}
	}
}

// deniedToAnyGroup returns the operations that ACLs deny to at least one group, directly or through a role.
func (a *Authorizer) deniedToAnyGroup(resource ResourceType, pattern PatternType, name string, address netip.Addr) operationSet {
	_, deny := a.rules[subject{resource: resource, principal: anyGroup}].find(pattern, name, address)
	for role := range a.groups.roles { // any order
		_, more := a.rules[subject{resource: resource, principal: role}].find(pattern, name, address)
		deny |= more
	}
	return deny
}

// anyPrincipal reports whether f is true for one of the principals whose ACLs can allow a client an operation.
func (a *Authorizer) anyPrincipal(c Client, f func(Principal) bool) bool {
	orRoles := func(member Principal) bool { return f(member) || slices.ContainsFunc(a.roles[member], f) }
	found := f(everyone) || orRoles(c.Principal)
	a.eachNamedGroup(c.Groups, func(group Principal) bool {
		found = found || orRoles(group)
		return !found
	})
	return found
}

// Names reports whether an ACL's principal includes a client.
func (a *Authorizer) Names(acl *ACL, c Client) bool {
	principal, err := ParsePrincipal(acl.Principal)
	if err != nil {
		return false
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	isForGroups := acl.NamesGroup() || a.groups.roles[principal] > 0
	if isForGroups && c.Groups == UnknownGroups && acl.Permission == Deny {
		return true
	}
	return a.anyPrincipal(c, func(p Principal) bool { return p == principal })
}

// NamedGroups returns those of the groups that an ACL or a role names. It returns zero if there are none.
func (a *Authorizer) NamedGroups(groups Groups) Groups {
	a.mu.RLock()
	defer a.mu.RUnlock()
	var list strings.Builder
	a.eachNamedGroup(groups, func(group Principal) bool {
		list.WriteString(group.Name + nameEnd)
		return true
	})
	if list.Len() == 0 {
		return ""
	}
	return Groups(listMark + list.String())
}

// GroupDenial explains why a client's groups keep it from an operation. It returns "" if they do not.
func (a *Authorizer) GroupDenial(c Client, o Operation, resource ResourceType, name string) (reason string) {
	if c.Groups == "" || a.mayDoAll(c.Principal) {
		return ""
	}
	a.mu.RLock()
	defer a.mu.RUnlock()
	address := c.Address.Unmap().WithZone("")
	if c.Groups == UnknownGroups && a.deniedToAnyGroup(resource, Literal, name, address)&(1<<o) != 0 {
		return "an ACL denies it to a group, and the login does not say which groups the user has"
	}
	a.eachNamedGroup(c.Groups, func(group Principal) bool {
		if _, deny := a.findFor(group, resource, Literal, name, address); deny&(1<<o) != 0 {
			reason = "an ACL denies it to " + group.String()
		}
		return reason == ""
	})
	return reason
}
