package host_test

import (
	"crypto/rand"
	"crypto/x509"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/protocol/server/porttest"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// newKeys returns a directory with a certificate authority and a file with the admin's password.
func newKeys(t *testing.T) string {
	t.Helper()
	a, err := pki.NewAuthority("test")
	s := pki.NewSecrets(filepath.Join(t.TempDir(), "keys"), pki.Trust{Issuer: a})
	if err == nil {
		err = s.Create(map[string][]byte{"password": []byte("correct horse\n")})
	}
	if err != nil {
		t.Fatal(err)
	}
	return s.Dir
}

func TestNodesWithOneAuthorityFormASecureCluster(t *testing.T) {
	t.Parallel()
	keys := newKeys(t)
	run := func(o setup.Options) *daemon.Daemon {
		t.Helper()
		o, err := host.WithAuthority(t.Context(), o, keys, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		static, _, err := o.Resolve()
		if err != nil {
			t.Fatal(err)
		}
		return apptest.Start(t, host.Config{Static: static, Secure: o.Secure})
	}
	address := porttest.Address()
	one := setup.Options{DataDir: t.TempDir(), Listen: []string{address}, Join: []string{address}, Create: true,
		AdminPasswordFile: filepath.Join(keys, "password")}
	two := one
	two.DataDir, two.Listen, two.NodeID = t.TempDir(), []string{"127.0.0.1:0"}, 1
	first, second := run(one), run(two)
	if first.Node.ClusterID() != second.Node.ClusterID() {
		t.Fatal("the nodes have formed two clusters")
	}

	// The operator's own files are enough to connect.
	login, err := kit.Connection{TLS: &kit.TLS{CA: filepath.Join(keys, pki.AuthorityFile)}, Bootstrap: []string{address},
		SASL: &kit.SASL{Mechanism: "SCRAM-SHA-512", User: host.AdminUser, Password: "correct horse"}}.Options()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range []*daemon.Daemon{first, second} {
		if err := apptest.Ping(t, d.Addresses()[0].String(), login...); err != nil {
			t.Error(err)
		}
	}

	// A node that already belongs to a cluster has its own copy of the secrets, and no longer needs the keys directory.
	if err := os.RemoveAll(keys); err != nil {
		t.Fatal(err)
	}
	if again, err := host.WithAuthority(t.Context(), one, keys, slog.New(slog.DiscardHandler)); err != nil || len(again.Set) > 0 {
		t.Errorf("a node that belongs to a cluster got the settings %q: %v", again.Set, err)
	}
}

func TestAuthorityMustFit(t *testing.T) {
	keys, other := newKeys(t), newKeys(t)
	refused := func(o setup.Options, keys, want string) {
		t.Helper()
		o.DataDir = t.TempDir()
		if _, err := host.WithAuthority(t.Context(), o, keys, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
	refused(setup.Options{Insecure: true}, keys, "remove --insecure")
	refused(setup.Options{Join: []string{"gregor1-abc@127.0.0.1:9092"}}, keys, "needs no invitation")
	refused(setup.Options{}, t.TempDir(), pki.AuthorityFile)

	// No node would accept the certificates of an authority with the wrong key usage.
	s, err := pki.OpenSecrets(newKeys(t))
	if err != nil {
		t.Fatal(err)
	}
	a := s.Trust().Issuer
	a.Certificate.KeyUsage = x509.KeyUsageDigitalSignature
	key, _ := x509.ParsePKCS8PrivateKey(a.KeyBytes) // CreateCertificate fails without it
	der, err := x509.CreateCertificate(rand.Reader, a.Certificate, a.Certificate, a.Certificate.PublicKey, key)
	if err == nil {
		err = pki.WriteSecret(filepath.Join(s.Dir, pki.AuthorityFile), pki.CertificatePEM(der))
	}
	if err != nil {
		t.Fatal(err)
	}
	refused(setup.Options{}, s.Dir, "may not sign certificates")

	if err := os.Rename(filepath.Join(other, pki.AuthorityKeyFile), filepath.Join(keys, pki.AuthorityKeyFile)); err != nil {
		t.Fatal(err)
	}
	refused(setup.Options{}, keys, "certificate authority in")
}
