package oauth

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
)

const (
	issuerKey     = "sasl.oauthbearer.expected.issuer"
	audienceKey   = "sasl.oauthbearer.expected.audience"
	groupsKey     = "sasl.oauthbearer.groups.claim.name"
	keysKey       = "sasl.oauthbearer.jwks.endpoint.url"
	caKey         = "sasl.oauthbearer.ca.file"
	namesKey      = "sasl.oauthbearer.issuers"
	kubernetesKey = "sasl.oauthbearer.kubernetes.audience"
)

// Configured reports whether a listener's settings name an issuer of any kind.
func Configured(s config.Static) bool {
	names, err := trustedNames(s)
	return len(names) > 0 || err != nil || layers(s).String(issuerKey) != "" || TrustsKubernetes(s)
}

// TrustsKubernetes reports whether service accounts can log in with a listener's settings.
func TrustsKubernetes(s config.Static) bool { return len(layers(s).List(kubernetesKey)) > 0 }

func layers(s config.Static) config.Layers { return config.Layers{Static: s.Layer()} }

// trustedNames returns the named issuers that a listener trusts.
func trustedNames(s config.Static) ([]string, error) {
	all := s.Issuers()
	if _, limited := s[namesKey]; !limited {
		return all, nil
	}
	wanted := layers(s).List(namesKey)
	for _, name := range wanted {
		if !slices.Contains(all, name) {
			return nil, fmt.Errorf("%s names the issuer %q: set %s, or remove the name", namesKey, name, config.IssuerKey(name, issuerKey))
		}
	}
	return slices.DeleteFunc(all, func(name string) bool { return !slices.Contains(wanted, name) }), nil
}

// NewIssuers returns the issuers that a listener's settings describe. It reads local files, but contacts no issuer.
func NewIssuers(s config.Static, reserved auth.ReservedNames) (Issuers, error) {
	if err := checkShared(layers(s)); err != nil {
		return nil, err
	}
	names, err := trustedNames(s)
	if err != nil {
		return nil, err
	}
	if describesDefault(layers(s)) || !Configured(s) {
		names = slices.Insert(names, 0, "")
	}
	var all Issuers
	for _, name := range names {
		t, err := newProvider(name, layers(s.ForIssuer(name)), reserved)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(all, t.overlaps); i >= 0 {
			return nil, fmt.Errorf("%s and %s accept the same tokens, whose users would have two names: remove one, or use different audiences",
				all[i].key(issuerKey), t.key(issuerKey))
		}
		all = append(all, t)
	}
	if TrustsKubernetes(s) {
		t, err := newKubernetes(layers(s))
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	return all, nil
}

// describesDefault reports whether a setting would have no effect without the default issuer.
func describesDefault(l config.Layers) bool {
	isSet := func(key string) bool { return l.String(key) != "" }
	return slices.ContainsFunc([]string{issuerKey, audienceKey, groupsKey, keysKey, caKey}, isSet)
}

// checkShared checks the settings that apply to all issuers.
func checkShared(l config.Layers) error {
	if skew := l.Int("sasl.oauthbearer.clock.skew.seconds"); skew < 0 || skew > 3600 {
		return fmt.Errorf("invalid sasl.oauthbearer.clock.skew.seconds %d: must be from 0 to 3600", skew)
	}
	for _, key := range []string{"refresh.ms", "retry.backoff.ms", "retry.backoff.max.ms"} {
		if key = "sasl.oauthbearer.jwks.endpoint." + key; l.Int(key) < 1 {
			return fmt.Errorf("invalid %s %d: must be at least 1", key, l.Int(key))
		}
	}
	class := l.String("sasl.server.callback.handler.class")
	if class != "" && !strings.HasSuffix(class, ".OAuthBearerValidatorCallbackHandler") {
		return fmt.Errorf("sasl.server.callback.handler.class=%s is not supported: remove the setting", class)
	}
	return nil
}

// newIssuer returns an issuer that has only the shared settings.
func newIssuer(l config.Layers) *Issuer {
	ms := func(key string) time.Duration {
		return time.Duration(l.Int("sasl.oauthbearer.jwks.endpoint."+key)) * time.Millisecond
	}
	return &Issuer{
		Rules:    auth.TokenRules{Skew: time.Duration(l.Int("sasl.oauthbearer.clock.skew.seconds")) * time.Second},
		interval: ms("refresh.ms"), pause: ms("retry.backoff.ms"), max: ms("retry.backoff.max.ms"),
		wanted: make(chan struct{}, 1), fetched: make(chan struct{}),
	}
}

// newProvider returns the default issuer or a named one. If its keys are in a local file, it loads them immediately.
func newProvider(name string, l config.Layers, reserved auth.ReservedNames) (*Issuer, error) {
	t := newIssuer(l)
	t.Name, t.keysURL, t.caFile = name, l.String(keysKey), l.String(caKey)
	t.Rules.Issuer, t.Rules.Audience = l.String(issuerKey), l.List(audienceKey)
	t.Rules.UserClaim, t.Rules.Reserved = l.String("sasl.oauthbearer.sub.claim.name"), reserved
	if name != "" {
		t.Rules.Prefix = auth.IssuerPrefix(name)
	}
	if t.Rules.Issuer == "" || len(t.Rules.Audience) == 0 {
		return nil, fmt.Errorf("OAUTHBEARER needs %s and %s: set them to the tokens' iss and aud claims (for Cognito, iss and client_id)",
			t.key(issuerKey), t.key(audienceKey))
	}
	var err error
	if t.Rules.GroupClaim, err = auth.ParseGroupClaim(l.String(groupsKey)); err != nil {
		return nil, fmt.Errorf("%s: %w", t.key(groupsKey), err)
	}
	if _, err := t.client(); err != nil {
		return nil, err
	}
	if file, ok := strings.CutPrefix(t.keysURL, "file:"); ok {
		if _, err := t.load(context.Background()); err != nil {
			return nil, fmt.Errorf("%s: %s: %w", t.key(keysKey), file, err)
		}
		return t, nil
	}
	first, key := t.keysURL, keysKey
	if first == "" {
		first, key = t.Rules.Issuer, issuerKey
	}
	if err := CheckURL(first); err != nil {
		return nil, fmt.Errorf("%s: %w", t.key(key), err)
	}
	return t, nil
}

// key returns the name of one of the issuer's settings.
func (t *Issuer) key(key string) string { return config.IssuerKey(t.Name, key) }

// overlaps reports whether two issuers accept the same tokens. The iss claim alone does not say so, because many
// Kubernetes clusters use the same one.
func (t *Issuer) overlaps(other *Issuer) bool {
	shared := func(audience string) bool { return slices.Contains(other.Rules.Audience, audience) }
	return t.Rules.Issuer == other.Rules.Issuer && t.keysURL == other.keysURL && slices.ContainsFunc(t.Rules.Audience, shared)
}
