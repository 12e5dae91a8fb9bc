package jdbc

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/url"
	"os"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// trustFiles returns what a URL says about certificates. PostgreSQL's driver reads sslrootcert itself.
func (a *address) trustFiles(d dialect) (authorities, client kit.TLS) {
	get := func(names ...string) (value string) {
		for _, name := range names {
			value = cmp.Or(value, a.options.Get(name))
		}
		return value
	}
	file := func(names ...string) string {
		return strings.TrimPrefix(strings.TrimPrefix(get(names...), "file://"), "file:")
	}
	if d.name() == postgresName {
		password := get("sslpassword")
		return authorities, kit.TLS{Cert: file("sslcert", "sslkey"), Key: file("sslkey"), StorePassword: password, KeyPassword: password}
	}
	authorities.CA = file("sslrootcert", "serverSslCert", "trustCertificateKeyStoreUrl", "trustStore")
	authorities.CAPassword = get("trustCertificateKeyStorePassword", "trustStorePassword")
	client.Cert = file("clientCertificateKeyStoreUrl", "keyStore")
	client.StorePassword, client.KeyPassword = get("clientCertificateKeyStorePassword", "keyStorePassword"), get("keyPassword")
	return authorities, client
}

// loadTrust reads the certificates that are usable, and returns why the others are not.
func (a *address) loadTrust(h host.Host, d dialect) (unusable []error) {
	authorities, client := a.trustFiles(d)
	if loaded, err := loadCertificates(h, authorities); err != nil {
		unusable = append(unusable, fmt.Errorf("the file of the trusted CAs: %w", err))
	} else {
		a.trust.RootCAs = loaded.RootCAs
	}
	if loaded, err := loadCertificates(h, client); err != nil {
		unusable = append(unusable, fmt.Errorf("the client certificate: %w", err))
	} else {
		a.trust.Certificates = loaded.Certificates
	}
	return unusable
}

func loadCertificates(h host.Host, files kit.TLS) (*tls.Config, error) {
	for _, name := range []string{files.CA, files.Cert, files.Key} {
		if err := h.Files.Check(name); err != nil {
			return nil, err
		}
	}
	key, _ := os.ReadFile(files.Key)                          // Config reports the error
	if _, err := x509.ParsePKCS8PrivateKey(key); err == nil { // as PostgreSQL's Java driver wants it
		files.Key = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	}
	return files.Config()
}

func (a *address) addClientCertificate(to *tls.Config) {
	if to != nil && len(a.trust.Certificates) > 0 {
		to.Certificates = a.trust.Certificates
	}
}

// legacyTLSMode derives an sslMode value from the older TLS options that the JDBC drivers used before sslMode existed.
func legacyTLSMode(options url.Values, hasAuthorities bool) string {
	isSet := func(name string) bool { return strings.EqualFold(options.Get(name), "true") }
	trustsOnlyFile := hasAuthorities && options.Has("serverSslCert") && !isSet("trustServerCertificate")
	switch {
	case isSet("verifyServerCertificate"), trustsOnlyFile && (isSet("useSSL") || isSet("useSsl")):
		return "verify_ca"
	case isSet("requireSSL"):
		return "required"
	}
	return "preferred"
}

// setMySQLTLS understands the values of sslMode in the JDBC drivers of MySQL and MariaDB.
func (a *address) setMySQLTLS(c *mysql.Config) error {
	hasAuthorities := a.trust.RootCAs != nil
	mode := cmp.Or(a.options.Get("sslmode"), a.options.Get("sslMode"), legacyTLSMode(a.options, hasAuthorities))
	c.TLS = a.trust.Clone()
	switch strings.ToLower(mode) {
	case "disabled", "disable":
		c.TLS = nil
	case "preferred":
		c.TLS.InsecureSkipVerify, c.AllowFallbackToPlaintext = true, true
	case "required", "trust":
		c.TLS.InsecureSkipVerify = true
	case "verify_ca", "verify-ca":
		if hasAuthorities { // a public authority signs anyone's certificate, so then only the name proves anything
			kit.VerifyChainOnly(c.TLS)
		}
	case "verify_identity", "verify-full":
	default:
		return fmt.Errorf("unknown sslMode %q in connection.url: use DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY", mode)
	}
	return nil
}
