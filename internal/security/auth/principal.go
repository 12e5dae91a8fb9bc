package auth

import (
	"fmt"
	"strings"
)

// Principal identifies a client. Use == to compare principals: names are case-sensitive.
type Principal struct {
	Type string // "User", NodeType, or another type that an ACL names
	Name string
}

// NodeType is the principal type of cluster nodes. The principal's name is the node id.
const NodeType = "Node"

// Anonymous is the principal of clients that do not authenticate.
var Anonymous = Principal{"User", "ANONYMOUS"}

// String returns the principal in Kafka's format, such as "User:alice".
func (p Principal) String() string { return p.Type + ":" + p.Name }

// ParsePrincipal parses the output of String. The name may contain colons.
func ParsePrincipal(text string) (Principal, error) {
	kind, name, ok := strings.Cut(text, ":")
	if !ok {
		return Principal{}, fmt.Errorf("invalid principal %q: use TYPE:NAME, such as User:alice", text)
	}
	return Principal{kind, name}, nil
}

// ParseSuperUsers parses the value of super.users: principals separated by semicolons.
func ParseSuperUsers(text string) ([]Principal, error) {
	var all []Principal
	for user := range strings.SplitSeq(text, ";") {
		if user = strings.TrimSpace(user); user == "" {
			continue
		}
		p, err := ParsePrincipal(user)
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}
