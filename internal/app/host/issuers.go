package host

import (
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/oauth"
)

// Issuers returns the issuers of tokens that each listener trusts.
func (h *Host) Issuers() map[string]oauth.Issuers {
	all := map[string]oauth.Issuers{}
	for listener, s := range h.logins.sasl { // any order
		all[listener] = s.issuers
	}
	return all
}

// issuerProblems reports each issuer whose keys the node cannot fetch, once for all listeners.
func (h *Host) issuerProblems() (all []wire.HostProblem) {
	for _, listener := range slices.Sorted(maps.Keys(h.logins.sasl)) {
		for _, issuer := range h.logins.sasl[listener].issuers {
			hasKeys, failure := issuer.State()
			reported := slices.ContainsFunc(all, func(p wire.HostProblem) bool { return p.Name == issuer.Label() })
			if failure == nil || reported {
				continue
			}
			effect := "Logins work with the keys that the node has, until the issuer replaces them."
			if !hasKeys {
				effect = "Its users cannot log in to this node."
			}
			all = append(all, wire.HostProblem{
				Kind: "issuer_keys", Name: issuer.Label(), Critical: !hasKeys,
				State: "cannot fetch the keys", Detail: "of the token issuer " + issuer.URL(),
				Cause:  fmt.Sprintf("%s The last attempt failed: %.500s.", effect, failure),
				Remedy: "Let the node reach the issuer, or correct its settings. The node keeps trying.",
			})
		}
	}
	return all
}
