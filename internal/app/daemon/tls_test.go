package daemon

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// authority issues certificates.
type authority struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
	pem         string
}

func newAuthority(t *testing.T) *authority {
	a := &authority{}
	template := certificateFor("authority", time.Now().Add(time.Hour))
	template.IsCA, template.BasicConstraintsValid, template.KeyUsage = true, true, x509.KeyUsageCertSign
	a.certificate = template
	a.pem = a.issue(t, template)
	block, _ := pem.Decode([]byte(a.pem))
	var err error
	if a.certificate, err = x509.ParseCertificate(block.Bytes); err != nil {
		t.Fatal(err)
	}
	return a
}

func certificateFor(name string, expires time.Time) *x509.Certificate {
	serial, _ := rand.Int(rand.Reader, big.NewInt(1<<62))
	return &x509.Certificate{SerialNumber: serial, Subject: pkix.Name{CommonName: name, Organization: []string{"Acme"}},
		NotBefore: expires.Add(-48 * time.Hour), NotAfter: expires, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
}

// issue returns a certificate with its key, as PEM text. The first certificate issued is the authority's own
// certificate.
func (a *authority) issue(t *testing.T, template *x509.Certificate) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	if a.key == nil {
		a.key = key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.certificate, &key.PublicKey, a.key)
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

// client returns the configuration of a client that trusts the authority. The certificate may be "".
func (a *authority) client(t *testing.T, certificate string) *tls.Config {
	t.Helper()
	c := &tls.Config{RootCAs: x509.NewCertPool()}
	c.RootCAs.AddCert(a.certificate)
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

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// ping sends a request with a new client.
func ping(t *testing.T, address string, options ...kgo.Opt) error {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.RequestRetries(0))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	return client.Ping(t.Context())
}

func TestProduceAndConsumeWithTLS(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ca := newAuthority(t)
	file := filepath.Join(t.TempDir(), "server.pem")
	writeFile(t, file, ca.issue(t, certificateFor("server", time.Now().Add(time.Hour))))
	d := start(t, Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0", "ssl.keystore.location": file}})
	secure := d.Addresses()[0].String()
	client, err := kgo.NewClient(kgo.SeedBrokers(secure), kgo.DialTLSConfig(ca.client(t, "")), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
		kgo.ConsumeTopics("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// Records of different sizes take different paths through the server's buffers.
	var values [][]byte
	for _, size := range []int{1, 5000, 20_000, 300_000, 900_000} {
		value := make([]byte, size)
		_, _ = rand.Read(value)
		values = append(values, value)
		if err := client.ProduceSync(ctx, &kgo.Record{Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for len(values) > 0 {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !bytes.Equal(r.Value, values[0]) {
				t.Errorf("got %d bytes, want %d", len(r.Value), len(values[0]))
			}
			values = values[1:]
		})
	}
	page := httptest.NewRecorder()
	d.http.mux.ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if !strings.Contains(page.Body.String(), `gregor_certificate_expiry_timestamp_seconds{use="SSL"} `) {
		t.Error("there is no certificate expiry metric")
	}
	if err := ping(t, secure, kgo.DialTLSConfig(newAuthority(t).client(t, ""))); err == nil {
		t.Error("a client that trusts only a different CA was able to connect")
	}
}

func TestClientCertificates(t *testing.T) {
	ca, other := newAuthority(t), newAuthority(t)
	later := time.Now().Add(time.Hour)
	valid := ca.issue(t, certificateFor("Alice", later))
	for _, c := range []struct{ auth, rules, certificate, user string }{ // user is "-" if authentication must fail
		{"none", "", valid, ""}, {"requested", "", "", ""}, {"requested", "", valid, "CN=Alice,O=Acme"}, {"required", "", valid, "CN=Alice,O=Acme"},
		{"required", "RULE:^CN=([^,]+),.*$/$1/L", valid, "alice"}, {"required", "RULE:^CN=(bob)$/$1/", valid, "-"},
		{"required", "", "", "-"}, {"required", "", other.issue(t, certificateFor("Alice", later)), "-"},
		{"requested", "", other.issue(t, certificateFor("Alice", later)), "-"},
		{"required", "", ca.issue(t, certificateFor("Alice", time.Now().Add(-time.Hour))), "-"},
	} {
		// Listener-prefixed keys override unprefixed ones.
		static := config.Static{"ssl.keystore.certificate.chain": ca.issue(t, certificateFor("server", later)), "ssl.client.auth": "none",
			"listener.name.out.ssl.client.auth": c.auth, "ssl.truststore.certificates": ca.pem}
		if c.rules != "" {
			static["listener.name.out.ssl.principal.mapping.rules"] = c.rules
		}
		all, err := loadTLS(static, []listener{{name: "OUT", protocol: protocolSSL}})
		if err != nil {
			t.Error(err)
			continue
		}
		socket, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		go func() {
			if client, err := tls.Dial("tcp", socket.Addr().String(), ca.client(t, c.certificate)); err == nil {
				_, _ = client.Read(make([]byte, 1)) // until the server closes the connection
				_ = client.Close()
			}
		}()
		nc, err := (&tlsListener{socket, all["OUT"]}).Accept()
		if err != nil {
			t.Fatal(err)
		}
		_, user, err := nc.(*tlsConn).Authenticate()
		if err != nil {
			user = "-"
		}
		if user != c.user {
			t.Errorf("%s %s: user %q, want %q: %v", c.auth, c.rules, user, c.user, err)
		}
		_ = nc.Close()
	}
}

// TestFailedHandshakes checks that a failed handshake releases its processorShare slot.
func TestFailedHandshakes(t *testing.T) {
	ca := newAuthority(t)
	d := start(t, Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "SSL://127.0.0.1:0",
		"ssl.keystore.certificate.chain": ca.issue(t, certificateFor("server", time.Now().Add(time.Hour)))}})
	address := d.Addresses()[0].String()
	for range 2 * cap(newProcessorShare()) {
		old := ca.client(t, "")
		old.MaxVersion, old.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA}
		if c, err := tls.Dial("tcp", address, old); err == nil {
			t.Fatal("the node accepted a client without a common cipher suite: ", c.Close())
		}
	}
	if err := ping(t, address, kgo.DialTLSConfig(ca.client(t, ""))); err != nil {
		t.Error(err)
	}
}

// observedKey is a private key that records how many processorShare slots were held each time it was used.
type observedKey struct {
	crypto.Signer
	work   processorShare
	shares *[]int
}

func (k observedKey) Sign(random io.Reader, digest []byte, o crypto.SignerOpts) ([]byte, error) {
	*k.shares = append(*k.shares, len(k.work))
	return k.Signer.Sign(random, digest, o)
}

// TestHandshakesNeedShares checks that a handshake signs only while it holds a processorShare slot, even if the client
// has to repeat its first message (HelloRetryRequest).
func TestHandshakesNeedShares(t *testing.T) {
	text := []byte(newAuthority(t).issue(t, certificateFor("server", time.Now().Add(time.Hour))))
	for _, repeated := range []bool{false, true} {
		pair, err := tls.X509KeyPair(text, text)
		if err != nil {
			t.Fatal(err)
		}
		var shares []int
		work := newProcessorShare()
		pair.PrivateKey = observedKey{pair.PrivateKey.(crypto.Signer), work, &shares}
		config := &tls.Config{Certificates: []tls.Certificate{pair}, SessionTicketsDisabled: true}
		if repeated {
			config.CurvePreferences = []tls.CurveID{tls.CurveP384}
		}
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer listener.Close()
		failed := make(chan error, 1)
		go func() {
			client, err := tls.Dial("tcp", listener.Addr().String(), &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP384}})
			if err == nil {
				defer client.Close()
			}
			failed <- err
		}()
		socket, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		server := tls.Server(&tlsSocket{Conn: socket, work: work}, config)
		if err := errors.Join(server.Handshake(), <-failed); err != nil {
			t.Fatal(err)
		}
		if server.ConnectionState().HelloRetryRequest != repeated || !slices.Equal(shares, []int{1}) {
			t.Errorf("HelloRetryRequest=%v: slots held while signing: got %v, want [1]", repeated, shares)
		}
	}
}

