package admin

import (
	"errors"
	"strings"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// Commands, files and the console take a group wherever they take a user for a rule or a role: alice is a user, and
// Group:analysts is a group. A provider may let its users choose their names, so a user called Group:analysts needs a
// spelling of its own, which is User:Group:analysts. Some commands also take Role:NAME, so a user with such a name
// is written User:Role:NAME.

const groupPrefix = auth.GroupType + ":"

// ErrWildcardGroup is the error for a rule that names auth.WildcardGroup.
var ErrWildcardGroup = errors.New("there is no wildcard for groups: name each group, or use the user *")

// needsUserPrefix reports whether a user's name starts with "Group:" or "Role:" after any number of "User:".
func needsUserPrefix(name string) bool {
	for strings.HasPrefix(name, member("")) {
		name = name[len(member("")):]
	}
	return strings.HasPrefix(name, groupPrefix) || strings.HasPrefix(name, auth.RoleType+":")
}

// ParseMember returns the user or the group that a name stands for.
func ParseMember(name string) auth.Principal {
	if group, ok := strings.CutPrefix(name, groupPrefix); ok {
		return auth.GroupPrincipal(group)
	}
	if needsUserPrefix(name) {
		name = strings.TrimPrefix(name, member(""))
	}
	return auth.Principal{Type: auth.Anonymous.Type, Name: name}
}

// MemberName is the inverse of ParseMember. It returns false for a principal that is neither a user nor a group.
func MemberName(principal string) (name string, ok bool) {
	user, isUser := strings.CutPrefix(principal, member(""))
	if isUser && !needsUserPrefix(user) {
		return user, true
	}
	return principal, isUser || strings.HasPrefix(principal, groupPrefix)
}

// UserMember returns the name for which ParseMember returns the user.
func UserMember(user string) string {
	name, _ := MemberName(member(user))
	return name
}
