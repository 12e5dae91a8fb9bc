package auth

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

var tokenTime = time.Unix(1_800_000_000, 0)

func signToken(t testing.TB, algorithm jose.SignatureAlgorithm, key any, id string, claims map[string]any) string {
	t.Helper()
	options := &jose.SignerOptions{}
	if id != "" {
		options.WithHeader("kid", id)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, options)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(claims)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signer.Sign(text)
	if err != nil {
		t.Fatal(err)
	}
	token, err := signed.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestTokens(t *testing.T) {
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	ecKey, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	otherKey, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	edPublic, edKey, _ := ed25519.GenerateKey(rand.Reader)
	set, err := json.Marshal(map[string]any{"keys": []any{
		map[string]string{"kty": "unknown"}, map[string]string{"kty": "oct", "k": "c2VjcmV0", "kid": "symmetric"},
		jose.JSONWebKey{Key: rsaKey.Public(), KeyID: "rsa"}, jose.JSONWebKey{Key: ecKey.Public(), KeyID: "ec", Algorithm: "ES256", Use: "sig"},
		jose.JSONWebKey{Key: edPublic, KeyID: "ed"}, jose.JSONWebKey{Key: otherKey.Public(), KeyID: "encryption", Use: "enc"},
	}})
	if err != nil {
		t.Fatal(err)
	}
	keys, err := ParseTokenKeys(set)
	if err != nil || len(keys.keys) != 3 {
		t.Fatalf("%d keys, %v", len(keys.keys), err)
	}
	rules := TokenRules{Issuer: "https://login.example.com", Audience: []string{"kafka", "events"}, UserClaim: "sub", Skew: 30 * time.Second}
	base := map[string]any{"iss": rules.Issuer, "aud": []string{"other", "kafka"}, "sub": "alice", "iat": tokenTime.Unix() - 60, "exp": tokenTime.Unix() + 60}
	with := func(key string, value any) map[string]any {
		claims := maps.Clone(base)
		claims[key] = value
		if value == nil {
			delete(claims, key)
		}
		return claims
	}
	sign := func(claims map[string]any) string { return signToken(t, jose.ES256, ecKey, "ec", claims) }
	good := sign(base)
	parts := strings.Split(good, ".")
	der, _ := x509.MarshalPKIXPublicKey(rsaKey.Public())
	none := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`))
	for name, c := range map[string]struct{ token, want string }{
		"ES256":                {good, ""},
		"RS256":                {signToken(t, jose.RS256, rsaKey, "rsa", base), ""},
		"PS512":                {signToken(t, jose.PS512, rsaKey, "rsa", base), ""},
		"EdDSA":                {signToken(t, jose.EdDSA, edKey, "ed", base), ""},
		"no key id":            {signToken(t, jose.ES256, ecKey, "", base), ""},
		"audience as string":   {sign(with("aud", "events")), ""},
		"expired within skew":  {sign(with("exp", tokenTime.Unix()-20)), ""},
		"expired":              {sign(with("exp", tokenTime.Unix()-31)), "expired"},
		"no expiry":            {sign(with("exp", nil)), "lacks"},
		"no issue time":        {sign(with("iat", nil)), "lacks"},
		"issued later":         {sign(with("iat", tokenTime.Unix()+100)), "not valid yet"},
		"not valid yet":        {sign(with("nbf", tokenTime.Unix()+100)), "not valid yet"},
		"other issuer":         {sign(with("iss", rules.Issuer+"/")), "issuer"},
		"no issuer":            {sign(with("iss", nil)), "issuer"},
		"other audience":       {sign(with("aud", "kafka2")), "audience"},
		"no audience":          {sign(with("aud", nil)), "audience"},
		"no user":              {sign(with("sub", nil)), "user name"},
		"blank user":           {sign(with("sub", " ")), "user name"},
		"user is a number":     {sign(with("sub", 7)), "invalid claims"},
		"user with a newline":  {sign(with("sub", "alice\nbob")), "user name"},
		"unknown key":          {signToken(t, jose.ES256, otherKey, "new", base), "not signed with a key"},
		"other key, known id":  {signToken(t, jose.ES256, otherKey, "ec", base), "not signed with a key"},
		"key for encryption":   {signToken(t, jose.ES256, otherKey, "encryption", base), "not signed with a key"},
		"changed claims":       {parts[0] + "." + strings.Split(sign(with("sub", "bob")), ".")[1] + "." + parts[2], "not signed with a key"},
		"no signature":         {none + "." + parts[1] + ".", "not a signed JWT"},
		"HMAC with public key": {signToken(t, jose.HS256, der, "rsa", base), "not a signed JWT"},
		"HMAC with known key":  {signToken(t, jose.HS256, []byte("secret, but 32 bytes or longer.."), "symmetric", base), "not a signed JWT"},
		"empty":                {"", "not a signed JWT"},
	} {
		bearer, err := rules.Verify(c.token, keys, tokenTime)
		user, end := bearer.User, bearer.End
		if c.want == "" && (err != nil || user != "alice" || !end.After(tokenTime)) || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want) || user != "") {
			t.Errorf("%s: user %q until %v, %v", name, user, end, err)
		}
		if errors.Is(err, ErrTokenKey) != strings.HasPrefix(c.want, "not signed") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := (&TokenRules{UserClaim: "sub"}).Verify(sign(with("iss", nil)), keys, tokenTime); err == nil {
		t.Error("rules without an issuer accepted a token")
	}
	small, err := jose.JSONWebKey{Key: &rsa.PublicKey{N: new(big.Int).SetBit(big.NewInt(1), minRSABits-2, 1), E: 65537}}.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	for _, invalid := range []string{"", "{}", `{"keys":[` + string(small) + `]}`} {
		if _, err := ParseTokenKeys([]byte(invalid)); err == nil {
			t.Errorf("accepted the key set %s", invalid)
		}
	}
}

func TestParseBearer(t *testing.T) {
	for message, want := range map[string]string{
		"n,,\x01auth=Bearer abc\x01\x01":                      "abc ",
		"n,a=bo=2Cb,\x01auth=bearer abc\x01\x01":              "abc bo,b",
		"n,,\x01traceId=1 2\x01auth=Bearer abc\x01x=\x01\x01": "abc ",
		"n,,\x01auth=Bearer abc\x01":                          "",
		"n,,\x01auth=Bearer abc\x01\x01more":                  "",
		"n,,\x01auth=Bearer \x01\x01":                         "",
		"n,,\x01auth=Basic abc\x01\x01":                       "",
		"n,,\x01auth=Bearer abc\x01auth=Bearer def\x01\x01":   "",
		"n,,\x01host=a\x01\x01":                               "",
		"n,b=x,\x01auth=Bearer abc\x01\x01":                   "",
		"p=x,,\x01auth=Bearer abc\x01\x01":                    "",
		"\x01":                                                "",
		"":                                                    "",
	} {
		token, identity, err := ParseBearer([]byte(message))
		if got := token + " " + identity; err == nil && got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", message, got, err)
		}
	}
}

// A login must never panic, whatever the input, and must never accept a token without a valid signature.
func FuzzBearer(f *testing.F) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	set, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "a"}}})
	keys, err := ParseTokenKeys(set)
	if err != nil {
		f.Fatal(err)
	}
	other, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	token := signToken(f, jose.ES256, other, "a", map[string]any{"iss": "i", "aud": "a", "sub": "s", "iat": 1, "exp": 1 << 40})
	f.Add([]byte("n,a=s,\x01auth=Bearer "+token+"\x01\x01"), set)
	f.Add([]byte("n,,\x01a=b\x01auth=Bearer eyJhbGciOiJub25lIn0.e30.\x01\x01"), []byte(`{"keys":[{"kty":"RSA","n":"AQAB","e":"AQAB"}]}`))
	f.Fuzz(func(t *testing.T, message, set []byte) {
		_, _ = ParseTokenKeys(set)
		token, _, err := ParseBearer(message)
		if err != nil {
			return
		}
		rules := TokenRules{Issuer: "i", Audience: []string{"a"}, UserClaim: "sub"}
		if bearer, err := rules.Verify(token, keys, tokenTime); err == nil {
			t.Errorf("accepted a token for %q without a valid signature", bearer.User)
		}
	})
}

// TestSloppyKeys uses keys with padded base64 and a certificate that does not parse. The error for a key that cannot be
// used names the key.
func TestSloppyKeys(t *testing.T) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	encode := base64.URLEncoding.EncodeToString
	set, err := json.Marshal(map[string]any{"keys": []any{
		map[string]any{"kty": "RSA", "kid": "padded", "e": "AQAB", "n": encode(private.N.Bytes()), "x5t": encode(make([]byte, 20)), "x5c": []string{"AAAA"}},
		map[string]any{"kty": "RSA", "kid": "short", "e": "AQAB", "n": encode(private.N.Bytes()[:128])},
	}})
	if err != nil {
		t.Fatal(err)
	}
	keys, err := ParseTokenKeys(set)
	if err != nil {
		t.Fatal(err)
	}
	rules := TokenRules{Issuer: "issuer", Audience: []string{"kafka"}, UserClaim: "sub"}
	claims := map[string]any{"iss": "issuer", "aud": "kafka", "sub": "alice", "iat": tokenTime.Unix(), "exp": tokenTime.Unix() + 60}
	if bearer, err := rules.Verify(signToken(t, jose.RS256, private, "padded", claims), keys, tokenTime); bearer.User != "alice" {
		t.Errorf("got %q, %v", bearer.User, err)
	}
	_, err = rules.Verify(signToken(t, jose.RS256, private, "short", claims), keys, tokenTime)
	if !errors.Is(err, ErrTokenKey) || !strings.Contains(err.Error(), `the key "short" is ignored: it has 1024 bits`) {
		t.Errorf("got %v", err)
	}
}
