package pki

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// tlsSettings are the settings of one TLS listener.
type tlsSettings struct{ config.Layers }

// files returns a hash of the certificate files, which changes when they do.
func (s tlsSettings) files() (sum [sha256.Size]byte) {
	h := sha256.New()
	for _, key := range []string{"ssl.keystore.location", "ssl.truststore.location"} {
		if file := s.String(key); file != "" {
			data, err := os.ReadFile(file)
			_, _ = fmt.Fprintln(h, len(data), err)
			_, _ = h.Write(data)
		}
	}
	return [sha256.Size]byte(h.Sum(nil))
}

func (s tlsSettings) load() (*tls.Config, error) {
	c := &tls.Config{DynamicRecordSizingDisabled: true}
	if err := s.versions(c); err != nil {
		return nil, err
	}
	store, from, err := s.store("ssl.keystore", "ssl.keystore.key", "ssl.keystore.certificate.chain")
	if err == nil && from == "" {
		err = errors.New("there is no certificate: set ssl.keystore.location to a file with the private key and the certificate chain")
	}
	if err != nil {
		return nil, err
	}
	store.KeyPassword = s.String("ssl.key.password")
	pair, err := store.KeyPair()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	c.Certificates = []tls.Certificate{pair}
	return c, s.clients(c)
}

// store loads a key store or trust store. It reads either the file that the prefix+".location" setting names, or inline
// PEM data. The "texts" argument lists the settings that may hold such data. The "from" result names the setting that
// was used, for error messages, and is empty if none is set.
func (s tlsSettings) store(prefix string, texts ...string) (store auth.Store, from string, err error) {
	for _, key := range texts {
		if text := s.String(key); text != "" {
			store.Data, from = append(store.Data, text+"\n"...), key
		}
	}
	location := prefix + ".location"
	file := s.String(location)
	if file == "" {
		return store, from, nil
	}
	if from != "" {
		return store, from, fmt.Errorf("%s and %s are both set: remove one of them", location, from)
	}
	if store.Data, err = os.ReadFile(file); err != nil {
		err = fmt.Errorf("%s: %w", location, err)
	}
	store.Password = s.String(prefix + ".password")
	return store, location + "=" + file, err
}

// clients configures how clients and other nodes authenticate. With ssl.client.auth=none, the listener still requests a
// client certificate, but ignores it unless it identifies a node.
func (s tlsSettings) clients(c *tls.Config) error {
	wanted := s.String("ssl.client.auth")
	switch wanted {
	case "requested":
		c.ClientAuth = tls.VerifyClientCertIfGiven
	case "required":
		c.ClientAuth = tls.RequireAndVerifyClientCert
	}
	store, from, err := s.store("ssl.truststore", "ssl.truststore.certificates")
	if err == nil && from == "" {
		if wanted == "none" {
			return nil
		}
		// The system roots cannot be the default, because public authorities issue certificates to anyone.
		err = fmt.Errorf("ssl.client.auth=%s needs ssl.truststore.location: a file with the certificates of the CAs that issue client certificates", wanted)
	}
	if err != nil {
		return err
	}
	trusted, err := store.Trusted()
	if err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	c.ClientCAs = x509.NewCertPool()
	for _, one := range trusted {
		c.ClientCAs.AddCert(one)
	}
	if wanted == "none" {
		c.ClientAuth = tls.RequestClientCert
		c.VerifyConnection = func(state tls.ConnectionState) error {
			if len(state.PeerCertificates) == 0 {
				return nil
			}
			if _, isNode := auth.CertifiedNode(state.PeerCertificates[0]); !isNode {
				return nil
			}
			return verifyChain(state, x509.VerifyOptions{Roots: c.ClientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		}
	}
	return nil
}

// versions configures the TLS versions and cipher suites. Go does not allow TLS 1.3 suites to be configured. TLS 1.2
// suites without authenticated encryption are not supported.
func (s tlsSettings) versions(c *tls.Config) error {
	for _, name := range s.List("ssl.enabled.protocols") {
		v, ok := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}[name]
		if !ok {
			return fmt.Errorf("ssl.enabled.protocols: unsupported version %q: use TLSv1.2, TLSv1.3 or both", name)
		}
		c.MinVersion, c.MaxVersion = min(cmp.Or(c.MinVersion, v), v), max(c.MaxVersion, v)
	}
	suites := slices.DeleteFunc(tls.CipherSuites(), func(suite *tls.CipherSuite) bool { return strings.Contains(suite.Name, "_CBC_") })
	if names := s.List("ssl.cipher.suites"); len(names) > 0 {
		for _, name := range names {
			if !slices.ContainsFunc(suites, func(suite *tls.CipherSuite) bool { return suite.Name == name }) {
				return fmt.Errorf("ssl.cipher.suites: unsupported cipher suite %q: remove it", name)
			}
		}
		suites = slices.DeleteFunc(suites, func(suite *tls.CipherSuite) bool { return !slices.Contains(names, suite.Name) })
	}
	var versions []uint16
	for _, suite := range suites {
		c.CipherSuites = append(c.CipherSuites, suite.ID)
		versions = append(versions, suite.SupportedVersions...)
	}
	if c.MinVersion, c.MaxVersion = max(c.MinVersion, slices.Min(versions)), min(c.MaxVersion, slices.Max(versions)); c.MinVersion > c.MaxVersion {
		return errors.New("ssl.cipher.suites has no cipher suite for the versions in ssl.enabled.protocols")
	}
	return nil
}
