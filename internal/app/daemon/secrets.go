package daemon

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// secrets is the directory that holds a secure node's keys. Only the directory's owner may read it.
//
// The cluster has its own certificate authority. Every node holds the authority's key, so any node can renew its own
// certificate and admit new nodes, even if all the others are down.
type secrets struct {
	dir       string
	authority *x509.Certificate
	key       *ecdsa.PrivateKey // the authority's private key
	keyBytes  []byte            // the same key in PKCS #8 form
}

// The files in the directory.
const (
	authorityFile    = "ca.pem"
	authorityKeyFile = "ca.key"
	nodeFile         = "node.pem"         // the node's private key and certificate chain
	adminFile        = "admin.properties" // the admin's client settings for this node
	newAdminFile     = "admin.new"        // exists until createAdmin has created AdminUser
)

const (
	authorityLifetime = 10 * 365 * 24 * time.Hour
	nodeLifetime      = 90 * 24 * time.Hour
	// renewBefore determines when a certificate is replaced: this long before it expires.
	renewBefore = 30 * 24 * time.Hour
	// clockDifference is the clock skew tolerated between nodes and clients.
	clockDifference = time.Hour
)

// openSecrets reads the directory.
func openSecrets(dir string) (*secrets, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range append([]string{"."}, names(entries)...) {
		file := filepath.Join(dir, name)
		if info, err := os.Stat(file); err != nil {
			return nil, err
		} else if info.Mode().Perm()&0o077 != 0 {
			return nil, fmt.Errorf("other users can read %s: run chmod -R go= %s", file, dir)
		}
	}
	text, err := os.ReadFile(filepath.Join(dir, authorityFile))
	if err == nil {
		var key []byte
		key, err = os.ReadFile(filepath.Join(dir, authorityKeyFile))
		text = append(text, key...)
	}
	if err != nil {
		return nil, fmt.Errorf("read the cluster's certificate authority: %w", err)
	}
	pair, err := auth.Store{Data: text}.KeyPair()
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if err == nil && !ok {
		err = errors.New("the key is not an ECDSA key")
	}
	if err != nil {
		return nil, fmt.Errorf("certificate authority in %s: %w", dir, err)
	}
	return withAuthority(dir, pair.Leaf, key)
}

func withAuthority(dir string, authority *x509.Certificate, key *ecdsa.PrivateKey) (*secrets, error) {
	keyBytes, err := x509.MarshalPKCS8PrivateKey(key)
	return &secrets{dir, authority, key, keyBytes}, err
}

func names(entries []fs.DirEntry) (all []string) {
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

// newSecrets generates the keys for a new cluster. It does not write them to disk.
func newSecrets(dir, cluster string) (*secrets, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := newTemplate("Gregor cluster "+cluster, authorityLifetime)
	template.IsCA, template.BasicConstraintsValid, template.MaxPathLenZero = true, true, true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	authority, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return withAuthority(dir, authority, key)
}

func newTemplate(name string, lifetime time.Duration) *x509.Certificate {
	now := time.Now()
	serial, _ := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)) // never fails
	return &x509.Certificate{SerialNumber: serial, Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-clockDifference), NotAfter: now.Add(lifetime)}
}

func certificatePEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func privateKeyPEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

// issue issues a certificate for a node. hosts are the names and IP addresses at which clients may connect to it.
func (s *secrets) issue(n auth.NodeIdentity, public any, hosts []string) (der []byte, err error) {
	template := newTemplate("node "+n.Name(), nodeLifetime)
	template.URIs = []*url.URL{n.URI()}
	template.DNSNames, template.IPAddresses = splitHosts(hosts)
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	return x509.CreateCertificate(rand.Reader, template, s.authority, public, s.key)
}

func splitHosts(hosts []string) (names []string, addresses []net.IP) {
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			addresses = append(addresses, ip)
		} else {
			names = append(names, host)
		}
	}
	return names, addresses
}

// newNode returns a new private key for a node, with its certificate chain.
func (s *secrets) newNode(n auth.NodeIdentity, hosts []string) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := s.issue(n, key.Public(), hosts)
	if err != nil {
		return nil, err
	}
	return s.pair(key, der)
}

// pair returns a private key and its certificate chain as PEM, in the form that nodeFile stores.
func (s *secrets) pair(key *ecdsa.PrivateKey, certificate []byte) ([]byte, error) {
	private, err := x509.MarshalPKCS8PrivateKey(key)
	return slices.Concat(privateKeyPEM(private), certificatePEM(certificate), certificatePEM(s.authority.Raw)), err
}

// renew replaces this node's certificate if it expires soon or does not cover all of the given hosts.
func (s *secrets) renew(hosts []string, now time.Time) error {
	leaf, err := s.certificate()
	if err != nil {
		return err
	}
	lacks := func(host string) bool { return leaf.VerifyHostname(host) != nil }
	if now.Add(renewBefore).Before(leaf.NotAfter) && !slices.ContainsFunc(hosts, lacks) {
		return nil
	}
	n, _ := auth.CertifiedNode(leaf)
	pair, err := s.newNode(n, hosts)
	if err != nil {
		return err
	}
	return writeSecret(filepath.Join(s.dir, nodeFile), pair)
}

// certificate returns this node's certificate.
func (s *secrets) certificate() (*x509.Certificate, error) {
	file := filepath.Join(s.dir, nodeFile)
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	pair, err := auth.Store{Data: text}.KeyPair()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return pair.Leaf, nil
}

// create replaces the directory with a new one that contains the given files plus the authority's certificate and key.
// After a crash, the directory either has all of these files or does not exist.
func (s *secrets) create(files map[string][]byte) error {
	files[authorityFile], files[authorityKeyFile] = certificatePEM(s.authority.Raw), privateKeyPEM(s.keyBytes)
	unfinished := s.dir + ".tmp"
	if err := errors.Join(os.RemoveAll(unfinished), os.RemoveAll(s.dir)); err != nil {
		return err
	}
	if err := vfs.MkdirAllSync(vfs.OS(false), filepath.Dir(s.dir)); err != nil {
		return err
	}
	if err := os.Mkdir(unfinished, 0o700); err != nil {
		return err
	}
	for name, data := range files { // any order
		if err := writeSecret(filepath.Join(unfinished, name), data); err != nil {
			return err
		}
	}
	if err := os.Rename(unfinished, s.dir); err != nil {
		return err
	}
	return vfs.OS(false).SyncDir(filepath.Dir(s.dir))
}

// writeSecret atomically and durably replaces a file, making it readable only by its owner.
func writeSecret(name string, data []byte) error {
	f, err := os.OpenFile(name+".tmp", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(name+".tmp", name); err != nil {
		return err
	}
	return vfs.OS(false).SyncDir(filepath.Dir(name))
}
