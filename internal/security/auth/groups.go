package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// GroupType is the principal type of the groups that an OAuth token names. It has nothing to do with consumer groups.
const GroupType = "Group"

// GroupPrincipal returns the principal that represents a group in ACLs and among the members of a role.
func GroupPrincipal(name string) Principal { return Principal{GroupType, name} }

// Groups is what a login says about a user's groups. It has three forms:
//
//   - zero, if the login does not deal with groups, like a password or a token of an issuer without a groups claim
//   - UnknownGroups
//   - a list of names, which may be empty
//
// It is a string so that it is immutable, can be part of a map key, and travels between nodes as it is.
type Groups string

// UnknownGroups stands for the groups of a user whose token lacks the configured claim. Many providers omit the claim
// for a user without groups, so such a login must work. But some also omit it when the client asks for fewer scopes,
// which must not lift a denial. So no group's permissions apply to such a user, and the denials of all groups do.
const UnknownGroups Groups = "?"

// A list is listMark followed by the sorted names, each of which ends with nameEnd.
const (
	listMark = "="
	nameEnd  = "\n"
)

// The limits for the groups of one login. Entra ID puts up to 200 groups into a token, each with an id of 36 bytes.
const (
	maxGroups     = 500
	maxGroupName  = 512
	MaxGroupsSize = 16 << 10 // the length of a Groups value
)

// NewGroups returns a list of groups. The names may be in any order, and may be repeated.
func NewGroups(names ...string) (Groups, error) {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > maxGroups {
		return "", fmt.Errorf("%d groups are more than the limit of %d", len(names), maxGroups)
	}
	var list strings.Builder
	list.WriteString(listMark)
	for _, name := range names {
		if !validGroupName(name) {
			return "", fmt.Errorf("the group %.100q is empty, has a control character, or is longer than %d bytes", name, maxGroupName)
		}
		list.WriteString(name + nameEnd)
	}
	if list.Len() > MaxGroupsSize {
		return "", fmt.Errorf("the names of the groups take %d bytes, which is more than the limit of %d", list.Len(), MaxGroupsSize)
	}
	return Groups(list.String()), nil
}

