package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// Authority is a certificate authority with its key. It never changes.
type Authority struct {
	Certificate *x509.Certificate
	KeyBytes    []byte // the key in PKCS #8 form
	key         *ecdsa.PrivateKey
}

const (
	authorityLifetime = 10 * 365 * 24 * time.Hour
	NodeLifetime      = 90 * 24 * time.Hour
	// clockDifference is the clock skew tolerated between nodes and clients.
	clockDifference = time.Hour
	// authorityBackdating is the same for an authority. Clients have copies of it, so a node cannot replace one that a
	// clock has issued while it was ahead.
	authorityBackdating = 366 * 24 * time.Hour
)

// NewAuthority generates an authority for a cluster.
func NewAuthority(cluster string) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := newTemplate("Gregor cluster "+cluster, authorityLifetime)
	template.Subject.SerialNumber = rand.Text()[:8] // clients look up authorities by name, and may trust two of one cluster
	template.NotBefore = time.Now().Add(-authorityBackdating)
	template.IsCA, template.BasicConstraintsValid, template.MaxPathLenZero = true, true, true
	template.KeyUsage = x509.KeyUsageCertSign | x509.KeyUsageCRLSign
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	a := &Authority{key: key}
	if a.Certificate, err = x509.ParseCertificate(der); err != nil {
		return nil, err
	}
	a.KeyBytes, err = x509.MarshalPKCS8PrivateKey(key)
	return a, err
}

// ReadAuthority reads an authority from the files AuthorityFile and AuthorityKeyFile in a directory. Unlike OpenSecrets,
// it accepts group-readable files, because that is how Kubernetes mounts them.
func ReadAuthority(dir string) (*Authority, error) {
	text, err := readAuthorityFiles(dir)
	if err != nil {
		return nil, err
	}
	return ParseAuthority(text)
}

func readAuthorityFiles(dir string) (text []byte, _ error) {
	for _, name := range []string{AuthorityFile, AuthorityKeyFile} {
		part, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		if text, err = auth.JoinPEM(text, part); err != nil {
			return nil, fmt.Errorf("%s: %w", filepath.Join(dir, name), err)
		}
	}
	return text, nil
}

// ParseAuthority parses the result of Authority.PEM, and returns an error unless the authority can issue certificates.
func ParseAuthority(text []byte) (*Authority, error) {
	a := new(Authority)
	if err := a.UnmarshalText(text); err != nil {
		return nil, err
	}
	switch c := a.Certificate; {
	case !c.IsCA || c.KeyUsage != 0 && c.KeyUsage&x509.KeyUsageCertSign == 0:
		return nil, fmt.Errorf("%s may not sign certificates: create one with CA:TRUE and keyCertSign", AuthorityFile)
	case time.Now().After(c.NotAfter):
		return nil, fmt.Errorf("%s expired on %s", AuthorityFile, c.NotAfter.Format(time.DateOnly))
	}
	return a, nil
}

// Export creates a directory for ReadAuthority. After a crash, the directory is whole or does not exist.
func (a *Authority) Export(dir string) error {
	dir = filepath.Clean(dir)
	unfinished, err := os.MkdirTemp(filepath.Dir(dir), filepath.Base(dir)+".*")
	if err != nil {
		return err
	}
	return fillAndRename(unfinished, dir, Trust{Issuer: a}.files())
}

// PEM returns the authority's certificate and key.
func (a *Authority) PEM() []byte {
	return append(CertificatePEM(a.Certificate.Raw), PrivateKeyPEM(a.KeyBytes)...)
}

// MarshalText implements encoding.TextMarshaler. The text contains the key.
func (a *Authority) MarshalText() ([]byte, error) { return a.PEM(), nil }

// UnmarshalText implements encoding.TextUnmarshaler. It ignores all certificates but the first.
func (a *Authority) UnmarshalText(text []byte) error {
	pair, err := auth.Store{Data: text}.KeyPair()
	if err != nil {
		return err
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return fmt.Errorf("%s is not an ECDSA key: create one for the curve P-256", AuthorityKeyFile)
	}
	a.Certificate, a.key = pair.Leaf, key
	a.KeyBytes, err = x509.MarshalPKCS8PrivateKey(key)
	return err
}

// Fingerprint returns the SHA-256 hash of the authority's public key in hexadecimal, or "" if a is nil.
func (a *Authority) Fingerprint() string {
	if a == nil {
		return ""
	}
	sum := sha256.Sum256(a.Certificate.RawSubjectPublicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// Issued reports whether the authority has signed a certificate.
func (a *Authority) Issued(c *x509.Certificate) bool {
	return c.CheckSignatureFrom(a.Certificate) == nil
}

// Invite returns an invitation that derives from the authority's key.
func (a *Authority) Invite(raftID uint64, expires time.Time) auth.Invitation {
	return auth.NewInvitation(raftID, expires, a.Certificate, a.KeyBytes)
}

// Issue issues a certificate. hosts are the names and IP addresses at which clients may connect to a node.
func (a *Authority) Issue(h auth.Holder, public any, hosts []string) (der []byte, err error) {
	template := newTemplate(h.String(), NodeLifetime)
	template.URIs = []*url.URL{h.URI()}
	template.KeyUsage = x509.KeyUsageDigitalSignature
	template.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	if !h.Admin {
		template.DNSNames, template.IPAddresses = splitHosts(hosts)
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	return x509.CreateCertificate(rand.Reader, template, a.Certificate, public, a.key)
}

// NewPair returns a new private key with its certificate chain.
func (a *Authority) NewPair(h auth.Holder, hosts []string) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := a.Issue(h, key.Public(), hosts)
	if err != nil {
		return nil, err
	}
	return a.Pair(key, der)
}

// Pair returns a private key and its certificate chain as PEM, in the form that NodeFile stores.
func (a *Authority) Pair(key *ecdsa.PrivateKey, certificate []byte) ([]byte, error) {
	private, err := x509.MarshalPKCS8PrivateKey(key)
	return slices.Concat(PrivateKeyPEM(private), CertificatePEM(certificate), CertificatePEM(a.Certificate.Raw)), err
}

// Try returns an error unless a node could use a certificate of the authority now. The certificate of an authority
// from elsewhere can restrict names and uses, or begin in the future.
func (a *Authority) Try(h auth.Holder, hosts []string) error {
	text, err := a.NewPair(h, hosts)
	if err != nil {
		return err
	}
	pair, err := auth.Store{Data: text}.KeyPair()
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	roots.AddCert(a.Certificate)
	for _, usage := range pair.Leaf.ExtKeyUsage {
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{usage}}); err != nil {
			return fmt.Errorf("the CA cannot issue a valid certificate for %v: %w", h, err)
		}
	}
	return nil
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
