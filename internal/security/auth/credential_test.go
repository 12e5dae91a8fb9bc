package auth

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestCredentialMatchesPassword(t *testing.T) {
	for _, m := range []Mechanism{ScramSHA256, ScramSHA512} {
		c := newCredential(t, m, "secret")
		if !c.Matches("secret") || c.Matches("Secret") || c.Matches("") {
			t.Errorf("%v: wrong result", m)
		}
	}
}

func TestCredentialLimits(t *testing.T) {
	salted, salt := make([]byte, 32), make([]byte, SaltSize)
	for _, test := range []struct {
		name         string
		mechanism    Mechanism
		salted, salt []byte
		iterations   int
		want         kafka.ErrorCode
	}{
		{"fewest iterations", ScramSHA256, salted, salt, 4096, kafka.None},
		{"most iterations", ScramSHA256, salted, salt, 16384, kafka.None},
		{"too few iterations", ScramSHA256, salted, salt, 4095, kafka.UnacceptableCredential},
		{"too many iterations", ScramSHA256, salted, salt, 16385, kafka.UnacceptableCredential},
		{"no salt", ScramSHA256, salted, nil, 4096, kafka.UnacceptableCredential},
		{"large salt", ScramSHA256, salted, make([]byte, maxSalt+1), 4096, kafka.UnacceptableCredential},
		{"password of another mechanism", ScramSHA512, salted, salt, 4096, kafka.UnacceptableCredential},
		{"unknown mechanism", 3, salted, salt, 4096, kafka.UnsupportedSaslMechanism},
	} {
		if _, err := SaltedCredential(test.mechanism, test.salted, test.salt, test.iterations); kafka.AsErrorCode(err) != test.want {
			t.Errorf("%s: got %v, want %v", test.name, err, test.want)
		}
	}
	if _, err := NewCredential(ScramSHA256, "secret", salt, 1<<40); !errors.Is(err, kafka.UnacceptableCredential) {
		t.Errorf("got %v", err)
	}
}

func TestUnknownUserCredential(t *testing.T) {
	secret := []byte("secret of the cluster")
	unknown := func(m Mechanism, secret []byte, user string) Credential {
		return UnknownUser(m, secret, user, maxSalt, MinIterations)
	}
	c := unknown(ScramSHA256, secret, "bob")
	if len(c.Salt) != maxSalt || c.Iterations != MinIterations || c.Matches("") {
		t.Errorf("%+v", c)
	}
	if !bytes.Equal(c.Salt, unknown(ScramSHA256, secret, "bob").Salt) {
		t.Error("the same name yielded different salts")
	}
	for _, other := range []Credential{unknown(ScramSHA256, secret, "eve"), unknown(ScramSHA512, secret, "bob"), unknown(ScramSHA256, nil, "bob")} {
		if bytes.Equal(c.Salt, other.Salt) {
			t.Error("two users have the same salt")
		}
	}
}

func TestUnknownUsersResembleAllExistingOnes(t *testing.T) {
	times := make([]int, 4)
	for i := range 1000 {
		times[Resembled([]byte("secret"), fmt.Sprint("user-", i), len(times))]++
	}
	if slices.Min(times) < 150 {
		t.Errorf("%v", times)
	}
}
