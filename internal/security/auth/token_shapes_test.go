package auth

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"
)

// TestTokensOfProviders uses claims and key sets in the shapes of well-known providers, with made-up values.
func TestTokensOfProviders(t *testing.T) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	// Keycloak also lists a key for encryption. Entra ID names no algorithm, and adds fields of its own.
	keys, err := ParseTokenKeys([]byte(strings.ReplaceAll(`{"keys": [
		{"kid": "enc", "kty": "RSA", "alg": "RSA-OAEP", "use": "enc", "n": "MODULUS", "e": "AQAB"},
		{"kid": "k", "kty": "RSA", "use": "sig", "x5t": "k", "n": "MODULUS", "e": "AQAB", "x5c": ["AAAA"],
		 "cloud_instance_name": "microsoftonline.com", "issuer": "https://login.microsoftonline.com/{tenantid}/v2.0"}]}`,
		"MODULUS", base64.RawURLEncoding.EncodeToString(private.N.Bytes()))))
	if err != nil {
		t.Fatal(err)
	}
	const (
		keycloak = `"iss": "https://login.example.com/realms/company", "sub": "5c1e", "typ": "Bearer", "azp": "shop", "client_id": "shop",
			"preferred_username": "service-account-shop", "realm_access": {"roles": ["offline_access", "ops"]}, "groups": ["/it/ops"]`
		entra1 = `"iss": "https://sts.windows.net/7a3d/", "aud": "api://kafka", "nbf": 1799999990, "appid": "91b2", "appidacr": "1",
			"oid": "0f4c", "sub": "0f4c", "roles": ["Writer"], "tid": "7a3d", "ver": "1.0"`
		entra2 = `"iss": "https://login.microsoftonline.com/7a3d/v2.0", "aud": "6e74", "nbf": 1799999990, "azp": "91b2", "oid": "0f4c",
			"sub": "HKZ_pfa-", "preferred_username": "ann@example.com", "scp": "access", "tid": "7a3d", "ver": "2.0"`
		cognito = `"iss": "https://cognito-idp.eu-west-1.amazonaws.com/eu-west-1_x", "sub": "4hf2", "client_id": "4hf2", "version": 2,
			"scope": "kafka/write", "auth_time": 1799999990, "cognito:groups": ["ops"]`
	)
	for _, c := range []struct{ name, claims, audience, userClaim, groupsClaim, want string }{
		{"Keycloak's roles", keycloak + `, "aud": ["kafka", "account"]`, "kafka", "preferred_username", "$.realm_access.roles",
			"service-account-shop [offline_access ops]"},
		{"Keycloak's groups", keycloak + `, "aud": "kafka"`, "kafka", "sub", "groups", "5c1e [/it/ops]"},
		{"groups without a setting", keycloak + `, "aud": "kafka"`, "kafka", "sub", "", "5c1e []"},
		{"Keycloak without an audience mapper", keycloak + `, "aud": "account"`, "kafka", "sub", "", `audience is ["account"]`},
		{"Keycloak's client_id", keycloak, "shop", "sub", "", "audience is []"},
		{"Entra ID v1", entra1, "api://kafka", "appid", "roles", "91b2 [Writer]"},
		{"Entra ID v2", entra2 + `, "groups": ["c1d2"]`, "6e74", "oid", "groups", "0f4c [c1d2]"},
		{"Entra ID with over 200 groups", entra2 + `, "_claim_names": {"groups": "src1"}`, "6e74", "oid", "groups", "too many groups"},
		{"Cognito", cognito + `, "token_use": "access"`, "4hf2", "sub", "cognito:groups", "4hf2 [ops]"},
		{"Cognito, another client", cognito + `, "token_use": "access"`, "9zz9", "sub", "", `audience is ["4hf2"]`},
		{"Cognito, for another resource", cognito + `, "token_use": "access", "aud": "https://shop"`, "4hf2", "sub", "", "audience is"},
	} {
		claims := map[string]any{"iat": tokenTime.Unix() - 10, "exp": tokenTime.Unix() + 300}
		if err := json.Unmarshal([]byte("{"+c.claims+"}"), &claims); err != nil {
			t.Fatal(err)
		}
		rules := TokenRules{Issuer: claims["iss"].(string), Audience: []string{c.audience}, UserClaim: c.userClaim}
		if rules.GroupClaim, err = ParseGroupClaim(c.groupsClaim); err != nil {
			t.Fatal(err)
		}
		bearer, err := rules.Verify(signToken(t, "RS256", private, "k", claims), keys, tokenTime)
		got := bearer.User + " [" + strings.Join(bearer.Groups.Names(), " ") + "]"
		if err == nil && got != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %s, %v; want %s", c.name, got, err, c.want)
		}
	}
}