func validGroupName(name string) bool {
	return name != "" && len(name) <= maxGroupName && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// ParseGroups checks a Groups value that another node has sent.
func ParseGroups(text string) (Groups, error) {
	groups := Groups(text)
	if groups == "" || groups == UnknownGroups {
		return groups, nil
	}
	if len(text) <= MaxGroupsSize {
		if rebuilt, err := NewGroups(groups.Names()...); err == nil && rebuilt == groups {
			return groups, nil
		}
	}
	return "", fmt.Errorf("invalid list of groups %.100q", text)
}

// All yields the names in order. It does not allocate.
func (g Groups) All(yield func(name string) bool) {
	rest, isList := strings.CutPrefix(string(g), listMark)
	for isList && rest != "" {
		var name string
		if name, rest, _ = strings.Cut(rest, nameEnd); !yield(name) {
			return
		}
	}
}

// Names returns the names in order.
func (g Groups) Names() []string { return slices.Collect(g.All) }

// State names the form of the value for users and their programs: none, unknown or listed.
func (g Groups) State() string {
	switch g {
	case "":
		return "none"
	case UnknownGroups:
		return "unknown"
	}
	return "listed"
}

// MarshalJSON returns the names as an array.
func (g Groups) MarshalJSON() ([]byte, error) { return json.Marshal(append([]string{}, g.Names()...)) }

// GroupClaim locates the groups among a token's claims. The zero value means that groups do not count.
type GroupClaim struct {
	text string   // as configured
	path []string // the claim, and then a field of each nested object
}

// ParseGroupClaim parses the name of a claim, or a path in the notation of JSONPath. Text that does not start with "$"
// is one name, whatever it contains:
//
//	cognito:groups
//	https://example.com/groups
//	$.realm_access.roles
//	$.resource_access['my.client'].roles
func ParseGroupClaim(text string) (GroupClaim, error) {
	if text == "" {
		return GroupClaim{}, nil
	}
	rest, isPath := strings.CutPrefix(text, "$")
	if !isPath {
		return GroupClaim{text, []string{text}}, nil
	}
	claim := GroupClaim{text: text}
	for rest != "" || claim.path == nil {
		name, after, ok := cutPathStep(rest)
		if !ok {
			return GroupClaim{}, fmt.Errorf("invalid groups claim %q: use a name such as groups, or a path such as "+
				"$.realm_access.roles or $.resource_access['my.client'].roles", text)
		}
		claim.path, rest = append(claim.path, name), after
	}
	return claim, nil
}

// cutPathStep removes .NAME, ['NAME'] or ["NAME"] from the start of a path.
func cutPathStep(path string) (name, rest string, ok bool) {
	for _, quote := range []string{`'`, `"`} {
		if quoted, found := strings.CutPrefix(strings.TrimPrefix(path, "."), "["+quote); found {
			name, rest, ok = strings.Cut(quoted, quote+"]")
			return name, rest, ok && name != ""
		}
	}
	if name, ok = strings.CutPrefix(path, "."); !ok {
		return "", "", false
	}
	if end := strings.IndexAny(name, ".["); end >= 0 {
		name, rest = name[:end], name[end:]
	}
	return name, rest, name != "" && name != "*"
}

// String returns the claim as it was configured, or "" for the zero value.
func (c GroupClaim) String() string { return c.text }

// Read returns the groups in the claims of a verified token, each with the prefix in front of its name. After an error,
// the caller must refuse the login: a group that is left out could be one that an ACL denies.
func (c GroupClaim) Read(claims map[string]any, prefix string) (Groups, error) {
	if c.path == nil {
		return "", nil
	}
	if c.isOmitted(claims) {
		return "", fmt.Errorf("the provider left the %s claim out of the token because the user has too many groups: "+
			"have it send only the groups that are assigned to the application", c)
	}
	groups, err := c.read(claims, prefix)
	if err != nil {
		return "", fmt.Errorf("the token has an invalid %s claim: %w", c, err)
	}
	return groups, nil
}

// isOmitted reports whether the token says that the claim has to be fetched from elsewhere (OpenID Connect Core,
// section 5.6.2). Entra ID does so above 200 groups, and in some flows sets hasgroups instead.
func (c GroupClaim) isOmitted(claims map[string]any) bool {
	name := c.path[0]
	elsewhere, _ := claims["_claim_names"].(map[string]any)
	if _, listed := elsewhere[name]; listed {
		return true
	}
	hasGroups := claims["hasgroups"] == true || claims["hasgroups"] == "true"
	return hasGroups && name == "groups" && claims[name] == nil
}

func (c GroupClaim) read(claims map[string]any, prefix string) (Groups, error) {
	var value any = claims
	for _, name := range c.path {
		object, ok := value.(map[string]any)
		if !ok {
			return "", fmt.Errorf("the value that should have the field %q is not an object", name)
		}
		if value = object[name]; value == nil {
			return UnknownGroups, nil
		}
	}
	names, err := groupNames(value)
	if err != nil {
		return "", err
	}
	for i, name := range names {
		if name != "" { // NewGroups refuses an empty name
			names[i] = prefix + name
		}
	}
	return NewGroups(names...)
}

var errGroupsType = errors.New("it must be a list of strings")

// groupNames converts a claim's value. Some providers send a single group as a string, and some join several with commas.
// Names can contain commas too, so a string with a comma has no safe reading.
func groupNames(value any) (names []string, _ error) {
	if name, ok := value.(string); ok && !strings.Contains(name, ",") {
		return []string{name}, nil
	}
	list, ok := value.([]any)
	if !ok {
		return nil, errGroupsType
	}
	for _, element := range list {
		name, ok := element.(string)
		if !ok {
			return nil, errGroupsType
		}
		names = append(names, name)
	}
	return names, nil
}
