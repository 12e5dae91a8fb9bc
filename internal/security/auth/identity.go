package auth

import (
	"encoding/base64"
	"errors"
	"strconv"
	"strings"
	"time"
)

// Identity is a client as one node describes it to another, when it forwards a request or acts for the client.
type Identity struct {
	Principal Principal
	Groups    Groups
	GroupsEnd time.Time // when the token with the groups expires; zero if the sender itself stops using the groups by then
}

// withGroupsMark starts the encoded form of an identity that has groups.
const withGroupsMark = "groups."

var errIdentity = errors.New("invalid identity of a client")

// Encode returns the text that nodes send in the place of a principal. Without groups, it is the principal.
//
// With groups, it has no colon. A node that does not know groups thus takes it for an invalid principal, and refuses the
// request. It would ignore a separate field or header, and the denials of the groups with it.
func (i Identity) Encode() string {
	if i.Groups == "" {
		return i.Principal.String()
	}
	end := ""
	if !i.GroupsEnd.IsZero() {
		end = strconv.FormatInt(i.GroupsEnd.UnixMilli(), 10)
	}
	encode := base64.RawURLEncoding.EncodeToString
	return withGroupsMark + encode([]byte(i.Principal.String())) + "." + encode([]byte(i.Groups)) + "." + end
}

// ParseIdentity parses the output of Encode.
func ParseIdentity(text string) (i Identity, err error) {
	rest, hasGroups := strings.CutPrefix(text, withGroupsMark)
	if !hasGroups || strings.Contains(text, ":") {
		i.Principal, err = ParsePrincipal(text)
		return i, err
	}
	fields := strings.SplitN(rest, ".", 3)
	if len(fields) != 3 {
		return Identity{}, errIdentity
	}
	principal, badPrincipal := base64.RawURLEncoding.DecodeString(fields[0])
	groups, badGroups := base64.RawURLEncoding.DecodeString(fields[1])
	if badPrincipal != nil || badGroups != nil {
		return Identity{}, errIdentity
	}
	if i.Principal, err = ParsePrincipal(string(principal)); err != nil {
		return Identity{}, err
	}
	if i.Groups, err = ParseGroups(string(groups)); err != nil {
		return Identity{}, err
	}
	if fields[2] != "" {
		end, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil {
			return Identity{}, errIdentity
		}
		i.GroupsEnd = time.UnixMilli(end)
	}
	return i, nil
}
