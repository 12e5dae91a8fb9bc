package auth

import (
	"bytes"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// TokenRules defines which OAuth tokens are valid. A token is a signed JWT (RFC 7519).
type TokenRules struct {
	Issuer    string        // the provider
	Audience  []string      // a token must name at least one of these audiences
	UserClaim string        // the claim that holds the user name, such as "sub"
	Skew      time.Duration // the allowed clock skew between the provider and this node

	GroupClaim GroupClaim
	// Prefix goes before the names of the user and the groups. Without one, they must not be Reserved.
	Prefix   string
	Reserved ReservedNames
	// ReservesAdmin is set in a secure cluster, whose built-in admin has nothing to do with a provider's user of that name.
	ReservesAdmin bool
}

// RejectedToken is the error for a token that the provider has signed, but that is not valid here.
type RejectedToken struct {
	User string // the user that the token names
	Err  error
}

func (e RejectedToken) Error() string { return e.Err.Error() }
func (e RejectedToken) Unwrap() error { return e.Err }

// Bearer is the client that a valid token describes.
type Bearer struct {
	User   string
	Groups Groups
	End    time.Time // when the token expires, extended by the allowed skew
}

// TokenKeys are the public keys of an OAuth provider.
type TokenKeys struct {
	keys    []jose.JSONWebKey
	ignored []ignoredKey
}

// ignoredKey is a key that cannot verify signatures.
type ignoredKey struct{ id, reason string }

func (k ignoredKey) String() string {
	return fmt.Sprintf("the key %.100q is ignored: %.200s", k.id, k.reason)
}

// ErrTokenKey is returned when no known key verifies a token's signature. The provider may have rotated its keys.
var ErrTokenKey = errors.New("the token is not signed with a key from the OAuth provider")

// ErrTokenIssuer is returned when a known key has signed a token, but the token names another issuer.
var ErrTokenIssuer = errors.New("the token's issuer")

// tokenAlgorithms are the accepted signature algorithms. All of them are asymmetric. With a symmetric algorithm, an
// attacker could use the public key to sign tokens.
var tokenAlgorithms = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512,
	jose.ES256, jose.ES384, jose.ES512, jose.EdDSA}

const (
	minRSABits   = 2048
	maxTokenUser = 1024 // the same limit as for users with a password
)

// ParseTokenKeys parses a key set (RFC 7517). It ignores keys that cannot verify signatures.
func ParseTokenKeys(text []byte) (all TokenKeys, err error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	if err := json.Unmarshal(text, &set); err != nil {
		return all, fmt.Errorf("invalid key set: %w", err)
	}
	for _, one := range set.Keys {
		if key, err := parseTokenKey(one); err != nil {
			all.ignored = append(all.ignored, ignoredKey{key.KeyID, err.Error()})
		} else {
			all.keys = append(all.keys, key)
		}
	}
	if len(all.keys) == 0 && len(all.ignored) > 0 {
		return all, fmt.Errorf("the key set contains no public signing key; %v", all.ignored[0])
	}
	if len(all.keys) == 0 {
		return all, errors.New("the key set contains no public signing key")
	}
	return all, nil
}

// parseTokenKey parses one key. After an error, the result has only the key's id.
//
// Some providers pad base64 values, or attach certificates that Go rejects. The numbers of the key are enough to verify
// a signature, and the node trusts them because of where they come from, so it drops the padding and the certificates.
func parseTokenKey(text []byte) (key jose.JSONWebKey, err error) {
	var fields map[string]any
	if err := json.Unmarshal(text, &fields); err != nil {
		return key, errors.New("it is not a JSON object")
	}
	for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
		delete(fields, name)
	}
	for _, name := range []string{"n", "e", "x", "y"} {
		if value, ok := fields[name].(string); ok {
			fields[name] = strings.TrimRight(value, "=")
		}
	}
	if text, err = json.Marshal(fields); err == nil {
		err = key.UnmarshalJSON(text)
	}
	switch public, isRSA := key.Key.(*rsa.PublicKey); {
	case err != nil:
	case !key.Valid() || !key.IsPublic():
		err = errors.New("it is not a valid public key")
	case key.Use == "enc":
		err = errors.New("it is for encryption")
	case isRSA && public.N.BitLen() < minRSABits:
		err = fmt.Errorf("it has %d bits, but needs at least %d", public.N.BitLen(), minRSABits)
	default:
		return key, nil
	}
	id, _ := fields["kid"].(string)
	return jose.JSONWebKey{KeyID: id}, err
}

var (
	errNotJWT = errors.New("the token is not a signed JWT, or uses an algorithm that is not allowed")
	errClaims = errors.New("the token has invalid claims")
)

// PeekToken returns two claims of a token without verifying it. They are only good for choosing the rules and the keys.
func PeekToken(token string) (issuer, subject string, err error) {
	parsed, err := jwt.ParseSigned(token, tokenAlgorithms)
	if err != nil {
		return "", "", errNotJWT
	}
	var claims jwt.Claims
	if err := parsed.UnsafeClaimsWithoutVerification(&claims); err != nil {
		return "", "", errClaims
	}
	return claims.Issuer, claims.Subject, nil
}

