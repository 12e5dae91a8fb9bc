// Package gregortest starts a real Gregor broker inside a Go test. The broker is listening on a free loopback port
// within a few milliseconds, and works with any Kafka client:
//
//	func TestOrders(t *testing.T) {
//		broker := gregortest.Start(t)
//		client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
//		…
//	}
//
// [StartCluster] starts several brokers that form a cluster.
//
// Each test has its own broker. The broker and its data disappear when the test ends. If the test fails, the test log
// contains the broker's warnings and errors.
//
// The broker runs the same code as in production, but keeps its data in memory unless the [OnDisk] option is set. It
// uses the production defaults, with four exceptions: neither consumer groups nor streams groups wait for more members
// before their first rebalance, and the topics __consumer_offsets and __share_group_state have only 5 partitions each.
// Change these and other settings with [With]. The broker runs no connectors, calls no webhooks, and has no HTTP port
// except that of [Broker.RegistryURL].
package gregortest

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// A Broker is a running broker.
type Broker struct {
	t     testing.TB
	host  atomic.Pointer[host.Host] // nil while the broker is stopped
	setup setup
	port  int
	admin string // path of the admin's settings file, if the broker is secure

	registryOnce sync.Once
	registryURL  string
}

type setup struct {
	dir     string
	memory  vfs.FS
	keys    config.Static
	secrets string // directory that holds a secure broker's keys
	secure  bool
}

// An Option changes how a broker is started.
type Option func(*setup)

// OnDisk keeps the data in a directory instead of in memory. Acknowledgements then wait for the disk.
func OnDisk(dir string) Option { return func(s *setup) { s.dir, s.memory = dir, nil } }

// Secure starts a broker that requires TLS and a login. [Broker.TLS] and [Broker.Login] return what a client needs:
//
//	user, password := broker.Login()
//	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.DialTLSConfig(broker.TLS()),
//		kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
func Secure() Option { return func(s *setup) { s.secure = true } }

// With sets a Kafka configuration property, such as With("num.partitions", "3").
func With(key, value string) Option { return func(s *setup) { s.keys[key] = value } }

// Start starts a broker, which stops when the test ends. It fails the test if the broker does not start.
func Start(t testing.TB, options ...Option) *Broker {
	t.Helper()
	s := setup{dir: "/gregor", memory: vfs.NewMemory(), keys: config.Static{
		"listeners":                                "127.0.0.1:0",
		"group.initial.rebalance.delay.ms":         "0",
		"group.streams.initial.rebalance.delay.ms": "0",
		"offsets.topic.num.partitions":             "5",

		"share.coordinator.state.topic.num.partitions": "5",
	}}
	for _, option := range options {
		option(&s)
	}
	if s.secure {
		s.secrets = filepath.Join(t.TempDir(), "secrets")
	}
	b := &Broker{t: t, setup: s}
	if err := b.start(); err != nil {
		t.Fatalf("gregortest: %v", err)
	}
	t.Cleanup(b.Stop)
	return b
}

func (b *Broker) start() error {
	if _, err := b.setup.keys.Check(); err != nil {
		return err
	}
	d, err := host.Start(context.Background(), host.Config{Static: b.setup.keys, FS: b.setup.memory, Dir: b.setup.dir,
		Secure: b.setup.secure, Secrets: b.setup.secrets, Logger: slog.New(slog.NewTextHandler(testLog{b.t}, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	if err != nil {
		return err
	}
	b.port = d.Addresses()[0].(*net.TCPAddr).Port
	b.admin = d.AdminSettings()
	b.host.Store(d)
	return nil
}

// Addr returns the broker's address as HOST:PORT, for use as a client's bootstrap server. The broker must be running.
func (b *Broker) Addr() string { return address(b.host.Load()) }

func address(d *host.Host) string { return d.Addresses()[0].String() }

// TLS returns a client configuration that trusts a broker started with [Secure].
func (b *Broker) TLS() *tls.Config {
	b.t.Helper()
	c, err := b.connection().TLS.Config()
	if err != nil {
		b.t.Fatalf("gregortest: %v", err)
	}
	return c
}

// Login returns the credentials of a user with full access to a broker started with [Secure]. The user can log in with
// SCRAM-SHA-512, SCRAM-SHA-256 or PLAIN.
func (b *Broker) Login() (user, password string) {
	b.t.Helper()
	login := b.connection().SASL
	return login.User, login.Password
}

func (b *Broker) connection() kit.Connection {
	b.t.Helper()
	text, err := os.ReadFile(b.admin)
	if err != nil {
		b.t.Fatalf("gregortest: the broker was started without the Secure option: %v", err)
	}
	c, err := kit.ParseClientProperties(string(text))
	if err != nil {
		b.t.Fatalf("gregortest: %v", err)
	}
	return c
}

// Stop shuts the broker down. Its data remains available to [Broker.Restart] until the test ends.
func (b *Broker) Stop() {
	b.t.Helper()
	d := b.host.Swap(nil)
	if d == nil {
		return
	}
	if err := d.Close(); err != nil {
		b.t.Errorf("gregortest: stop broker: %v", err)
	}
}

// Restart starts the broker again with the same data and port. It stops the broker first if it is running.
func (b *Broker) Restart() {
	b.t.Helper()
	b.Stop()
	b.setup.keys = maps.Clone(b.setup.keys)
	b.setup.keys["listeners"] = fmt.Sprintf("127.0.0.1:%d", b.port)
	if err := b.start(); err != nil {
		b.t.Fatalf("gregortest: restart broker: %v", err)
	}
}

// testLog writes to a test's log.
type testLog struct{ t testing.TB }

func (l testLog) Write(p []byte) (int, error) {
	l.t.Logf("gregor: %s", strings.TrimRight(string(p), "\n"))
	return len(p), nil
}
