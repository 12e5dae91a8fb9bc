package config

import "strings"

// ReadsGroups reports whether the settings name a groups claim, for any listener and any issuer.
func (s Static) ReadsGroups() bool {
	for key, value := range s { // any order
		if strings.HasSuffix(key, "sasl.oauthbearer.groups.claim.name") && strings.TrimSpace(value) != "" {
			return true
		}
	}
	return false
}
