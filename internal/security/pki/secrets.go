// Package pki manages a node's keys and certificates: the cluster's own certificate authority, the certificates of TLS
// listeners, which it reloads when their files change, and the handshakes with clients and other nodes.
package pki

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

// Secrets is the directory that holds a secure node's keys. Only the directory's owner may read it.
//
// The cluster has its own certificate authority. Every node holds the authority's key, so any node can renew its own
// certificate and admit new nodes, even if all the others are down.
type Secrets struct {
	Dir       string
	Authority *x509.Certificate
	key       *ecdsa.PrivateKey // the authority's private key
	KeyBytes  []byte            // the same key in PKCS #8 form
}

// The files in the directory.
const (
	AuthorityFile    = "ca.pem"
	AuthorityKeyFile = "ca.key"
	NodeFile         = "node.pem" // the node's private key and certificate chain
)

const (
	authorityLifetime = 10 * 365 * 24 * time.Hour
	NodeLifetime      = 90 * 24 * time.Hour
	// RenewBefore determines when a certificate is replaced: this long before it expires.
	RenewBefore = 30 * 24 * time.Hour
	// clockDifference is the clock skew tolerated between nodes and clients.
	clockDifference = time.Hour
)

// OpenSecrets reads the directory.
func OpenSecrets(dir string) (*Secrets, error) {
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
	text, err := os.ReadFile(filepath.Join(dir, AuthorityFile))
	if err == nil {
		var key []byte
		key, err = os.ReadFile(filepath.Join(dir, AuthorityKeyFile))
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
	return WithAuthority(dir, pair.Leaf, key)
}

// WithAuthority returns secrets that use an existing authority. It does not write them to disk.
func WithAuthority(dir string, authority *x509.Certificate, key *ecdsa.PrivateKey) (*Secrets, error) {
	keyBytes, err := x509.MarshalPKCS8PrivateKey(key)
	return &Secrets{dir, authority, key, keyBytes}, err
}

// ReadAuthority reads the certificate authority from the directory named by keys. It returns secrets that use this
// authority and are stored in dir. Unlike OpenSecrets, it accepts group-readable files, because that is how
// Kubernetes mounts them.
func ReadAuthority(keys, dir string) (*Secrets, error) {
	var text []byte
	for _, name := range []string{AuthorityFile, AuthorityKeyFile} {
		part, err := os.ReadFile(filepath.Join(keys, name))
		if err != nil {
			return nil, err
		}
		text = auth.JoinPEM(text, part)
	}
	return ParseAuthority(text, dir)
}

// AuthorityPEM returns the authority's certificate and key.
func (s *Secrets) AuthorityPEM() []byte {
	return append(CertificatePEM(s.Authority.Raw), PrivateKeyPEM(s.KeyBytes)...)
}

// ParseAuthority is like ReadAuthority, for the result of AuthorityPEM.
func ParseAuthority(text []byte, dir string) (*Secrets, error) {
	pair, err := auth.Store{Data: text}.KeyPair()
	if err != nil {
		return nil, err
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	switch {
	case !ok:
		return nil, fmt.Errorf("%s is not an ECDSA key: create one for the curve P-256", AuthorityKeyFile)
	case !pair.Leaf.IsCA || pair.Leaf.KeyUsage != 0 && pair.Leaf.KeyUsage&x509.KeyUsageCertSign == 0:
		return nil, fmt.Errorf("%s may not sign certificates: create one with CA:TRUE and keyCertSign", AuthorityFile)
	case time.Now().After(pair.Leaf.NotAfter):
		return nil, fmt.Errorf("%s expired on %s", AuthorityFile, pair.Leaf.NotAfter.Format(time.DateOnly))
	}
	return WithAuthority(dir, pair.Leaf, key)
}

func names(entries []fs.DirEntry) (all []string) {
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return all
}

// NewSecrets generates the keys for a new cluster. It does not write them to disk.
func NewSecrets(dir, cluster string) (*Secrets, error) {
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
	return WithAuthority(dir, authority, key)
}

func newTemplate(name string, lifetime time.Duration) *x509.Certificate {
	now := time.Now()
	serial, _ := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)) // never fails
	return &x509.Certificate{SerialNumber: serial, Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-clockDifference), NotAfter: now.Add(lifetime)}
}

// CertificatePEM encodes a certificate.
func CertificatePEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// PrivateKeyPEM encodes a key in PKCS #8 form.
func PrivateKeyPEM(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
}

// Issue issues a certificate for a node. hosts are the names and IP addresses at which clients may connect to it.
func (s *Secrets) Issue(n auth.NodeIdentity, public any, hosts []string) (der []byte, err error) {
	template := newTemplate("node "+n.Name(), NodeLifetime)
	template.URIs = []*url.URL{n.URI()}
	template.DNSNames, template.IPAddresses = splitHosts(hosts)
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	return x509.CreateCertificate(rand.Reader, template, s.Authority, public, s.key)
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

// NewNode returns a new private key for a node, with its certificate chain.
func (s *Secrets) NewNode(n auth.NodeIdentity, hosts []string) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := s.Issue(n, key.Public(), hosts)
	if err != nil {
		return nil, err
	}
	return s.Pair(key, der)
}

// Pair returns a private key and its certificate chain as PEM, in the form that NodeFile stores.
func (s *Secrets) Pair(key *ecdsa.PrivateKey, certificate []byte) ([]byte, error) {
	private, err := x509.MarshalPKCS8PrivateKey(key)
	return slices.Concat(PrivateKeyPEM(private), CertificatePEM(certificate), CertificatePEM(s.Authority.Raw)), err
}

// Renew replaces this node's certificate if it expires soon or does not cover all of the given hosts.
func (s *Secrets) Renew(hosts []string, now time.Time) error {
	leaf, err := s.certificate()
	if err != nil {
		return err
	}
	lacks := func(host string) bool { return leaf.VerifyHostname(host) != nil }
	if now.Add(RenewBefore).Before(leaf.NotAfter) && !slices.ContainsFunc(hosts, lacks) {
		return nil
	}
	n, _ := auth.CertifiedNode(leaf)
	pair, err := s.NewNode(n, hosts)
	if err != nil {
		return err
	}
	return WriteSecret(filepath.Join(s.Dir, NodeFile), pair)
}

// certificate returns this node's certificate.
func (s *Secrets) certificate() (*x509.Certificate, error) {
	file := filepath.Join(s.Dir, NodeFile)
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

// Create replaces the directory with a new one that contains the given files plus the authority's certificate and key.
// After a crash, the directory either has all of these files or does not exist.
func (s *Secrets) Create(files map[string][]byte) error {
	files[AuthorityFile], files[AuthorityKeyFile] = CertificatePEM(s.Authority.Raw), PrivateKeyPEM(s.KeyBytes)
	unfinished := s.Dir + ".tmp"
	if err := errors.Join(os.RemoveAll(unfinished), os.RemoveAll(s.Dir)); err != nil {
		return err
	}
	if err := vfs.MkdirAllSync(vfs.OS(false), filepath.Dir(s.Dir)); err != nil {
		return err
	}
	if err := os.Mkdir(unfinished, 0o700); err != nil {
		return err
	}
	for name, data := range files { // any order
		if err := WriteSecret(filepath.Join(unfinished, name), data); err != nil {
			return err
		}
	}
	if err := os.Rename(unfinished, s.Dir); err != nil {
		return err
	}
	return vfs.OS(false).SyncDir(filepath.Dir(s.Dir))
}

// WriteSecret atomically and durably replaces a file, making it readable only by its owner.
func WriteSecret(name string, data []byte) error {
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
