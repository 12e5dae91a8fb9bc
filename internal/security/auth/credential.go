package auth

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/binary"
	"fmt"
	"hash"
	"math/bits"

	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Mechanism is a SCRAM mechanism. The numeric values match Kafka's APIs.
type Mechanism int8

// Kafka's SCRAM mechanisms.
const (
	ScramSHA256 Mechanism = 1
	ScramSHA512 Mechanism = 2
)

// String returns the mechanism's SASL name.
func (m Mechanism) String() string {
	switch m {
	case ScramSHA256:
		return "SCRAM-SHA-256"
	case ScramSHA512:
		return "SCRAM-SHA-512"
	}
	return "unknown"
}

func (m Mechanism) newHash() hash.Hash {
	if m == ScramSHA256 {
		return sha256.New()
	}
	return sha512.New()
}

func (m Mechanism) hash(data []byte) []byte {
	h := m.newHash()
	h.Write(data)
	return h.Sum(nil)
}

func (m Mechanism) hmac(key []byte, text string) []byte {
	h := hmac.New(m.newHash, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

// Limits for credentials. The iteration limits match Kafka's.
const (
	MinIterations = 4096
	MaxIterations = 16384
	maxSalt       = 1024
)

// SaltSize and DefaultIterations are the values for credentials that Gregor creates.
const (
	SaltSize          = 24
	DefaultIterations = MaxIterations
)

// Credential is what the server stores to verify a user's password (RFC 5802). Keep it secret: it lets an attacker
// guess passwords offline.
type Credential struct {
	Mechanism  Mechanism
	Salt       []byte
	StoredKey  []byte
	ServerKey  []byte
	Iterations int
}

// NewCredential returns the credential for a password. The salt must be random. Errors are the same as for
// SaltedCredential. Deriving the keys takes a few milliseconds.
func NewCredential(m Mechanism, password string, salt []byte, iterations int) (Credential, error) {
	if err := checkParameters(m, salt, iterations); err != nil {
		return Credential{}, err
	}
	salted, err := pbkdf2.Key(m.newHash, password, salt, iterations, m.newHash().Size())
	if err != nil {
		return Credential{}, err
	}
	return SaltedCredential(m, salted, salt, iterations)
}

// SaltedCredential returns the credential for a salted password, as sent in AlterUserScramCredentials. The salted
// password is as sensitive as the password itself. Errors wrap the kafka.ErrorCode for the client.
func SaltedCredential(m Mechanism, salted, salt []byte, iterations int) (Credential, error) {
	if err := checkParameters(m, salt, iterations); err != nil {
		return Credential{}, err
	}
	if size := m.newHash().Size(); len(salted) != size {
		return Credential{}, fmt.Errorf("salted password is %d bytes long, want %d: %w", len(salted), size, kafka.UnacceptableCredential)
	}
	return Credential{m, salt, m.hash(m.hmac(salted, "Client Key")), m.hmac(salted, "Server Key"), iterations}, nil
}

func checkParameters(m Mechanism, salt []byte, iterations int) error {
	switch {
	case m != ScramSHA256 && m != ScramSHA512:
		return fmt.Errorf("SCRAM mechanism %d: %w", m, kafka.UnsupportedSaslMechanism)
	case iterations < MinIterations || iterations > MaxIterations:
		return fmt.Errorf("iteration count %d is not between %d and %d: %w", iterations, MinIterations, MaxIterations, kafka.UnacceptableCredential)
	case len(salt) == 0 || len(salt) > maxSalt:
		return fmt.Errorf("salt is %d bytes long, want 1 to %d: %w", len(salt), maxSalt, kafka.UnacceptableCredential)
	}
	return nil
}

// UnknownUser returns a credential that no password matches, for a user that does not exist. With this credential, a
// login takes the same steps and the same time as for an existing user, so that clients cannot find out which users
// exist. Clients see the salt size and the iteration count, so both must match those of an existing user; see
// Resembled. A given name always yields the same salt. The secret must be random and the same on all nodes.
func UnknownUser(m Mechanism, secret []byte, user string, saltSize, iterations int) Credential {
	salt, err := hkdf.Expand(m.newHash, secret, m.String()+" "+user, saltSize)
	must.Be(err == nil, "the salt is too large")
	return Credential{Mechanism: m, Salt: salt, StoredKey: m.hmac(secret, string(salt)), Iterations: iterations}
}

// Resembled picks which of the n existing users an unknown user should resemble, and returns that user's index. This
// makes the credentials of unknown users vary as much as real ones. A name maps to the same index until n changes.
func Resembled(secret []byte, user string, n int) int {
	hash := binary.BigEndian.Uint64(ScramSHA256.hmac(secret, "resembled "+user))
	index, _ := bits.Mul64(hash, uint64(n))
	return int(index)
}

// Matches reports whether a password is correct. This takes as long as NewCredential.
func (c Credential) Matches(password string) bool {
	other, err := NewCredential(c.Mechanism, password, c.Salt, c.Iterations)
	return err == nil && hmac.Equal(other.StoredKey, c.StoredKey)
}
