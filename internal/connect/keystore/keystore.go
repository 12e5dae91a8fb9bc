// Package keystore reads the key and certificate files named in connector options.
package keystore

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// File is a key store or trust store in PEM, PKCS#12 or JKS format.
type File struct {
	Path        string
	Password    string // the file's password
	KeyPassword string // the private key's password; "" if it is the same as Password
}

// ClientConfig returns a TLS client configuration that trusts the CAs in the authorities file and presents the
// certificate in the key file. If authorities has no path, the client trusts the system CAs. If key has no path, it
// presents no certificate.
func ClientConfig(authorities, key File) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if authorities.Path != "" {
		store, err := authorities.read()
		if err != nil {
			return nil, err
		}
		trusted, err := store.Trusted()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", authorities.Path, err)
		}
		config.RootCAs = x509.NewCertPool()
		for _, certificate := range trusted {
			config.RootCAs.AddCert(certificate)
		}
	}
	if key.Path != "" {
		store, err := key.read()
		if err != nil {
			return nil, err
		}
		pair, err := store.KeyPair()
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key.Path, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

func (f File) read() (auth.Store, error) {
	data, err := os.ReadFile(f.Path)
	return auth.Store{Data: data, Password: f.Password, KeyPassword: f.KeyPassword}, err
}
