package console

import "time"

// User is a user that has a password, a role or an ACL, or a group that has a role or an ACL.
type User struct {
	Name      string   `json:"name"`      // Group:NAME for a group
	Principal string   `json:"principal"` // such as User:ann or Group:analysts
	Password  bool     `json:"password"`  // the user can log in with a password
	Super     bool     `json:"super"`     // the user is in super.users, and may do everything
	Roles     []string `json:"roles"`
	Rules     []Rule   `json:"rules"` // the user's own ACLs
}

// UserDetail describes a user.
type UserDetail struct {
	User
	Denials []Denial `json:"denials"` // from the last 24 hours
	Coverage
}

// Rule is an ACL.
type Rule struct {
	Principal  string `json:"principal"`  // such as User:ann or Role:billing
	Permission string `json:"permission"` // allow or deny
	Right      string `json:"right"`      // OPERATION=RESOURCE, such as read=orders, read=group:billing-* or alter=cluster
	Host       string `json:"host"`
	Sentence   string `json:"sentence"` // such as "may read the topic orders"
	BuiltIn    bool   `json:"built_in"` // it belongs to a built-in role, and cannot be revoked
}

// Denial is an operation that a user attempted and that no ACL allows.
type Denial struct {
	Right    string    `json:"right"`    // in the format that Grant.rights accepts
	Sentence string    `json:"sentence"` // such as "read the topic orders"
	Times    int64     `json:"times"`
	Last     time.Time `json:"last"`
}

// NewUser describes a user to create.
type NewUser struct {
	Name     string `json:"name"`
	Password string `json:"password,omitempty"` // generated if absent
	Replace  bool   `json:"replace,omitempty"`  // change the password if the user exists
}

// CreatedUser contains what a new user's programs need. The password cannot be read again.
type CreatedUser struct {
	Change
	Password string            `json:"password"`
	Files    map[string]string `json:"files"` // client settings by file name, such as java.properties
}

// Grant is a set of rights. Names may end in * to cover all names with that prefix.
type Grant struct {
	Principal string   `json:"principal"` // such as User:ann, Group:analysts or Role:billing
	Produce   []string `json:"produce,omitempty"`
	Consume   []string `json:"consume,omitempty"`
	Groups    []string `json:"groups,omitempty"`
	Rights    []string `json:"rights,omitempty"` // as in Rule.right
	// Deny makes POST /v1/access/revoke remove the ACLs that deny these rights, instead of those that allow them.
	Deny bool `json:"deny,omitempty"`
}

// Role is a set of rights that users share.
type Role struct {
	Name    string   `json:"name"`
	BuiltIn bool     `json:"built_in"`
	Members []string `json:"members"` // as in User.name
	Rules   []Rule   `json:"rules"`
}

// NewRole describes a role to create.
type NewRole struct {
	Name string `json:"name"`
}

// Explanation says whether a user may perform an operation, and why.
type Explanation struct {
	Allowed  bool   `json:"allowed"`
	Sentence string `json:"sentence"`
	Rules    []Rule `json:"rules"`           // all ACLs that apply to the user and the resource
	Command  string `json:"command"`         // the command that would allow it; empty if it is allowed
	Grant    *Grant `json:"grant,omitempty"` // the equivalent request for POST /v1/access/allow
}

// Quotas contains the limits of a user, a client id or an IP address. Each node enforces them on its own.
type Quotas struct {
	// Entity is user=NAME, client-id=NAME, both of these, or ip=ADDRESS. The name * stands for the default.
	Entity []string `json:"entity"`
	// Limits has the keys produce, consume, cpu, partitions and connections, and values such as 10MB/s. A request
	// removes a limit with the value none, and keeps the limits that it leaves out.
	Limits map[string]string `json:"limits"`
}

// AuditEntry is an entry of a node's audit log.
type AuditEntry struct {
	ID        string    `json:"id"`
	Time      time.Time `json:"time"`
	Node      int32     `json:"node"`
	Type      string    `json:"type"` // change, authorization, authentication or security
	Principal string    `json:"principal"`
	Address   string    `json:"address"`
	Granted   bool      `json:"granted"`
	Sentence  string    `json:"sentence"`
	Change    string    `json:"change"` // what the request changed, as JSON text; may be empty
	Times     int       `json:"times"`
}
