package host_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/auditlog"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
)

func TestProduceAndConsumeWithTLS(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ca := pkitest.NewAuthority(t)
	file := filepath.Join(t.TempDir(), "server.pem")
	apptest.WriteFile(t, file, ca.Issue(t, pkitest.CertificateFor("server", time.Now().Add(time.Hour))))
	d := apptest.StartHTTP(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0", "ssl.keystore.location": file}})
	secure := d.Addresses()[0].String()
	client, err := kgo.NewClient(kgo.SeedBrokers(secure), kgo.DialTLSConfig(ca.Client(t, "")), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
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
	_, page := apptest.Get(t, http.DefaultClient, d.Web.URL()+"/metrics", "", "")
	if !strings.Contains(page, `gregor_certificate_expiry_timestamp_seconds{use="SSL"} `) {
		t.Error("there is no certificate expiry metric")
	}
	if err := apptest.Ping(t, secure, kgo.DialTLSConfig(pkitest.NewAuthority(t).Client(t, ""))); err == nil {
		t.Error("a client that trusts only a different CA was able to connect")
	}
}

// TestFailedHandshakes checks that a failed handshake releases its pki.ProcessorShare slot.
func TestFailedHandshakes(t *testing.T) {
	t.Parallel()
	ca := pkitest.NewAuthority(t)
	d := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "SSL://127.0.0.1:0",
		"ssl.keystore.certificate.chain": ca.Issue(t, pkitest.CertificateFor("server", time.Now().Add(time.Hour)))}})
	address := d.Addresses()[0].String()
	for range 2 * cap(pki.NewProcessorShare()) {
		old := ca.Client(t, "")
		old.MaxVersion, old.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA}
		if c, err := tls.Dial("tcp", address, old); err == nil {
			t.Fatal("the node accepted a client without a common cipher suite: ", c.Close())
		}
	}
	if err := apptest.Ping(t, address, kgo.DialTLSConfig(ca.Client(t, ""))); err != nil {
		t.Error(err)
	}
}

func TestNewCertificatesAreLoaded(t *testing.T) {
	old, renewed := pkitest.NewAuthority(t), pkitest.NewAuthority(t)
	dir, now := t.TempDir(), time.Now()
	server, trusted := filepath.Join(dir, "server.pem"), filepath.Join(dir, "trusted.pem")
	write := func(ca *pkitest.Authority, expires time.Time) {
		apptest.WriteFile(t, server, ca.Issue(t, pkitest.CertificateFor("server", expires)))
		apptest.WriteFile(t, trusted, ca.PEM)
	}
	write(old, now.Add(time.Hour))
	all, err := host.LoadTLS(config.Static{"ssl.keystore.location": server, "ssl.truststore.location": trusted, "ssl.client.auth": "required"},
		[]setup.Listener{{Name: "SSL", Protocol: setup.SSL}})
	if err != nil {
		t.Fatal(err)
	}
	fs := vfs.NewMemory()
	trail, err := auditlog.Open(fs, "", config.Layers{Static: config.Static{"audit.log.max.bytes": "1048576"}.Layer()}, slog.New(slog.DiscardHandler), "", nil)
	if err := errors.Join(err, host.Identify(all, pki.Owner{}, trail)); err != nil {
		t.Fatal(err)
	}
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	go func() { // authenticates all clients, and writes to those with a valid certificate
		for l := all["SSL"].Listen(socket); ; {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			if _, _, err := nc.(*pki.Conn).Authenticate(); err == nil {
				_, _ = nc.Write([]byte("hello"))
			}
			_ = nc.Close()
		}
	}()
	works := func(ca *pkitest.Authority) bool {
		c, err := tls.Dial("tcp", socket.Addr().String(), ca.Client(t, ca.Issue(t, pkitest.CertificateFor("alice", now.Add(time.Hour)))))
		if err != nil {
			return false
		}
		defer c.Close()
		_, err = c.Read(make([]byte, 5))
		return err == nil
	}
	var log bytes.Buffer
	check := func(step string, after time.Duration, valid *pkitest.Authority, messages ...string) {
		t.Helper()
		log.Reset()
		all["SSL"].Check(now.Add(after), slog.New(slog.NewTextHandler(&log, nil)))
		if lines := strings.Count(log.String(), "\n"); lines != len(messages) {
			t.Errorf("%s: logged %d lines, want %d:\n%s", step, lines, len(messages), log.String())
		}
		for _, m := range messages {
			if !strings.Contains(log.String(), m) {
				t.Errorf("%s: %q is not in\n%s", step, m, log.String())
			}
		}
		for _, ca := range []*pkitest.Authority{old, renewed} {
			if accepted := works(ca); accepted != (ca == valid) {
				t.Errorf("%s: old authority=%v, accepted=%v", step, ca == old, accepted)
			}
		}
	}
	check("less than a quarter of the lifetime is left", 0, old, "expires soon")
	check("no change", 0, old)
	apptest.WriteFile(t, server, "-----BEGIN")
	check("an incomplete file", 0, old, "keeping the old ones")
	check("the same file", 0, old)
	write(renewed, now.Add(-time.Minute))
	check("an expired certificate", 0, old, "expired at")
	write(renewed, now.Add(40*time.Hour))
	check("a new certificate", 0, renewed, "loaded new certificates")
	check("it is about to expire", 30*time.Hour, renewed, "expires soon")
	check("the next check", 30*time.Hour+pki.CheckInterval, renewed)
	trail.Close()
	for _, subject := range []string{"Certificate/SSL", "Authorities/SSL"} {
		if text := apptest.ReadFile(t, fs, "audit.log"); strings.Count(text, subject) != 1 {
			t.Errorf("the audit log does not have exactly one entry for %s:\n%s", subject, text)
		}
	}
}

