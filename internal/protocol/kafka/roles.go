package kafka

// Clients manage roles with the config APIs.
const (
	// RoleResource is the resource type of a role.
	RoleResource = 100
	// RoleExists is the config that every role has.
	RoleExists = "exists"
)
