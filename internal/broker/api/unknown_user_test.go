package api

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// TestUnknownUsersLookLikeExistingOnes compares a login that uses a wrong password with logins by nonexistent users.
// Both must take the same amount of work and produce the same responses. Kafka's response times once leaked parts of
// passwords (CVE-2021-38153).
func TestUnknownUsersLookLikeExistingOnes(t *testing.T) {
	delta := metadata.Empty().Delta()
	delta.Replay(1, &metadata.LoginSecret{Secret: "secret"})
	for _, m := range []auth.Mechanism{auth.ScramSHA256, auth.ScramSHA512} {
		c, err := auth.NewCredential(m, "secret", []byte("seven b"), 5000)
		if err != nil {
			t.Fatal(err)
		}
		delta.Replay(2, &metadata.UserCredential{User: "alice", Mechanism: int8(m), Salt: metadata.Secret(c.Salt), Iterations: int32(c.Iterations),
			StoredKey: metadata.Secret(c.StoredKey), ServerKey: metadata.Secret(c.ServerKey)})
	}
	image, world := delta.Image(), sim.New(1)
	a := New(Options{Runtime: world, Node: 1, Image: func() *metadata.Image { return image }, Replicas: replica.New(replica.Options{Runtime: world, Node: 1})})
	checks := 0
	options := &LoginOptions{CheckPassword: func(check func()) { checks++; check() }, Nonce: func() (n [auth.NonceSize]byte) { return n }}
	// try returns what a client with a wrong password can see or measure.
	try := func(mechanism, user string) string {
		t.Helper()
		l := a.NewLogin(server.Peer{}, options)
		l.mechanism = mechanism
		if mechanism != plainMechanism {
			challenge, err := l.token([]byte("n,,n=" + user + ",r=nonce"))
			if err != nil {
				t.Fatal(err)
			}
			fields := strings.Split(string(challenge), ",")
			return fmt.Sprint(len(fields[1]), " ", fields[2])
		}
		checks = 0
		if _, err := l.token([]byte("\x00" + user + "\x00wrong")); !errors.Is(err, auth.ErrCredentials) {
			t.Fatal(err)
		}
		checked := l.credential(find(image.Credentials(user), auth.ScramSHA256, auth.ScramSHA512), user, auth.ScramSHA256, auth.ScramSHA512)
		return fmt.Sprint(checks, checked.Mechanism, len(checked.Salt), len(checked.StoredKey), checked.Iterations)
	}
	for _, mechanism := range []string{plainMechanism, auth.ScramSHA256.String(), auth.ScramSHA512.String()} {
		known := try(mechanism, "alice")
		for _, user := range []string{"bob", "eve"} {
			if unknown := try(mechanism, user); unknown != known {
				t.Errorf("%s: got %q for an unknown user, but %q for an existing user", mechanism, unknown, known)
			}
		}
	}
}
