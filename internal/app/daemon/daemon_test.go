package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/server"
)

// start starts a node for the duration of a test.
func start(t *testing.T, c Config) *Daemon {
	t.Helper()
	if c.Static == nil {
		c.Static = config.Static{"listeners": "127.0.0.1:0"}
	}
	c.HTTP = "off"
	d, err := Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

func produce(t *testing.T, d *Daemon) error {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
		kgo.RecordDeliveryTimeout(2*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return client.ProduceSync(ctx, kgo.StringRecord("v")).FirstErr()
}

func health(d *Daemon) int {
	w := httptest.NewRecorder()
	d.http.mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/healthz", nil))
	return w.Code
}

func TestNodeStopsWhenItsDiskFails(t *testing.T) {
	disk := vfs.NewFaulty(vfs.NewMemory())
	d := start(t, Config{FS: disk, Dir: "/data"})
	if err := produce(t, d); err != nil {
		t.Fatal(err)
	}
	if code := health(d); code != http.StatusOK {
		t.Errorf("/healthz returned %d for a healthy node", code)
	}
	disk.Add(vfs.Rule{Op: "sync", Name: "*.log", Err: errors.New("input/output error")})
	if err := produce(t, d); err == nil {
		t.Error("a record that is not on disk was acknowledged")
	}
	select {
	case err := <-d.Failed():
		if !strings.Contains(err.Error(), "/data/logs") || !strings.Contains(err.Error(), "input/output error") {
			t.Errorf("the error does not say what failed: %v", err)
		}
	case <-time.After(10 * time.Second):
		t.Fatal("the node did not report the error within 10 s")
	}
	if code := health(d); code != http.StatusServiceUnavailable {
		t.Errorf("/healthz returned %d after the disk failed", code)
	}
	if err := d.Close(); err == nil {
		t.Error("Close reported a clean shutdown")
	}
}

func TestNodesCannotSharePortOrDirectory(t *testing.T) {
	disk := vfs.NewMemory()
	first := start(t, Config{FS: disk, Dir: "/data"})
	_, err := Start(t.Context(), Config{FS: vfs.NewMemory(), Dir: "/other", HTTP: "off", Static: config.Static{"listeners": first.Addresses()[0].String()}})
	if err == nil || !strings.Contains(err.Error(), "--listen") {
		t.Errorf("the same port: %v", err)
	}
	_, err = Start(t.Context(), Config{FS: disk, Dir: "/data", HTTP: "off", Static: config.Static{"listeners": "127.0.0.1:0"}})
	if err == nil || !strings.Contains(err.Error(), "--data-dir") {
		t.Errorf("the same directory: %v", err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	second := start(t, Config{FS: disk, Dir: "/data"})
	if err := produce(t, second); err != nil {
		t.Error(err)
	}
}

// These configurations describe multi-node Kafka clusters. Each node starts its own cluster with them, and has to say
// so.
func TestKafkaClusterConfigurationsCauseWarning(t *testing.T) {
	warns := func(static config.Static) bool {
		var log strings.Builder
		static["listeners"] = "127.0.0.1:0"
		logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		if err := start(t, Config{FS: vfs.NewMemory(), Dir: "/data", Static: static, Logger: logger}).Close(); err != nil {
			t.Fatal(err)
		}
		return strings.Contains(log.String(), "--join")
	}
	for _, static := range []config.Static{
		{"controller.quorum.voters": "1@a:9093,2@b:9093,3@c:9093"}, {"controller.quorum.bootstrap.servers": "a:9093,b:9093"},
		{"process.roles": "broker", "controller.quorum.bootstrap.servers": "a:9093"}, {"node.id": "2", "controller.quorum.voters": "1@a:9093"},
	} {
		if !warns(static) {
			t.Errorf("%v: no warning", static)
		}
		if _, err := Start(t.Context(), Config{FS: vfs.NewMemory(), Dir: "/data", Static: static, HTTP: "off", KafkaEnv: true}); err == nil {
			t.Fatalf("%v: the node has started with --kafka-env", static)
		}
	}
	// Single-node Kafka clusters are the exception.
	if warns(config.Static{"controller.quorum.voters": "1@localhost:9093"}) ||
		warns(config.Static{"process.roles": "broker,controller", "node.id": "1", "controller.quorum.voters": "1@localhost:9093"}) {
		t.Error("the configuration of a single node causes a warning")
	}
}

// The test needs listeners that appear to be reachable from other machines, but it must not open ports to the network.
// It uses the host name LOCALHOST, which resolves to a loopback address. The node treats that name as reachable from
// other machines, because it only recognizes the lowercase spelling "localhost".
func TestNewClusterNeedsLogins(t *testing.T) {
	ca := newAuthority(t)
	server := ca.issue(t, certificateFor("server", time.Now().Add(time.Hour)))
	for _, c := range []struct {
		static  config.Static
		refused string // the listener that the error must name
	}{
		{config.Static{"listeners": "LOCALHOST:0"}, "PLAINTEXT://LOCALHOST:0 "},
		{config.Static{"listeners": "127.0.0.1:0,OUT://LOCALHOST:0", "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,OUT:PLAINTEXT"}, "use OUT://LOCALHOST:0 "},
		{config.Static{"listeners": "SSL://LOCALHOST:0", "ssl.keystore.certificate.chain": server}, "SSL://LOCALHOST:0 "},
		{config.Static{"listeners": "SSL://LOCALHOST:0", "ssl.keystore.certificate.chain": server, "ssl.client.auth": "requested", "ssl.truststore.certificates": ca.pem}, "SSL://LOCALHOST:0 "},
		{config.Static{"listeners": "SSL://LOCALHOST:0", "ssl.keystore.certificate.chain": server, "ssl.client.auth": "required", "ssl.truststore.certificates": ca.pem}, ""},
		{config.Static{"listeners": "SASL_PLAINTEXT://LOCALHOST:0"}, ""},
		{config.Static{"listeners": "localhost:0"}, ""},
		{config.Static{"listeners": "[::ffff:127.0.0.1]:0"}, ""},
	} {
		node := Config{FS: vfs.NewMemory(), Dir: "/data", HTTP: "off", Static: c.static}
		if c.refused == "" {
			start(t, node)
			continue
		}
		_, err := Start(t.Context(), node)
		for _, part := range []string{c.refused, "--secure", "--insecure", "127.0.0.1"} {
			if err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%v: the error does not contain %s: %v", c.static, part, err)
			}
		}
	}

	first := start(t, Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "LOCALHOST:0"}, Insecure: true})
	second := start(t, Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "LOCALHOST:0", "join": first.Addresses()[0].String()}})
	if err := produce(t, second); err != nil {
		t.Error(err)
	}
}

