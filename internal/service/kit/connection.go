package kit

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/kerberos"
)

// Connection describes how to connect to a cluster: the addresses, and how client and broker authenticate each other.
// If TLS or SASL is nil, it is not used.
type Connection struct {
	Bootstrap []string `json:"bootstrap,omitempty"` // HOST:PORT of one or more brokers
	TLS       *TLS     `json:"tls,omitempty"`
	SASL      *SASL    `json:"sasl,omitempty"`
	// Routes has the addresses to dial in the place of others. Certificates must still name the latter.
	Routes map[string]string `json:"-"`
}

// TLS holds a client's TLS settings. CA, Cert and Key each name a file in PEM, PKCS#12 or JKS format, or are inline PEM
// if they begin with "-----BEGIN".
type TLS struct {
	CA           string `json:"ca,omitempty"`   // empty for the system's root certificates
	Cert         string `json:"cert,omitempty"` // the client's certificate, for mutual TLS
	Key          string `json:"key,omitempty"`
	SkipVerify   bool   `json:"skip_verify,omitempty"`   // accept any certificate
	SkipHostname bool   `json:"skip_hostname,omitempty"` // accept a valid certificate for a different host

	CAPassword    string `json:"ca_password,omitempty"`    // of the store in CA
	StorePassword string `json:"store_password,omitempty"` // of the store in Key
	KeyPassword   string `json:"key_password,omitempty"`   // of the private key, if it differs from StorePassword
}

// SASL holds a user's credentials. The password comes from the first of these that is set: the file PasswordFile, the
// environment variable PasswordEnv, or Password.
type SASL struct {
	Mechanism    string `json:"mechanism"` // one of Mechanisms, or BearerMechanism
	User         string `json:"user"`
	Password     string `json:"password,omitempty"`
	PasswordFile string `json:"password_file,omitempty"`
	PasswordEnv  string `json:"password_env,omitempty"`
	Token        bool   `json:"token,omitempty"` // User and the password are those of a delegation token
	OAuth        *OAuth `json:"oauth,omitempty"` // replaces the user and the password

	// Kerberos and IAM replace them too.
	Kerberos *kerberos.Login `json:"kerberos,omitempty"`
	IAM      *IAM            `json:"iam,omitempty"`
}

// Mechanisms are the supported SASL mechanisms that use a password.
var Mechanisms = []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"}

// Options returns the client options for the connection. It reads any files that c refers to.
func (c Connection) Options() ([]kgo.Opt, error) {
	options := []kgo.Opt{kgo.SeedBrokers(c.Bootstrap...)}
	var config *tls.Config
	if c.TLS != nil {
		var err error
		if config, err = c.TLS.Config(); err != nil {
			return nil, err
		}
	}
	if len(c.Routes) > 0 {
		options = append(options, kgo.Dialer(c.dialRouted(config)))
	} else if config != nil {
		options = append(options, kgo.DialTLSConfig(config))
	}
	if c.SASL != nil {
		mechanism, err := c.SASL.Login()
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.SASL(mechanism))
	}
	return options, nil
}

// routedDialTimeout is franz-go's default.
const routedDialTimeout = 10 * time.Second

// dialRouted returns a dialer that follows c.Routes. config is nil without TLS.
func (c Connection) dialRouted(config *tls.Config) Dial {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		plain, routed := &net.Dialer{Timeout: routedDialTimeout}, cmp.Or(c.Routes[address], address)
		if config == nil {
			return plain.DialContext(ctx, network, routed)
		}
		named := config.Clone()
		named.ServerName, _, _ = net.SplitHostPort(address) // the dialer reports an invalid address
		return (&tls.Dialer{NetDialer: plain, Config: named}).DialContext(ctx, network, routed)
	}
}