func TestNewCertificatesAreLoaded(t *testing.T) {
	old, renewed := newAuthority(t), newAuthority(t)
	dir, now := t.TempDir(), time.Now()
	server, trusted := filepath.Join(dir, "server.pem"), filepath.Join(dir, "trusted.pem")
	write := func(ca *authority, expires time.Time) {
		writeFile(t, server, ca.issue(t, certificateFor("server", expires)))
		writeFile(t, trusted, ca.pem)
	}
	write(old, now.Add(time.Hour))
	all, err := loadTLS(config.Static{"ssl.keystore.location": server, "ssl.truststore.location": trusted, "ssl.client.auth": "required"},
		[]listener{{name: "SSL", protocol: protocolSSL}})
	if err != nil {
		t.Fatal(err)
	}
	fs := vfs.NewMemory()
	audit := newAuditLog(fs, "", 1<<20, slog.New(slog.DiscardHandler))
	all["SSL"].audit = audit
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	go func() { // authenticates all clients, and writes to those with a valid certificate
		for l := (&tlsListener{socket, all["SSL"]}); ; {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			if _, _, err := nc.(*tlsConn).Authenticate(); err == nil {
				_, _ = nc.Write([]byte("hello"))
			}
			_ = nc.Close()
		}
	}()
	works := func(ca *authority) bool {
		c, err := tls.Dial("tcp", socket.Addr().String(), ca.client(t, ca.issue(t, certificateFor("alice", now.Add(time.Hour)))))
		if err != nil {
			return false
		}
		defer c.Close()
		_, err = c.Read(make([]byte, 5))
		return err == nil
	}
	var log bytes.Buffer
	check := func(step string, after time.Duration, valid *authority, messages ...string) {
		t.Helper()
		log.Reset()
		all["SSL"].check(now.Add(after), slog.New(slog.NewTextHandler(&log, nil)))
		if lines := strings.Count(log.String(), "\n"); lines != len(messages) {
			t.Errorf("%s: logged %d lines, want %d:\n%s", step, lines, len(messages), log.String())
		}
		for _, m := range messages {
			if !strings.Contains(log.String(), m) {
				t.Errorf("%s: %q is not in\n%s", step, m, log.String())
			}
		}
		for _, ca := range []*authority{old, renewed} {
			if accepted := works(ca); accepted != (ca == valid) {
				t.Errorf("%s: old authority=%v, accepted=%v", step, ca == old, accepted)
			}
		}
	}
	check("less than a quarter of the lifetime is left", 0, old, "expires soon")
	check("no change", 0, old)
	writeFile(t, server, "-----BEGIN")
	check("an incomplete file", 0, old, "keeping the old ones")
	check("the same file", 0, old)
	write(renewed, now.Add(-time.Minute))
	check("an expired certificate", 0, old, "expired at")
	write(renewed, now.Add(40*time.Hour))
	check("a new certificate", 0, renewed, "loaded new certificates")
	check("it is about to expire", 30*time.Hour, renewed, "expires soon")
	check("the next check", 30*time.Hour+certificateInterval, renewed)
	go audit.run()
	audit.close()
	for _, subject := range []string{"Certificate/SSL", "Authorities/SSL"} {
		if text := auditText(t, fs, "audit.log"); strings.Count(text, subject) != 1 {
			t.Errorf("the audit log does not have exactly one entry for %s:\n%s", subject, text)
		}
	}
}

