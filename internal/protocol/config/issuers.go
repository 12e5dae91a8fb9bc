package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A node trusts a further issuer of OAuth tokens if keys have the prefix "issuer.NAME.".
const issuerPrefix = "issuer."

// issuerKeys describe one issuer, so a named issuer never takes them from the default issuer.
var issuerKeys = []string{
	"sasl.oauthbearer.expected.issuer", "sasl.oauthbearer.expected.audience", "sasl.oauthbearer.sub.claim.name",
	"sasl.oauthbearer.groups.claim.name", "sasl.oauthbearer.jwks.endpoint.url", "sasl.oauthbearer.ca.file",
	"console.oidc.client.id", "console.oidc.client.secret.file", "console.oidc.scope",
}

const maxIssuerName = 64

// IssuerKey returns the name that a key has for an issuer. The default issuer's name is empty.
func IssuerKey(issuer, key string) string {
	if issuer == "" {
		return key
	}
	return issuerPrefix + issuer + "." + key
}

// SplitIssuerKey is the inverse of IssuerKey.
func SplitIssuerKey(key string) (issuer, rest string) {
	if own, ok := strings.CutPrefix(key, issuerPrefix); ok {
		if issuer, rest, _ = strings.Cut(own, "."); issuer != "" {
			return issuer, rest
		}
	}
	return "", key
}

// Issuers returns the sorted names of the named issuers.
func (s Static) Issuers() (names []string) {
	for key := range s { // any order
		if name, _ := SplitIssuerKey(key); name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ForIssuer returns the values for an issuer. The default issuer's name is empty.
func (s Static) ForIssuer(name string) Static {
	if name == "" {
		return s
	}
	shared := maps.Clone(s)
	for _, key := range issuerKeys {
		delete(shared, key)
	}
	return shared.override(IssuerKey(name, ""))
}

// namedIssuerKey returns the definition of a named issuer's key.
func namedIssuerKey(issuer, rest string) (*Key, error) {
	if len(issuer) > maxIssuerName || strings.Trim(issuer, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" {
		return nil, fmt.Errorf("invalid issuer name %q in %s: use up to %d lower-case letters, digits and '-'",
			issuer, IssuerKey(issuer, rest), maxIssuerName)
	}
	if slices.Contains(issuerKeys, rest) {
		return BrokerKey(rest), nil
	}
	if BrokerKey(rest) != nil {
		return nil, fmt.Errorf("%s cannot be set for one issuer: use %s", IssuerKey(issuer, rest), rest)
	}
	var known []*Key
	for _, key := range issuerKeys {
		known = append(known, &Key{Name: IssuerKey(issuer, key)})
	}
	return nil, UnknownKey(IssuerKey(issuer, rest), known)
}