// Config returns a client TLS configuration. It reads any files that t refers to.
func (t *TLS) Config() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: t.SkipVerify}
	if t.CA != "" {
		trusted, err := t.authorities()
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		for _, c := range trusted {
			config.RootCAs.AddCert(c)
		}
	}
	if t.Cert != "" || t.Key != "" {
		pair, err := t.keyPair()
		if err != nil {
			return nil, fmt.Errorf("load the client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	if t.SkipHostname && !t.SkipVerify {
		VerifyChainOnly(config)
	}
	return config, nil
}

// VerifyChainOnly modifies config to verify the server's certificate chain but not its host name. Package tls can only
// disable both checks together, so the chain is verified in a custom callback.
func VerifyChainOnly(config *tls.Config) {
	config.InsecureSkipVerify = true
	config.VerifyConnection = func(state tls.ConnectionState) error {
		options := x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
		for _, cert := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(cert)
		}
		_, err := state.PeerCertificates[0].Verify(options)
		return err
	}
}

func (t *TLS) authorities() ([]*x509.Certificate, error) {
	data, err := readStore(t.CA)
	if err != nil {
		return nil, fmt.Errorf("read CA certificates: %w", err)
	}
	trusted, err := auth.Store{Data: data, Password: t.CAPassword}.Trusted()
	if err != nil {
		return nil, fmt.Errorf("read CA certificates from %s: %w", shortened(t.CA), err)
	}
	return trusted, nil
}

func (t *TLS) keyPair() (pair tls.Certificate, err error) {
	if t.Cert == "" {
		return pair, errors.New("it needs both a certificate and a key")
	}
	store := auth.Store{Password: t.StorePassword, KeyPassword: t.KeyPassword}
	if store.Data, err = readStore(t.Cert); err != nil {
		return pair, err
	}
	if t.Key != "" && t.Key != t.Cert {
		key, err := readStore(t.Key)
		if err != nil {
			return pair, err
		}
		if store.Data, err = auth.JoinPEM(store.Data, key); err != nil {
			return pair, fmt.Errorf("%s and %s: %w", shortened(t.Cert), shortened(t.Key), err)
		}
	}
	if pair, err = store.KeyPair(); err != nil {
		err = fmt.Errorf("%s: %w", shortened(cmp.Or(t.Key, t.Cert)), err)
	}
	return pair, err
}

func isInline(value string) bool { return strings.HasPrefix(strings.TrimSpace(value), "-----BEGIN") }

func readStore(value string) ([]byte, error) {
	if isInline(value) {
		return []byte(value), nil
	}
	return os.ReadFile(value)
}

func shortened(value string) string {
	if isInline(value) {
		return "the inline setting"
	}
	return value
}

// Login returns the mechanism for a client. It reads any files that s refers to.
func (s *SASL) Login() (sasl.Mechanism, error) {
	if s.IAM != nil {
		return s.IAM.mechanism()
	}
	if s.Kerberos != nil {
		return s.Kerberos.Mechanism()
	}
	if s.OAuth != nil {
		return s.OAuth.mechanism()
	}
	password, err := s.Secret()
	if err != nil {
		return nil, err
	}
	switch strings.ToUpper(s.Mechanism) {
	case "PLAIN":
		return plain.Auth{User: s.User, Pass: password}.AsMechanism(), nil
	case "SCRAM-SHA-256":
		return scram.Auth{User: s.User, Pass: password, IsToken: s.Token}.AsSha256Mechanism(), nil
	case "SCRAM-SHA-512":
		return scram.Auth{User: s.User, Pass: password, IsToken: s.Token}.AsSha512Mechanism(), nil
	}
	return nil, fmt.Errorf("unsupported SASL mechanism %q: use %s", s.Mechanism, strings.Join(Mechanisms, ", "))
}

// Secret returns the password, reading it from a file or an environment variable if necessary.
func (s *SASL) Secret() (string, error) {
	switch {
	case s.PasswordFile != "":
		password, err := textfile.Read(s.PasswordFile, textfile.Password)
		if err != nil {
			return "", fmt.Errorf("read the password: %w", err)
		}
		return password, nil
	case s.PasswordEnv != "":
		password, ok := os.LookupEnv(s.PasswordEnv)
		if !ok {
			return "", fmt.Errorf("password environment variable %s is not set", s.PasswordEnv)
		}
		return password, nil
	}
	return s.Password, nil
}
