package oauth

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// Issuers are the issuers that a listener trusts. The default issuer, if any, is the first.
type Issuers []*Issuer

// Check verifies a token, as described for api.LoginOptions.CheckToken.
//
// The token's unverified claims select the issuers to try, so a token never waits for an unrelated issuer, and never
// makes the node contact one. Several can fit, because many Kubernetes clusters share an iss claim. Their keys decide.
func (all Issuers) Check(token string) (auth.Bearer, error) {
	issuer, subject, err := auth.PeekToken(token)
	if err != nil {
		return auth.Bearer{}, err
	}
	var refusal error
	var withoutKey Issuers
	for _, t := range all {
		if !t.fits(issuer, subject) {
			continue
		}
		bearer, _, err := t.verify(t.Rules, token)
		switch {
		case err == nil:
			return bearer, nil
		case errors.Is(err, auth.ErrTokenKey):
			withoutKey = append(withoutKey, t)
		default:
			refusal = err
		}
	}
	if refusal != nil { // an issuer has signed the token, so newer keys would not help
		return auth.Bearer{}, refusal
	}
	for _, t := range withoutKey {
		t.wake()
	}
	refusal = fmt.Errorf("the token's issuer is %.100q, want %s", issuer, all.describe())
	for _, t := range withoutKey {
		var bearer auth.Bearer
		if bearer, refusal = t.CheckWith(t.Rules, token); !errors.Is(refusal, auth.ErrTokenKey) {
			return bearer, refusal
		}
	}
	return auth.Bearer{}, refusal
}

// Provider returns a named issuer, or the default issuer for "". It returns nil if there is none.
func (all Issuers) Provider(name string) *Issuer {
	for _, t := range all {
		if t.Name == name && t.cluster == nil {
			return t
		}
	}
	return nil
}

// ReadsGroups reports whether any issuer has a groups claim.
func (all Issuers) ReadsGroups() bool {
	return slices.ContainsFunc(all, func(t *Issuer) bool { return t.Rules.GroupClaim.String() != "" })
}

// fits reports whether a token with these claims can be from this issuer.
func (t *Issuer) fits(issuer, subject string) bool {
	if t.cluster != nil { // its iss claim is unknown until the API server has answered
		return strings.HasPrefix(subject, auth.ServiceAccountPrefix)
	}
	return issuer == t.Rules.Issuer
}

func (all Issuers) describe() string {
	var names []string
	for _, t := range all {
		if t.cluster != nil {
			names = append(names, "a service account of this Kubernetes cluster")
		} else {
			names = append(names, fmt.Sprintf("%q", t.Rules.Issuer))
		}
	}
	return strings.Join(names, " or ")
}
