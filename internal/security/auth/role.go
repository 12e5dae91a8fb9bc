package auth

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// RoleType is the principal type that represents roles in ACLs. An ACL for a role applies to all members of the role.
const RoleType = "Role"

// The built-in roles. Their ACLs cannot be changed.
const (
	AdminRole   = "admin"   // may do everything
	ReaderRole  = "reader"  // may read all topics but Gregor's own, in the groups that are named after the user
	MonitorRole = "monitor" // may see what exists and how it is configured, but may not read records
	// Clusters from before 0.10 may have roles called "standby" or "service", whose members must not get these permissions.
	StandbyRole = "gregor-standby" // may read all that a standby's link copies, with the state of connectors and queries
	ServiceRole = "gregor-service" // may keep the state of a schema registry or a connector worker outside the nodes
)

// BuiltInRoles contains the ACLs of the built-in roles.
var BuiltInRoles = map[string][]ACL{
	AdminRole: builtIn(AdminRole,
		allow(Topic, "*", AllOperations),
		allow(Group, "*", AllOperations),
		allow(Cluster, ClusterName, AllOperations),
		allow(TransactionalID, "*", AllOperations),
		allow(DelegationToken, "*", AllOperations),
		allow(User, "*", AllOperations)),
	ReaderRole: builtIn(ReaderRole,
		allow(Topic, "*", Read),
		allow(Group, "*", Describe),
		allow(Group, "console-consumer-*", Read),
		allow(Group, "console-share-consumer", Read),
		allow(Cluster, ClusterName, Describe),
		allow(TransactionalID, "*", Describe)),
	MonitorRole: builtIn(MonitorRole,
		allow(Topic, "*", Describe, DescribeConfigs),
		allow(Group, "*", Describe, DescribeConfigs),
		allow(Cluster, ClusterName, Describe, DescribeConfigs),
		allow(TransactionalID, "*", Describe)),
	StandbyRole: builtIn(StandbyRole,
		allow(Topic, "*", Read, DescribeConfigs),
		allow(Group, "*", Describe, DescribeConfigs),
		allow(Cluster, ClusterName, Describe, DescribeConfigs)),
	ServiceRole: builtIn(ServiceRole,
		allow(Topic, kafka.SchemasTopic, Read, Write, Create, DescribeConfigs, AlterConfigs),
		allow(Topic, kafka.SnapshotsTopic, Read, Write, Create),
		allow(Topic, "sql-*", AllOperations),
		allow(Group, "schema-registry", Read), // Confluent Schema Registry elects its leader there
		allow(Group, "sql-*", AllOperations),
		allow(TransactionalID, wire.RegistryTransactionalID, Write),
		allow(TransactionalID, "sql-*", Write)),
}

// allow returns ACLs without a principal. A name that ends in "*" is a prefix.
func allow(resource ResourceType, name string, operations ...Operation) (acls []ACL) {
	pattern := Literal
	if prefix, isPrefix := strings.CutSuffix(name, "*"); isPrefix && prefix != "" {
		pattern, name = Prefixed, prefix
	}
	for _, o := range operations {
		acls = append(acls, ACL{Type: resource, Pattern: pattern, Name: name, Host: "*", Operation: o, Permission: Allow})
	}
	return acls
}

func builtIn(role string, rights ...[]ACL) []ACL {
	acls := slices.Concat(rights...)
	for i := range acls {
		acls[i].Principal = RolePrincipal(role).String()
	}
	return acls
}

// IsNamedAfter reports whether a group has a user's name, alone or before a dash or a dot.
func IsNamedAfter(group string, user Principal) bool {
	rest, hasName := strings.CutPrefix(group, user.Name)
	return hasName && (rest == "" || rest[0] == '-' || rest[0] == '.')
}

// isBeyondRole reports whether a built-in role's ACLs leave out a resource that their patterns cover.
func (c *Config) isBeyondRole(role Principal, resource ResourceType, name string) bool {
	switch role {
	case RolePrincipal(ReaderRole):
		return resource == Topic && kafka.IsInternal(name)
	case RolePrincipal(ServiceRole): // the prefix is only for the state of queries
		return strings.HasPrefix(name, "sql-") && c.Owner(resource, name) == nil
	}
	return false
}

// hasRole reports whether a client has a role, by itself or through a group. The caller holds a.mu.
func (a *Authorizer) hasRole(c Client, role string) bool {
	return a.anyPrincipal(c, func(p Principal) bool { return p == RolePrincipal(role) })
}

// RolePrincipal returns the principal that represents a role in ACLs.
func RolePrincipal(role string) Principal { return Principal{RoleType, role} }

// Membership assigns a role to a principal.
type Membership struct {
	Role   string
	Member Principal
}

// changeMember adds or removes a membership.
func (a *Authorizer) changeMember(m Membership, remove bool) {
	roles, role := a.roles[m.Member], RolePrincipal(m.Role)
	if m.Member.Type == GroupType && slices.Contains(roles, role) == remove {
		a.changeGroupRole(m.Member.Name, role, remove)
	}
	roles = slices.DeleteFunc(roles, func(p Principal) bool { return p == role })
	if !remove {
		roles = append(roles, role)
	}
	if len(roles) == 0 {
		delete(a.roles, m.Member)
	} else {
		a.roles[m.Member] = roles
	}
}
