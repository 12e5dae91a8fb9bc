package daemon

import (
	"crypto/rand"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/service/admin"
)

// newKeys returns a directory with a certificate authority and a file with the admin's password.
func newKeys(t *testing.T) string {
	t.Helper()
	s, err := newSecrets(filepath.Join(t.TempDir(), "keys"), "test")
	if err == nil {
		err = s.create(map[string][]byte{"password": []byte("correct horse\n")})
	}
	if err != nil {
		t.Fatal(err)
	}
	return s.dir
}

func TestNodesWithOneAuthorityFormASecureCluster(t *testing.T) {
	keys := newKeys(t)
	run := func(o Options) *Daemon {
		t.Helper()
		o, err := o.WithAuthority(t.Context(), keys)
		if err != nil {
			t.Fatal(err)
		}
		static, _, err := o.Resolve()
		if err != nil {
			t.Fatal(err)
		}
		return start(t, Config{Static: static, Secure: o.Secure})
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := free.Addr().String()
	_ = free.Close()
	one := Options{DataDir: t.TempDir(), Listen: []string{address}, Join: []string{address}, Create: true,
		AdminPasswordFile: filepath.Join(keys, "password")}
	two := one
	two.DataDir, two.Listen, two.NodeID = t.TempDir(), []string{"127.0.0.1:0"}, 1
	first, second := run(one), run(two)
	if first.node.ClusterID() != second.node.ClusterID() {
		t.Fatal("the nodes have formed two clusters")
	}

	// The operator's own files are enough to connect.
	login, err := admin.Connection{TLS: &admin.TLS{CA: filepath.Join(keys, authorityFile)}, Bootstrap: []string{address},
		SASL: &admin.SASL{Mechanism: "SCRAM-SHA-512", User: AdminUser, Password: "correct horse"}}.Options()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range []*Daemon{first, second} {
		if err := ping(t, d.Addresses()[0].String(), login...); err != nil {
			t.Error(err)
		}
	}

	// A node that already belongs to a cluster has its own copy of the secrets, and no longer needs the keys directory.
	if err := os.RemoveAll(keys); err != nil {
		t.Fatal(err)
	}
	if again, err := one.WithAuthority(t.Context(), keys); err != nil || len(again.Set) > 0 {
		t.Errorf("a node that belongs to a cluster got the settings %q: %v", again.Set, err)
	}
}

func TestAuthorityMustFit(t *testing.T) {
	keys, other := newKeys(t), newKeys(t)
	refused := func(o Options, keys, want string) {
		t.Helper()
		o.DataDir = t.TempDir()
		if _, err := o.WithAuthority(t.Context(), keys); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
	refused(Options{Insecure: true}, keys, "remove --insecure")
	refused(Options{Join: []string{"gregor1-abc@127.0.0.1:9092"}}, keys, "needs no invitation")
	refused(Options{}, t.TempDir(), authorityFile)

	// No node would accept the certificates of an authority with the wrong key usage.
	s, err := openSecrets(newKeys(t))
	if err != nil {
		t.Fatal(err)
	}
	s.authority.KeyUsage = x509.KeyUsageDigitalSignature
	der, err := x509.CreateCertificate(rand.Reader, s.authority, s.authority, s.key.Public(), s.key)
	if err == nil {
		err = writeSecret(filepath.Join(s.dir, authorityFile), certificatePEM(der))
	}
	if err != nil {
		t.Fatal(err)
	}
	refused(Options{}, s.dir, "may not sign certificates")

	if err := os.Rename(filepath.Join(other, authorityKeyFile), filepath.Join(keys, authorityKeyFile)); err != nil {
		t.Fatal(err)
	}
	refused(Options{}, keys, "certificate authority in")
}
