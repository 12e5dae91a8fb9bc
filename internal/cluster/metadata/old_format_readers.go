package metadata

import "github.com/gregorhq/gregor/internal/security/auth"

// Before 0.10, auth.ReaderRole let its members join any group. The value of a member's config tells whether the member may rely on
// that. Versions before 0.10 ignore the value, so a cluster can go back, add members, and be upgraded again.

// KeepsToOwnGroups is the value for a member of auth.ReaderRole that has ACLs for all other groups that it needs.
const KeepsToOwnGroups = "own.groups"

// EarlierReaders returns the members of auth.ReaderRole that a version before 0.10 has added, and that have no such ACLs yet.
func (i *Image) EarlierReaders() (members []auth.Principal) {
	for key, value := range i.Configs(RoleResource, auth.ReaderRole).All {
		if member, err := auth.ParsePrincipal(key); err == nil && value != KeepsToOwnGroups {
			members = append(members, member)
		}
	}
	return members
}
