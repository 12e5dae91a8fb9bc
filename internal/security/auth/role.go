package auth

import "slices"

// RoleType is the principal type that represents roles in ACLs. An ACL for a role applies to all members of the role.
const RoleType = "Role"

// The built-in roles. Their ACLs cannot be changed.
const (
	AdminRole   = "admin"   // may do everything
	ReaderRole  = "reader"  // may read everything except internal topics
	MonitorRole = "monitor" // may see what exists and how it is configured, but may not read records
)

// BuiltInRoles contains the ACLs of the built-in roles.
var BuiltInRoles = map[string][]ACL{
	AdminRole: builtIn(AdminRole, map[ResourceType][]Operation{
		Topic: {AllOperations}, Group: {AllOperations}, Cluster: {AllOperations}, TransactionalID: {AllOperations}, User: {AllOperations}, DelegationToken: {AllOperations}}),
	ReaderRole: builtIn(ReaderRole, map[ResourceType][]Operation{
		Topic: {Read}, Group: {Read}, Cluster: {Describe}, TransactionalID: {Describe}}),
	MonitorRole: builtIn(MonitorRole, map[ResourceType][]Operation{
		Topic: {Describe, DescribeConfigs}, Group: {Describe, DescribeConfigs}, Cluster: {Describe, DescribeConfigs}, TransactionalID: {Describe}}),
}

func builtIn(role string, rights map[ResourceType][]Operation) (acls []ACL) {
	for resource := Topic; resource <= User; resource++ {
		name := "*"
		if resource == Cluster {
			name = ClusterName
		}
		for _, o := range rights[resource] {
			acls = append(acls, ACL{Type: resource, Pattern: Literal, Name: name, Principal: RolePrincipal(role).String(), Host: "*", Operation: o, Permission: Allow})
		}
	}
	return acls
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