func TestOpenNodeWarnsOnRestart(t *testing.T) {
	disk := vfs.NewMemory()
	for _, c := range []struct {
		insecure bool
		warnings int
	}{{true, 0}, {false, 1}, {true, 0}} {
		var log strings.Builder
		d := start(t, Config{FS: disk, Dir: "/data", Static: config.Static{"listeners": "LOCALHOST:0"}, Insecure: c.insecure, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err := errors.Join(produce(t, d), d.Close()); err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(log.String(), "--insecure"); n != c.warnings {
			t.Errorf("with Insecure=%v, the node warned %d times: %s", c.insecure, n, log.String())
		}
	}
}

func TestKafkaDataDirectoryIsRefused(t *testing.T) {
	disk := vfs.NewMemory()
	if err := vfs.MkdirAllSync(disk, "/data"); err != nil {
		t.Fatal(err)
	}
	if err := vfs.WriteFile(disk, "/data/meta.properties", []byte("version=1\ncluster.id=x\n")); err != nil {
		t.Fatal(err)
	}
	_, err := Start(t.Context(), Config{FS: disk, Dir: "/data", HTTP: "off", Static: config.Static{"listeners": "127.0.0.1:0"}})
	if err == nil || !strings.Contains(err.Error(), "Apache Kafka") {
		t.Errorf("%v", err)
	}
}

func TestAdvertisedAddress(t *testing.T) {
	for text, want := range map[string]string{"": "10.0.0.7", "example.org:1": "example.org", "OUT://example.org:1": "10.0.0.7", "IN://in.example.org:1": "in.example.org"} {
		all, err := advertised(layersOf(config.Static{"advertised.listeners": text}))
		if err != nil {
			t.Fatal(err)
		}
		d := &Daemon{advertised: all}
		if host, _ := d.advertise(server.Peer{Listener: "IN", LocalHost: "10.0.0.7", LocalPort: 9092}); host != want {
			t.Errorf("%q: advertised %s, want %s", text, host, want)
		}
	}
}