func TestClientsWithTheWrongProtocolAreLogged(t *testing.T) {
	ca := newAuthority(t)
	lines := make(chan string, 100)
	d := start(t, Config{FS: vfs.NewMemory(), Dir: "/data", Logger: slog.New(slog.NewTextHandler(writerFunc(func(line string) { lines <- line }), nil)), Static: config.Static{
		"listeners": "SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0", "ssl.keystore.certificate.chain": ca.issue(t, certificateFor("server", time.Now().Add(time.Hour)))}})
	for i, c := range []struct {
		options []kgo.Opt
		want    string
	}{
		{nil, "set security.protocol=SSL"}, {[]kgo.Opt{kgo.DialTLSConfig(ca.client(t, ""))}, "set security.protocol=PLAINTEXT"},
	} {
		if err := ping(t, d.Addresses()[i].String(), c.options...); err == nil {
			t.Errorf("%s: the client connected with the wrong protocol", c.want)
		}
		for !strings.Contains(<-lines, c.want) {
		}
	}
}

func TestInvalidTLSSettings(t *testing.T) {
	ca := newAuthority(t)
	pair := ca.issue(t, certificateFor("server", time.Now().Add(time.Hour)))
	for _, c := range []struct {
		keys config.Static
		want string
	}{
		{config.Static{}, "set ssl.keystore.location"},
		{config.Static{"ssl.keystore.location": "/nowhere.pem"}, "ssl.keystore.location: open /nowhere.pem"},
		{config.Static{"ssl.keystore.location": os.Args[0]}, "neither PEM"},
		{config.Static{"ssl.keystore.location": "/a.pem", "ssl.keystore.certificate.chain": pair}, "both set"},
		{config.Static{"ssl.keystore.certificate.chain": ca.pem + pair}, "private keys"},
		{config.Static{"ssl.keystore.certificate.chain": pair[:strings.Index(pair, "-----BEGIN PRIVATE")], "ssl.keystore.key": ca.pem[strings.Index(ca.pem, "-----BEGIN PRIVATE"):]}, "does not belong"},
		{config.Static{"ssl.keystore.certificate.chain": pair, "ssl.client.auth": "required"}, "ssl.truststore.location"},
		{config.Static{"ssl.keystore.certificate.chain": pair, "ssl.enabled.protocols": "TLSv1.1,TLSv1.2"}, `"TLSv1.1"`},
		{config.Static{"ssl.keystore.certificate.chain": pair, "ssl.cipher.suites": "TLS_RSA_WITH_AES_128_CBC_SHA"}, "TLS_RSA_WITH_AES_128_CBC_SHA"},
		{config.Static{"ssl.keystore.certificate.chain": pair, "ssl.cipher.suites": "TLS_AES_128_GCM_SHA256", "ssl.enabled.protocols": "TLSv1.2"}, "no cipher suite"},
		{config.Static{"ssl.keystore.certificate.chain": pair, "ssl.principal.mapping.rules": "RULE:("}, "ssl.principal.mapping.rules"},
		{config.Static{"ssl.keystore.certificate.chain": pair, "listener.name.in.ssl.client.auth": "required"}, "no listener IN with"},
		{config.Static{"ssl.client.auth": "required", "listeners": "127.0.0.1:0"}, "no listener with"},
		{config.Static{"ssl.keystore.certificate.chain": pair, "advertised.listeners": "example.org:1", "listeners": "SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0"}, "NAME://"},
	} {
		if c.keys["listeners"] == "" {
			c.keys["listeners"] = "SSL://127.0.0.1:0"
		}
		_, err := Start(t.Context(), Config{FS: vfs.NewMemory(), Dir: "/data", HTTP: "off", Static: c.keys})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("want an error containing %q, got %v", c.want, err)
		}
	}
}
