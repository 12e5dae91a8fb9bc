package auth

import (
	"crypto/hmac"
	"crypto/sha512"
	"encoding/base64"

	"github.com/gregorhq/gregor/internal/base/must"
)

// TokenSecret is the secret from which nodes derive delegation token passwords (KIP-48), so that the passwords need not
// be stored. The secret is the same on all nodes.
type TokenSecret []byte

// TokenIDSize is the size in bytes of a delegation token's random id.
const TokenIDSize = 16

// Password returns a delegation token's password, which the protocol calls the HMAC. The password consists of the
// token's id followed by a MAC of the id. Clients log in with the base64-encoded password.
func (s TokenSecret) Password(id string) []byte {
	code := hmac.New(sha512.New384, s)
	code.Write([]byte(id))
	return code.Sum([]byte(id))
}

// Verify returns the id of the delegation token that a password belongs to, or false if the password is invalid.
func (s TokenSecret) Verify(password []byte) (id string, ok bool) {
	if len(password) < TokenIDSize {
		return "", false
	}
	id = string(password[:TokenIDSize])
	return id, hmac.Equal(password, s.Password(id))
}

// Credential returns the credential that verifies a delegation token's password. Computing it takes a few milliseconds.
func (s TokenSecret) Credential(m Mechanism, id string) Credential {
	salt := m.hmac(s, "salt "+id)[:SaltSize]
	c, err := NewCredential(m, base64.StdEncoding.EncodeToString(s.Password(id)), salt, MinIterations)
	must.Be(err == nil, "invalid parameters for the credential of a delegation token")
	return c
}

// FormatTokenID returns the id of a delegation token as clients see it.
func FormatTokenID(id string) string { return base64.RawURLEncoding.EncodeToString([]byte(id)) }

// ParseTokenID parses the output of FormatTokenID. It returns "" for an invalid id.
func ParseTokenID(text string) string {
	id, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(id) != TokenIDSize {
		return ""
	}
	return string(id)
}
