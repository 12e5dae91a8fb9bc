package auth

import (
	"fmt"
	"strings"
)

// ACLs, roles, quotas and super.users know a client only by its name. So each further issuer of tokens has a prefix,
// which its names always have and no other way to log in can produce.
const (
	issuerPrefix = "issuer:"
	// ServiceAccountPrefix begins the name of a Kubernetes service account, before NAMESPACE:NAME.
	ServiceAccountPrefix = "system:serviceaccount:"
)

// IssuerPrefix returns the prefix of the users and groups of a named issuer. The name must not contain a colon.
func IssuerPrefix(name string) string { return issuerPrefix + name + ":" }

// IssuerOf returns the named issuer whose prefix a user or a group has, or "" if it has none.
func IssuerOf(name string) string {
	rest, hasPrefix := strings.CutPrefix(name, issuerPrefix)
	issuer, _, hasName := strings.Cut(rest, ":")
	if !hasPrefix || !hasName {
		return ""
	}
	return issuer
}

// ReservedNames says which names a password, a certificate or a token of the default issuer cannot prove.
//
// A node that uses neither feature reserves nothing, so existing users keep their names. The default issuer may itself be a
// Kubernetes cluster.
type ReservedNames struct {
	// Issuers is set if the node has any named issuer. It covers all names, because permissions outlast an issuer's settings.
	Issuers         bool
	ServiceAccounts bool
}

// Check returns an error if the name of a user or a group is reserved.
func (r ReservedNames) Check(name string) error {
	if rest, ok := strings.CutPrefix(name, issuerPrefix); r.Issuers && ok && strings.Contains(rest, ":") {
		return fmt.Errorf("the name %.100q is reserved: names like issuer:NAME:… come only from the tokens of that issuer", name)
	}
	if r.ServiceAccounts && strings.HasPrefix(name, ServiceAccountPrefix) {
		return fmt.Errorf("the name %.100q is reserved: with sasl.oauthbearer.kubernetes.audience, names like %s… come only from "+
			"this Kubernetes cluster's tokens for that audience", name, ServiceAccountPrefix)
	}
	return nil
}
