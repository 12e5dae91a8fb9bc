// Package pkitest issues certificates for tests.
package pkitest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"net/url"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Authority issues certificates.
type Authority struct {
	Certificate *x509.Certificate
	key         *ecdsa.PrivateKey
	PEM         string
}

// NewAuthority returns an authority that is valid for an hour.
func NewAuthority(t testing.TB) *Authority {
	a := &Authority{}
	template := CertificateFor("authority", time.Now().Add(time.Hour))
	template.IsCA, template.BasicConstraintsValid, template.KeyUsage = true, true, x509.KeyUsageCertSign
	a.Certificate = template
	a.PEM = a.Issue(t, template)
	block, _ := pem.Decode([]byte(a.PEM))
	var err error
	if a.Certificate, err = x509.ParseCertificate(block.Bytes); err != nil {
		t.Fatal(err)
	}
	return a
}

// CertificateFor returns the template of a certificate for 127.0.0.1.
func CertificateFor(name string, expires time.Time) *x509.Certificate {
	serial, _ := rand.Int(rand.Reader, big.NewInt(1<<62))
	return &x509.Certificate{SerialNumber: serial, Subject: pkix.Name{CommonName: name, Organization: []string{"Acme"}},
		NotBefore: expires.Add(-48 * time.Hour), NotAfter: expires, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
}

// Issue returns a certificate with its key, as PEM text. The first certificate issued is the authority's own
// certificate.
func (a *Authority) Issue(t testing.TB, template *x509.Certificate) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if a.key == nil {
		a.key = key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.Certificate, &key.PublicKey, a.key)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})) +
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
}

// Client returns the configuration of a client that trusts the authority. The certificate may be "".
func (a *Authority) Client(t testing.TB, certificate string) *tls.Config {
	t.Helper()
	c := &tls.Config{RootCAs: x509.NewCertPool()}
	c.RootCAs.AddCert(a.Certificate)
	if certificate != "" {
		pair, err := tls.X509KeyPair([]byte(certificate), []byte(certificate))
		if err != nil {
			t.Fatal(err)
		}
		// Unlike the Certificates field, this callback makes the client send its certificate even if the server does
		// not trust the issuer.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return c
}

// IssueNode returns a certificate for a node in the "test" cluster. It contains no host name.
func (a *Authority) IssueNode(t testing.TB, node int, expires time.Time) string {
	template := CertificateFor("node", expires)
	template.IPAddresses, template.URIs = nil, []*url.URL{auth.NodeIdentity{Cluster: "test", Node: kafka.NodeID(node)}.URI()}
	return a.Issue(t, template)
}
