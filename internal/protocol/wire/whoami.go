package wire

// WhoAmITag is a tagged field of DescribeLogDirs. The request has a WhoAmI, and the response a Caller.
const WhoAmITag = 10_030

// WhoAmI asks a node what it knows about the client.
type WhoAmI struct {
	Losses bool `json:"losses,omitempty"` // also asks for the losses of the user's own clients on this node
	HTTP   bool `json:"http,omitempty"`   // also asks where the client finds this node's HTTP port
}

// HTTPPort describes a node's HTTP port. It has no host: a client uses the one at which it has reached the node.
type HTTPPort struct {
	Port  int  `json:"port"`
	TLS   bool `json:"tls"`
	Local bool `json:"local"` // it serves only the node's own machine
}

// Caller describes a client to itself.
type Caller struct {
	Principal string `json:"principal"`
	// GroupsState is "listed" if Groups has the user's groups, "unknown" if the login should name them but does not, and
	// "none" if groups do not count for the login.
	GroupsState string    `json:"groups_state"`
	Groups      []string  `json:"groups"`
	GroupsEndMs int64     `json:"groups_end_ms,omitempty"` // when the token with the groups expires
	Roles       []string  `json:"roles"`                   // of the user and of its groups
	Losses      []Loss    `json:"losses,omitempty"`
	HTTP        *HTTPPort `json:"http,omitempty"` // nil if the port is off
	Error       string    `json:"error,omitempty"`
}

// The scopes of an IgnoredSetting that stands for the ACLs and role memberships of groups.
const (
	// OfWildcardGroup counts the ACLs for Group:*.
	OfWildcardGroup SettingScope = "wildcard-group"
	// OfGroupRules names the nodes that do not read groups from tokens, although ACLs or roles name groups.
	OfGroupRules SettingScope = "group-rules"
)
