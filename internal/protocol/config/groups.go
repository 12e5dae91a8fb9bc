package config

import "strings"

// GroupsClaim is the key that names the claim with a user's groups.
const GroupsClaim = "sasl.oauthbearer.groups.claim.name"

// ReadsGroupsOf reports whether the settings name a groups claim for an issuer, on any listener.
func (s Static) ReadsGroupsOf(issuer string) bool {
	for key, value := range s { // any order
		if of, _ := SplitIssuerKey(key); of == issuer && strings.HasSuffix(key, GroupsClaim) && strings.TrimSpace(value) != "" {
			return true
		}
	}
	return false
}

// ReadsGroups reports whether the settings name a groups claim, for any listener and any issuer.
func (s Static) ReadsGroups() bool {
	for key, value := range s { // any order
		if strings.HasSuffix(key, GroupsClaim) && strings.TrimSpace(value) != "" {
			return true
		}
	}
	return false
}
