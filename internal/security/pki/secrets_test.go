package pki

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/security/auth"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newTestAuthority(t *testing.T) *Authority {
	a, err := NewAuthority("test")
	check(t, err)
	return a
}

func TestInterruptedSaveIsCompleted(t *testing.T) {
	old, next := newTestAuthority(t), newTestAuthority(t)
	holder := auth.Holder{NodeIdentity: auth.NodeIdentity{Cluster: "test", Node: 3}, Removals: 2}
	for _, wanted := range []Trust{{Issuer: old, Next: next}, {Issuer: next, Previous: old}, {Issuer: next}} {
		for _, written := range [][]string{{}, {AuthorityFile}, {AuthorityKeyFile}, {AuthorityFile, AuthorityKeyFile}} {
			dir := filepath.Join(t.TempDir(), "secrets")
			pair, err := old.NewPair(holder, nil)
			check(t, err)
			check(t, NewSecrets(dir, Trust{Issuer: old}).Create(map[string][]byte{NodeFile: pair, trustFile: wanted.JSON()}))
			for _, name := range written {
				check(t, WriteSecret(filepath.Join(dir, name), wanted.files()[name]))
			}

			s, err := OpenSecrets(dir)
			check(t, err)
			check(t, s.Recover())
			check(t, s.Renew(nil, time.Now()))
			for _, name := range []string{AuthorityFile, AuthorityKeyFile, trustFile} {
				if got, _ := os.ReadFile(filepath.Join(dir, name)); !bytes.Equal(got, wanted.files()[name]) {
					t.Errorf("after writing %v, %s is wrong", written, name)
				}
			}
			own, err := s.pair(NodeFile)
			check(t, err)
			if named, _ := auth.CertifiedHolder(own.Leaf); named != holder || !wanted.Issuer.Issued(own.Leaf) {
				t.Errorf("after writing %v, the certificate is for %v, from %v", written, own.Leaf.URIs, own.Leaf.Issuer)
			}
		}
	}
}

func TestOnlyTheOldKeyUnsealsItsSuccessor(t *testing.T) {
	old, next := newTestAuthority(t), newTestAuthority(t)
	sealed, err := old.Seal(next)
	check(t, err)
	if got, err := old.Unseal(sealed); got.Fingerprint() != next.Fingerprint() {
		t.Errorf("got another authority, or %v", err)
	}
	if _, err := newTestAuthority(t).Unseal(sealed); err == nil {
		t.Error("another key has unsealed the authority")
	}
}

func TestCertificateThatIsNotValidYetIsReplaced(t *testing.T) {
	a := newTestAuthority(t)
	pair, err := a.NewPair(auth.Holder{NodeIdentity: auth.NodeIdentity{Cluster: "test"}}, nil)
	check(t, err)
	s := NewSecrets(filepath.Join(t.TempDir(), "secrets"), Trust{Issuer: a})
	check(t, s.Create(map[string][]byte{NodeFile: pair}))
	for _, behind := range []time.Duration{0, 48 * time.Hour} {
		check(t, s.Renew(nil, time.Now().Add(-behind)))
		after, err := os.ReadFile(filepath.Join(s.Dir, NodeFile))
		check(t, err)
		if replaced := !bytes.Equal(after, pair); replaced != (behind > 0) {
			t.Errorf("issued %v ahead: replaced is %t", behind, replaced)
		}
	}
}
