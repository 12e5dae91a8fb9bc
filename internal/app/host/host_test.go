package host_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
)

func TestNodesCannotSharePortOrDirectory(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMemory()
	first := apptest.Start(t, host.Config{FS: disk, Dir: "/data"})
	_, err := host.Start(t.Context(), host.Config{FS: vfs.NewMemory(), Dir: "/other", Static: config.Static{"listeners": first.Addresses()[0].String()}})
	if err == nil || !strings.Contains(err.Error(), "--listen") {
		t.Errorf("the same port: %v", err)
	}
	_, err = host.Start(t.Context(), host.Config{FS: disk, Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}})
	if err == nil || !strings.Contains(err.Error(), "--data-dir") {
		t.Errorf("the same directory: %v", err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	second := apptest.Start(t, host.Config{FS: disk, Dir: "/data"})
	if err := apptest.Produce(t, second); err != nil {
		t.Error(err)
	}
}

// These configurations describe multi-node Kafka clusters. Each node starts its own cluster with them, and has to say
// so.
func TestKafkaClusterConfigurationsCauseWarning(t *testing.T) {
	t.Parallel()
	warns := func(static config.Static) bool {
		var log strings.Builder
		static["listeners"] = "127.0.0.1:0"
		logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
		if err := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static, Logger: logger}).Close(); err != nil {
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
		if _, err := host.Start(t.Context(), host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static, KafkaEnv: true}); err == nil {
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
	t.Parallel()
	ca := pkitest.NewAuthority(t)
	server := ca.Issue(t, pkitest.CertificateFor("server", time.Now().Add(time.Hour)))
	for _, c := range []struct {
		static  config.Static
		refused string // the listener that the error must name
	}{
		{config.Static{"listeners": "LOCALHOST:0"}, "PLAINTEXT://LOCALHOST:0 "},
		{config.Static{"listeners": "127.0.0.1:0,OUT://LOCALHOST:0", "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,OUT:PLAINTEXT"}, "use OUT://LOCALHOST:0 "},
		{config.Static{"listeners": "SSL://LOCALHOST:0", "ssl.keystore.certificate.chain": server}, "SSL://LOCALHOST:0 "},
		{config.Static{"listeners": "SSL://LOCALHOST:0", "ssl.keystore.certificate.chain": server, "ssl.client.auth": "requested", "ssl.truststore.certificates": ca.PEM}, "SSL://LOCALHOST:0 "},
		{config.Static{"listeners": "SSL://LOCALHOST:0", "ssl.keystore.certificate.chain": server, "ssl.client.auth": "required", "ssl.truststore.certificates": ca.PEM}, ""},
		{config.Static{"listeners": "SASL_PLAINTEXT://LOCALHOST:0"}, ""},
		{config.Static{"listeners": "localhost:0"}, ""},
		{config.Static{"listeners": "[::ffff:127.0.0.1]:0"}, ""},
	} {
		node := host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: c.static}
		if c.refused == "" {
			apptest.Start(t, node)
			continue
		}
		_, err := host.Start(t.Context(), node)
		for _, part := range []string{c.refused, "--secure", "--insecure", "127.0.0.1"} {
			if err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%v: the error does not contain %s: %v", c.static, part, err)
			}
		}
	}

	first := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "LOCALHOST:0"}, Insecure: true})
	second := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "LOCALHOST:0", "join": first.Addresses()[0].String()}})
	if err := apptest.Produce(t, second); err != nil {
		t.Error(err)
	}
}

func TestOpenNodeWarnsOnRestart(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMemory()
	for _, c := range []struct {
		insecure bool
		warnings int
	}{{true, 0}, {false, 1}, {true, 0}} {
		var log strings.Builder
		d := apptest.Start(t, host.Config{FS: disk, Dir: "/data", Static: config.Static{"listeners": "LOCALHOST:0"}, Insecure: c.insecure, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		if err := errors.Join(apptest.Produce(t, d), d.Close()); err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(log.String(), "--insecure"); n != c.warnings {
			t.Errorf("with Insecure=%v, the node warned %d times: %s", c.insecure, n, log.String())
		}
	}
}

func TestKafkaDataDirectoryIsRefused(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMemory()
	if err := vfs.MkdirAllSync(disk, "/data"); err != nil {
		t.Fatal(err)
	}
	if err := vfs.WriteFile(disk, "/data/meta.properties", []byte("version=1\ncluster.id=x\n")); err != nil {
		t.Fatal(err)
	}
	_, err := host.Start(t.Context(), host.Config{FS: disk, Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}})
	if err == nil || !strings.Contains(err.Error(), "Apache Kafka") {
		t.Errorf("%v", err)
	}
}

// countingFS calls f just before the nth call of List or SyncDir. c.left starts at n and counts down.
type countingFS struct {
	vfs.FS
	left atomic.Int32
	f    func()
}

func (c *countingFS) count() {
	if c.left.Add(-1) == 0 {
		c.f()
	}
}

func (c *countingFS) List(dir string) ([]string, error) {
	c.count()
	return c.FS.List(dir)
}

func (c *countingFS) SyncDir(dir string) error {
	c.count()
	return c.FS.SyncDir(dir)
}

// Cancelling Start at any point must result in a clean shutdown.
func TestStartCanBeCancelled(t *testing.T) {
	t.Parallel()
	disk := vfs.NewMemory()
	first := apptest.Start(t, host.Config{FS: disk, Dir: "/data"})
	if err := apptest.Produce(t, first); err != nil {
		t.Fatal(err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	for n := int32(1); n <= 30; n++ {
		ctx, cancel := context.WithCancel(t.Context())
		fs := &countingFS{FS: disk, f: cancel}
		fs.left.Store(n)
		d, err := host.Start(ctx, host.Config{FS: fs, Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}})
		if err == nil {
			if !d.Node.Directory().CleanStart() {
				t.Errorf("operation %d: the previous process did not shut down cleanly", n)
			}
			err = d.Close()
		} else if err == context.Canceled {
			err = nil
		}
		cancel()
		if err != nil {
			t.Errorf("operation %d: %v", n, err)
		}
	}
	if last := apptest.Start(t, host.Config{FS: disk, Dir: "/data"}); !last.Node.Directory().CleanStart() {
		t.Error("the last process did not shut down cleanly")
	}
}

func TestNodeReportsThatItWaitsForOtherNodes(t *testing.T) {
	t.Parallel()
	disks := []vfs.FS{vfs.NewMemory(), vfs.NewMemory()}
	first := apptest.Start(t, host.Config{FS: disks[0], Dir: "/data"})
	address := first.Addresses()[0].String()
	second := apptest.Start(t, host.Config{FS: disks[1], Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0", "join": address}})
	for _, d := range []*daemon.Daemon{second, first} {
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	log := slog.New(slog.NewTextHandler(apptest.WriterFunc(func(line string) {
		if strings.Contains(line, "still starting") && strings.Contains(line, "start more of the cluster's nodes ["+address+"]") {
			cancel()
		}
	}), nil))
	_, err := host.Start(ctx, host.Config{FS: disks[1], Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}, Logger: log}.WithProgressInterval(time.Millisecond))
	if err != context.Canceled {
		t.Error(err)
	}
}
