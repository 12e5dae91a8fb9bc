package kit

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func TestParseClientProperties(t *testing.T) {
	for text, want := range map[string]Connection{
		"bootstrap.servers=a:1,b:2\nacks=all\n":   {Bootstrap: []string{"a:1", "b:2"}},
		"bootstrap.servers=PLAINTEXT://a:1\nflag": {Bootstrap: []string{"a:1"}},
		"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config=PlainLoginModule required username='app' password='pw-one' /* password=\"old\" */;": {
			SASL: &SASL{Mechanism: "PLAIN", User: "app", Password: "pw-one"}},
		"security.protocol=SSL":                   {TLS: &TLS{}},
		"security.protocol=PLAINTEXT\nssl.x=only": {},
		"security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=/ca.pem\nssl.keystore.type=PEM\nssl.keystore.location=/me.pem\nssl.endpoint.identification.algorithm=\n": {
			TLS: &TLS{CA: "/ca.pem", Cert: "/me.pem", Key: "/me.pem", SkipHostname: true}},
		"security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\\n  username=\"ann\" \\\n  password=\"p;\\\\\"w=\" ;": {
			TLS: &TLS{}, SASL: &SASL{Mechanism: "SCRAM-SHA-512", User: "ann", Password: `p;"w=`}},
		"security.protocol=sasl_plaintext\nsasl.mechanism=PLAIN\nsasl.jaas.config=PlainLoginModule required username=ann password=secret;": {
			SASL: &SASL{Mechanism: "PLAIN", User: "ann", Password: "secret"}},
	} {
		if got, err := ParseClientProperties(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s\ngot %+v %+v %+v, error %v", text, got, got.TLS, got.SASL, err)
		}
	}
	for text, want := range map[string]string{
		"security.protocol=TLS":                                    "unknown security.protocol",
		"Bootstrap.Servers=a:1":                                    "did you mean bootstrap.servers",
		"security.protocol\u00a0=SSL":                              "did you mean security.protocol",
		"security.protocol=SASL_SSL":                               "sasl.mechanism",
		"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n": "no username",
		// In Kafka, some of these settings let attackers make a client run their code, or read files and URLs
		// (CVE-2023-25194, CVE-2025-27817).
		"security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config=com.sun.security.auth.module.JndiLoginModule required username=x;":                            "login module com.sun.security.auth.module.JndiLoginModule is not supported",
		"security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.login.callback.handler.class=com.example.Handler\nsasl.jaas.config=PlainLoginModule required username=x;": "Java classes are not supported",
		"security.protocol=SSL\nssl.engine.factory.class=com.example.Factory":                                                                                             "Java classes are not supported",
		"security.protocol=SASL_SSL\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file:token":                                                          "or file:///PATH",
	} {
		if _, err := ParseClientProperties(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot error %v, want %q", text, err, want)
		}
	}
}

// TestTLSVerification connects to a server whose certificate is valid for example.com and 127.0.0.1.
func TestTLSVerification(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = nil
	server.StartTLS()
	defer server.Close()
	var ca bytes.Buffer
	if err := pem.Encode(&ca, &pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, ca.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		tls  TLS
		host string
		ok   bool
	}{
		{TLS{}, "example.com", false},
		{TLS{CA: file}, "example.com", true},
		{TLS{CA: ca.String()}, "example.com", true},
		{TLS{CA: file}, "other.org", false},
		{TLS{CA: file, SkipHostname: true}, "other.org", true},
		{TLS{SkipHostname: true}, "other.org", false},
		{TLS{SkipVerify: true}, "other.org", true},
	} {
		config, err := test.tls.Config()
		if err != nil {
			t.Fatal(err)
		}
		config.ServerName = test.host
		c, err := (&tls.Dialer{Config: config}).DialContext(context.Background(), "tcp", server.Listener.Addr().String())
		if (err == nil) != test.ok {
			t.Errorf("%+v to %s: %v", test.tls, test.host, err)
		}
		if err == nil {
			_ = c.Close()
		}
	}
	if _, err := (&TLS{CA: "connection_test.go"}).Config(); err == nil || !strings.Contains(err.Error(), "neither PEM") {
		t.Errorf("non-PEM CA file: got error %v", err)
	}
}

func TestPasswordSources(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("from file\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("KAFKA_PASSWORD", "from variable")
	for want, s := range map[string]SASL{"text": {Password: "text"}, "from file": {PasswordFile: file}, "from variable": {PasswordEnv: "KAFKA_PASSWORD"}} {
		if got, err := s.Secret(); err != nil || got != want {
			t.Errorf("got %q %v, want %q", got, err, want)
		}
	}
	if _, err := (&SASL{PasswordEnv: "NOT_SET"}).Secret(); err == nil {
		t.Error("got no error for an unset environment variable")
	}
	if _, err := (&SASL{Mechanism: "OAUTHBEARER"}).Login(); err == nil || !strings.Contains(err.Error(), "SCRAM-SHA-256") {
		t.Errorf("unsupported mechanism: %v", err)
	}
}

func TestClientsReadJavaStores(t *testing.T) {
	for _, stores := range []string{
		"ssl.truststore.location=DIR/trust.jks\nssl.truststore.password=changeit\nssl.keystore.location=DIR/key.jks\nssl.keystore.password=changeit\nssl.key.password=secret1",
		"ssl.truststore.location=DIR/trust.p12\nssl.truststore.password=changeit\nssl.keystore.location=DIR/key.p12\nssl.keystore.password=changeit",
		"ssl.truststore.location=DIR/trust.jks\nssl.keystore.location=DIR/key.pem\nssl.key.password=secret1", // Java needs no password for a trust store
	} {
		c, err := ParseClientProperties("security.protocol=SSL\n" + strings.ReplaceAll(stores, "DIR", "../../security/auth/testdata"))
		if err != nil {
			t.Fatal(err)
		}
		config, err := c.TLS.Config()
		if err != nil || config.Certificates[0].Leaf.Subject.CommonName != "server" || config.RootCAs.Equal(x509.NewCertPool()) {
			t.Errorf("%s\ngot %v", stores, err)
		}
	}
	if _, err := (&TLS{Cert: "../../security/auth/testdata/trust.jks", StorePassword: "changeit"}).Config(); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a client certificate without a key: %v", err)
	}
	if _, err := (&TLS{CA: "../../security/auth/testdata/trust.jks", CAPassword: "wrong"}).Config(); err == nil || !strings.Contains(err.Error(), "trust.jks: wrong password") {
		t.Errorf("a wrong password gives %v", err)
	}
}
