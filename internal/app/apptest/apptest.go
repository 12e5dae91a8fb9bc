// Package apptest starts whole nodes for the tests of their parts, and has clients for the Kafka port and the HTTP port.
package apptest

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// Main runs a package's tests, or the connectors if StartConnectors has started the process.
func Main(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == childArgument {
		fmt.Fprintln(os.Stderr, worker.ServeChild(testConnectors))
		return
	}
	m.Run()
}

// Start starts a node without an HTTP port.
func Start(t *testing.T, c host.Config) *daemon.Daemon {
	t.Helper()
	return StartWeb(t, c, web.Config{Address: "off"})
}

// StartHTTP starts a node with an HTTP port.
func StartHTTP(t *testing.T, c host.Config) *daemon.Daemon {
	t.Helper()
	return StartWeb(t, c, web.Config{})
}

// StartWeb starts a node for the duration of a test. By default, it listens on free loopback ports.
func StartWeb(t *testing.T, c host.Config, w web.Config) *daemon.Daemon {
	t.Helper()
	if c.Static == nil {
		c.Static = config.Static{"listeners": "127.0.0.1:0"}
	}
	// A cluster uses this interval anyway. With the default, a node that has just joined could not stop until the first
	// node's next heartbeat.
	c.Static = maps.Clone(c.Static)
	c.Static["broker.heartbeat.interval.ms"] = "100"
	w.Address = cmp.Or(w.Address, "127.0.0.1:0")
	d, err := daemon.Start(t.Context(), c, w)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// StandardAuthorizer is the authorizer.class.name that enables ACLs.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// Secure returns the configuration of a secure node. If join is empty, the node starts a cluster.
func Secure(t *testing.T, join string) host.Config {
	c := host.Config{FS: vfs.NewMemory(), Dir: "/data", Secrets: filepath.Join(t.TempDir(), "secrets"), Secure: join == "", Static: config.Static{"listeners": "127.0.0.1:0"}}
	if join != "" {
		c.Static["join"] = join
	}
	return c
}

// StartGateway starts a node that requires no login, and creates topics with two partitions.
func StartGateway(t *testing.T, topics ...string) (d *daemon.Daemon, url string) {
	t.Helper()
	d = StartHTTP(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}})
	CreateTopics(t, d, nil, 2, 1, topics...)
	return d, d.Web.URL() + "/rest"
}

// WriteFile writes a file that only its owner can read.
func WriteFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// WriterFunc is an io.Writer that passes each log message to a function.
type WriterFunc func(line string)

func (f WriterFunc) Write(p []byte) (int, error) {
	f(string(p))
	return len(p), nil
}

// ReadFile returns the content of a file.
func ReadFile(t *testing.T, fs vfs.FS, name string) string {
	t.Helper()
	text, err := vfs.ReadFile(fs, name, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