func TestClientsWithTheWrongProtocolAreLogged(t *testing.T) {
	t.Parallel()
	ca := pkitest.NewAuthority(t)
	lines := make(chan string, 100)
	d := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Logger: slog.New(slog.NewTextHandler(apptest.WriterFunc(func(line string) { lines <- line }), nil)), Static: config.Static{
		"listeners": "SSL://127.0.0.1:0,PLAINTEXT://127.0.0.1:0", "ssl.keystore.certificate.chain": ca.Issue(t, pkitest.CertificateFor("server", time.Now().Add(time.Hour)))}})
	for i, c := range []struct {
		options []kgo.Opt
		want    string
	}{
		{nil, "set security.protocol=SSL"}, {[]kgo.Opt{kgo.DialTLSConfig(ca.Client(t, ""))}, "set security.protocol=PLAINTEXT"},
	} {
		if err := apptest.Ping(t, d.Addresses()[i].String(), c.options...); err == nil {
			t.Errorf("%s: the client connected with the wrong protocol", c.want)
		}
		for !strings.Contains(<-lines, c.want) {
		}
	}
}

func TestInvalidTLSSettings(t *testing.T) {
	t.Parallel()
	ca := pkitest.NewAuthority(t)
	pair := ca.Issue(t, pkitest.CertificateFor("server", time.Now().Add(time.Hour)))
	binary := filepath.Join(t.TempDir(), "program")
	apptest.WriteFile(t, binary, "\x7fELF\x02\x01\x01\x00\xff")
	for _, c := range []struct {
		keys config.Static
		want string
	}{
		{config.Static{}, "set ssl.keystore.location"},
		{config.Static{"ssl.keystore.location": "/nowhere.pem"}, "ssl.keystore.location: open /nowhere.pem"},
		{config.Static{"ssl.keystore.location": binary}, "neither PEM"},
		{config.Static{"ssl.keystore.location": "/a.pem", "ssl.keystore.certificate.chain": pair}, "both set"},
		{config.Static{"ssl.keystore.certificate.chain": ca.PEM + pair}, "private keys"},
		{config.Static{"ssl.keystore.certificate.chain": pair[:strings.Index(pair, "-----BEGIN PRIVATE")], "ssl.keystore.key": ca.PEM[strings.Index(ca.PEM, "-----BEGIN PRIVATE"):]}, "does not belong"},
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
		_, err := host.Start(t.Context(), host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: c.keys})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("want an error containing %q, got %v", c.want, err)
		}
	}
}