// Verify checks a token, and returns the client that it describes.
func (r *TokenRules) Verify(token string, keys TokenKeys, now time.Time) (Bearer, error) {
	parsed, err := jwt.ParseSigned(token, tokenAlgorithms)
	if err != nil {
		return Bearer{}, errNotJWT
	}
	if !keys.verify(parsed) {
		for _, key := range keys.ignored {
			if key.id == parsed.Headers[0].KeyID {
				return Bearer{}, fmt.Errorf("%w; %v", ErrTokenKey, key)
			}
		}
		return Bearer{}, ErrTokenKey
	}
	var claims jwt.Claims
	var all map[string]any
	if err := parsed.UnsafeClaimsWithoutVerification(&claims, &all); err != nil { // the signature has been verified
		return Bearer{}, errClaims
	}
	bearer, err := r.checkClaims(claims, all, now)
	if user, _ := all[r.UserClaim].(string); err != nil && user != "" {
		return Bearer{}, RejectedToken{r.Prefix + user, err}
	}
	return bearer, err
}

// checkClaims checks the claims of a token whose signature is valid.
func (r *TokenRules) checkClaims(claims jwt.Claims, all map[string]any, now time.Time) (Bearer, error) {
	if claims.Expiry == nil || claims.IssuedAt == nil {
		return Bearer{}, errors.New("the token lacks the exp or iat claim")
	}
	audience := claims.Audience
	// An access token from Amazon Cognito has no audience, and names its client instead. In the tokens of other
	// providers, client_id does not say whom the token is for.
	if client, ok := all["client_id"].(string); ok && len(audience) == 0 && all["token_use"] == "access" {
		audience = jwt.Audience{client}
	}
	switch err := claims.ValidateWithLeeway(jwt.Expected{Time: now}, r.Skew); {
	case r.Issuer == "" || claims.Issuer != r.Issuer:
		return Bearer{}, fmt.Errorf("%w is %.100q, want %q", ErrTokenIssuer, claims.Issuer, r.Issuer)
	case !r.hasAudience(audience):
		return Bearer{}, fmt.Errorf("the token's audience is %.100q, want one of %q", []string(audience), r.Audience)
	case errors.Is(err, jwt.ErrExpired):
		return Bearer{}, errors.New("the token has expired")
	case err != nil:
		return Bearer{}, errors.New("the token is not valid yet")
	}
	return r.bearer(all, claims.Expiry.Time().Add(r.Skew))
}

var errTokenForAdmin = errors.New(`the name "admin" is reserved for the cluster's built-in admin: ` +
	`use another user of the provider, and give it the role admin`)

// IsAdmin reports whether a token for this user would make its bearer the built-in admin.
func (r *TokenRules) IsAdmin(user string) bool { return r.ReservesAdmin && r.Prefix+user == AdminUser }

// bearer returns the user and the groups in verified claims.
func (r *TokenRules) bearer(claims map[string]any, end time.Time) (Bearer, error) {
	user, _ := claims[r.UserClaim].(string)
	if strings.TrimSpace(user) == "" || len(user) > maxTokenUser || strings.ContainsFunc(user, unicode.IsControl) {
		return Bearer{}, fmt.Errorf("the token has no valid user name in the %s claim", r.UserClaim)
	}
	if r.IsAdmin(user) {
		return Bearer{}, errTokenForAdmin
	}
	groups, err := r.GroupClaim.Read(claims, r.Prefix)
	if err != nil {
		return Bearer{}, err
	}
	if r.Prefix == "" {
		for _, name := range append(groups.Names(), user) {
			if err := r.Reserved.Check(name); err != nil {
				return Bearer{}, err
			}
		}
	}
	return Bearer{User: r.Prefix + user, Groups: groups, End: end}, nil
}

// verify reports whether one of the keys verifies a token's signature.
func (k TokenKeys) verify(token *jwt.JSONWebToken) bool {
	header := token.Headers[0]
	for _, key := range k.keys {
		if (header.KeyID == "" || key.KeyID == header.KeyID) && (key.Algorithm == "" || key.Algorithm == header.Algorithm) && token.Claims(key.Key) == nil {
			return true
		}
	}
	return false
}

func (r *TokenRules) hasAudience(audience jwt.Audience) bool {
	for _, one := range r.Audience {
		if audience.Contains(one) {
			return true
		}
	}
	return false
}

var errBearer = errors.New("invalid OAUTHBEARER message")

// ParseBearer parses the first OAUTHBEARER message (RFC 7628). identity is the user that the client asks to act as, or
// "" for the user named in the token.
func ParseBearer(message []byte) (token, identity string, err error) {
	fields := strings.Split(string(message), "\x01")
	if !utf8.Valid(message) || bytes.IndexByte(message, 0) >= 0 || len(fields) < 4 || fields[len(fields)-1] != "" || fields[len(fields)-2] != "" {
		return "", "", errBearer
	}
	header := strings.Split(fields[0], ",")
	if len(header) != 3 || header[0] != "n" && header[0] != "y" || header[2] != "" {
		return "", "", errBearer
	}
	if header[1] != "" {
		ok := false
		if identity, ok = scramName(header[1], "a="); !ok {
			return "", "", errBearer
		}
	}
	for _, field := range fields[1 : len(fields)-2] {
		key, value, ok := strings.Cut(field, "=")
		if !ok || key == "" || key == "auth" && token != "" {
			return "", "", errBearer
		}
		if key == "auth" {
			scheme, rest, _ := strings.Cut(value, " ")
			if token = strings.TrimSpace(rest); !strings.EqualFold(scheme, "Bearer") || token == "" {
				return "", "", errBearer
			}
		}
	}
	if token == "" {
		return "", "", errBearer
	}
	return token, identity, nil
}
