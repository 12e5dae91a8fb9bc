package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// truststore returns the file with the certificate of the authority.
func (c config) truststore() string { return filepath.Join(c.scratch, "ca.pem") }

// keystore returns the file with a node's key and certificate. All systems share it.
func (c config) keystore(id int) string {
	return filepath.Join(c.scratch, fmt.Sprintf("node-%d.pem", id))
}

// createCertificates writes the truststore, and each node's keystore.
func createCertificates(c config) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	authority := certificateFor("authority")
	authority.IsCA = true
	authority.BasicConstraintsValid = true
	authority.KeyUsage = x509.KeyUsageCertSign
	certificate, err := x509.CreateCertificate(rand.Reader, authority, authority, key.Public(), key)
	if err != nil {
		return err
	}
	for id := range c.nodes() {
		if err := writeKeystore(c.keystore(id), id, authority, key); err != nil {
			return err
		}
	}
	return os.WriteFile(c.truststore(), asPEM("CERTIFICATE", certificate), 0o600)
}

// writeKeystore issues a node's certificate. Kafka's nodes know each other by its address, and Gregor's by its URI.
func writeKeystore(path string, id int, authority *x509.Certificate, authorityKey *ecdsa.PrivateKey) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	identity := auth.NodeIdentity{Cluster: "bench", Node: kafka.NodeID(id)}
	template := certificateFor("node-" + identity.Name())
	template.IPAddresses = []net.IP{net.IPv4(127, 0, 0, 1)}
	template.URIs = []*url.URL{identity.URI()}
	certificate, err := x509.CreateCertificate(rand.Reader, template, authority, key.Public(), authorityKey)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	return os.WriteFile(path, slices.Concat(asPEM("PRIVATE KEY", private), asPEM("CERTIFICATE", certificate)), 0o600)
}

func certificateFor(name string) *x509.Certificate {
	now := time.Now()
	return &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-time.Hour), NotAfter: now.Add(24 * time.Hour)}
}

func asPEM(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}
