// Package daemon runs a node in a process: it provides files, sockets, signals and HTTP.
//
// Start returns once the node is serving clients, and Close shuts it down cleanly. If the node fails, Run returns an
// error that tells the operator what to do. The command line, gregortest and the examples use this package.
package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/gateway"
	"github.com/gregorhq/gregor/internal/service/registry"
)

// Daemon is a running node.
type Daemon struct {
	node          *node.Node
	peers         *peer.Sockets
	link          *peerLink // secures the connections to other nodes
	server        *server.Server
	http          *httpHost
	alone         []*httpHost // each serves one API, such as the schema registry, on the port where tools expect it
	registry      *registry.Registry
	gateway       *gateway.Gateway
	connectors    *connectors // nil if this node runs none
	console       *webConsole
	hasConsole    bool              // the HTTP port serves the console
	consoleHosts  []string          // console.hosts
	masks         []browse.MaskRule // console.mask
	providerLogin *providerLogin    // nil unless browsers can log in through an OAuth provider
	// ownMachineOnly is set if the HTTP port would give other machines access without a login, while the Kafka ports
	// would not. The HTTP APIs then accept only requests from this machine.
	ownMachineOnly bool
	stats          *nodeStats
	watchers       sync.WaitGroup // the goroutines that take samples and send notifications
	logger         *slog.Logger
	advertised     map[string]listener
	secrets        *secrets                // nil if the node is not secure
	hosts          []string                // the names and addresses in a secure node's certificate
	admission      *node.Admission         // set if the node has just joined with an invitation
	open           atomic.Bool             // as in Config
	audit          *auditLog               // nil if the audit log is disabled
	tls            map[string]*tlsIdentity // by listener
	sasl           map[string]saslSettings // by listener
	users          chan struct{}           // signalled when users change
	passwords      processorShare          // limits password checks
	addresses      []net.Addr
	requests       requestCounts
	memory         *memory.Budget
	ready          chan struct{}
	caughtUp       atomic.Bool // see notReady
	failed         chan error
	closing        chan struct{} // closed by Close
	closeOnce      sync.Once
	closeErr       error
}

// Config configures Start.
type Config struct {
	Static config.Static
	FS     vfs.FS // nil for the real disk
	Dir    string // the data directory; "" for the one in Static
	HTTP   string // as in Options
	Logger *slog.Logger
	// LogLevel controls the level of Logger, so that clients can change the level (KIP-412). If it is nil, they cannot.
	LogLevel *slog.LevelVar
	Version  string // Gregor's version, as the console shows it
	// Connectors lists the connector plugins that the node can run. If it is empty or HTTP is off, the node does not
	// run any of the cluster's connectors.
	Connectors []*connect.Plugin
	// ConnectorArgs are the arguments that make this program call worker.ServeChild. If they are nil, connectors run in
	// the node's own process.
	ConnectorArgs []string
	// Secure makes a new cluster secure, which means that it uses TLS and requires logins. A node in a secure cluster
	// stays secure even if Secure is false.
	Secure bool
	// Insecure allows a new cluster to have listeners that clients on other machines can use without a login.
	Insecure bool
	// Create lets the first node listed in the join setting create the cluster, so that all nodes can have the same
	// settings.
	Create bool
	// KafkaEnv is set if the settings may come from the environment of a Kafka container.
	KafkaEnv bool
	// AdminPasswordFile holds the admin's password for a new secure cluster. If it is empty, the password is random.
	AdminPasswordFile string
	// Secrets is the directory that holds a secure node's keys. It is always on the real disk, even if FS is set. If
	// empty, it defaults to the secrets directory inside the data directory.
	Secrets string

	invitation       *auth.Invitation // from the join setting
	open             bool             // logins are still optional because the cluster is being secured
	guardHTTP        bool             // Insecure does not open the HTTP port unless a Kafka port is equally open
	progressInterval time.Duration    // for tests; 0 for the default
}

// Start starts a node and waits until it is serving clients. If ctx is done first, Start shuts the node down cleanly
// and returns ctx.Err(), or the shutdown error if the shutdown fails.
func Start(ctx context.Context, c Config) (*Daemon, error) {
	var err error
	if c.Dir == "" {
		if c.Dir, err = dataDir(config.Layers{Static: c.Static.Layer()}); err != nil {
			return nil, err
		}
	}
	if c.FS == nil {
		c.FS = vfs.OS(false)
	}
	secure, err := c.useSecrets()
	if err != nil {
		return nil, err
	}
	layers := config.Layers{Static: c.Static.Layer()}
	listens, err := listeners(layers)
	if err == nil && secure {
		err = checkSecure(listens, c.Insecure)
	}
	if err != nil {
		return nil, err
	}
	d := &Daemon{logger: c.Logger, http: newHTTPHost(), ready: make(chan struct{}), users: make(chan struct{}, 1), closing: make(chan struct{}), failed: make(chan error, 1),
		passwords: newProcessorShare()}
	if d.logger == nil {
		d.logger = slog.New(slog.DiscardHandler)
	}
	d.open.Store(c.open)
	d.memory, d.stats = memoryBudget(layers), newNodeStats(c)
	d.hasConsole, d.consoleHosts = layers.String("console") != "off", layers.List("console.hosts")
	if err := checkWebhook(layers); err != nil {
		return nil, err
	}
	if d.masks, err = browse.ParseMaskRules(layers.List("console.mask")); err != nil {
		return nil, fmt.Errorf("console.mask: %w", err)
	}
	if d.advertised, err = advertised(layers); err != nil {
		return nil, err
	}
	if err := checkProtocols(layers, listens, d.advertised); err != nil {
		return nil, err
	}
	d.peers = d.newSockets(func() *node.Node { return d.node })
	for _, notice := range unknownListeners(layers, listens, d.advertised) {
		d.logger.Warn(notice)
	}
	// Bind the ports first, so that a second node with the same settings does not touch the first node's files.
	sockets, err := d.listen(listens)
	if err != nil {
		return nil, err
	}
	if secure {
		err = d.prepareSecrets(ctx, c, listens)
	}
	if err == nil {
		err = d.authenticate(c.Static, listens, c.KafkaEnv)
	}
	if err == nil {
		d.server = d.newServer(c.FS, layers)
		if len(c.Connectors) > 0 && c.HTTP != "off" {
			d.connectors = d.newConnectors(c, layers)
		}
		err = d.serveHTTP(c.HTTP, layers, listens)
	}
	if err == nil {
		err = d.openNode(ctx, c, layers, listens)
	}
	if err != nil {
		closeAll(sockets)
		d.audit.close()
		d.peers.Close()
		if d.server != nil {
			d.server.Close()
		}
		d.closeHTTP()
		return nil, err
	}
	if err := d.serve(ctx, c, layers, listens, sockets); err != nil {
		closeAll(sockets)
		closing := d.Close()
		if closing == nil {
			return nil, err
		}
		if err == ctx.Err() {
			return nil, closing
		}
		return nil, errors.Join(err, closing)
	}
	if d.connectors != nil {
		go d.connectors.watch()
	}
	d.watch(layers)
	return d, nil
}

// watch starts taking samples for the console, and sending notifications.
func (d *Daemon) watch(layers config.Layers) {
	if d.hasConsole {
		d.watchers.Go(d.record)
	}
	if layers.String("notify.webhook.url") != "" {
		ctx, cancel := context.WithCancel(context.Background())
		d.watchers.Go(func() { <-d.closing; cancel() })
		d.watchers.Go(func() { d.console.notify(ctx, layers) })
	}
}

func (d *Daemon) closeHTTP() {
	d.http.close()
	for _, h := range d.alone {
		h.close()
	}
}

// authenticate loads the TLS and SASL settings for client and inter-node authentication.
func (d *Daemon) authenticate(static config.Static, listens []listener, kafkaEnv bool) (err error) {
	if d.tls, err = loadTLS(static, listens); err != nil {
		return err
	}
	if d.sasl, err = loadSASL(static, listens); err != nil {
		return err
	}
	d.link, err = d.newPeerLink(config.Layers{Static: static.Layer()}, listens, kafkaEnv)
	return err
}

func (d *Daemon) listen(listens []listener) ([]net.Listener, error) {
	var sockets []net.Listener
	for _, l := range listens {
		socket, err := net.Listen("tcp", net.JoinHostPort(l.host, strconv.Itoa(l.port)))
		if err != nil {
			closeAll(sockets)
			if errors.Is(err, syscall.EADDRINUSE) {
				return nil, fmt.Errorf("cannot listen on %s: the port is in use by another program; choose a different one with --listen HOST:PORT", net.JoinHostPort(l.host, strconv.Itoa(l.port)))
			}
			return nil, fmt.Errorf("cannot listen: %w", err)
		}
		sockets = append(sockets, socket)
		d.addresses = append(d.addresses, socket.Addr())
	}
	return sockets, nil
}

func closeAll(sockets []net.Listener) {
	for _, s := range sockets {
		_ = s.Close()
	}
}

// endpoints returns the addresses at which other nodes and clients can reach this node. The first one is for other
// nodes.
func (d *Daemon) endpoints(layers config.Layers, listens []listener) []metadata.Endpoint {
	var all []metadata.Endpoint
	for i, l := range listens {
		e := metadata.Endpoint{Listener: l.name, Protocol: protocolIDs[l.protocol], Host: l.host, Port: uint16(d.addresses[i].(*net.TCPAddr).Port)}
		if a, ok := d.advertisedFor(l.name); ok {
			e.Host, e.Port = a.host, uint16(a.port)
		} else if ip := net.ParseIP(l.host); l.host == "" || ip != nil && ip.IsUnspecified() {
			if name, err := os.Hostname(); err == nil {
				e.Host = name
			}
		}
		all = append(all, e)
	}
	internal := forNodes(layers, listens)
	all = slices.Concat(all[internal:internal+1], all[:internal], all[internal+1:])
	if d.open.Load() {
		all = append(openEndpoints(all), all...) // older versions of Gregor use the first endpoint's protocol
	}
	return all
}

// ownAddress reports whether an address refers to one of this process's listeners.
func (d *Daemon) ownAddress(a peer.Address) bool {
	for _, address := range d.addresses {
		listener := address.(*net.TCPAddr)
		if listener.Port != int(a.Port) {
			continue
		}
		ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
		found, _ := net.DefaultResolver.LookupIPAddr(ctx, a.Host)
		cancel()
		interfaces, _ := net.InterfaceAddrs()
		for _, ip := range found {
			local := ip.IP.IsLoopback() || slices.ContainsFunc(interfaces, func(i net.Addr) bool {
				n, ok := i.(*net.IPNet)
				return ok && n.IP.Equal(ip.IP)
			})
			if listener.IP.Equal(ip.IP) || listener.IP.IsUnspecified() && local {
				return true
			}
		}
	}
	return false
}

// resolveTimeout limits how long a host name lookup may take.
const resolveTimeout = 2 * time.Second

func (d *Daemon) advertisedFor(name string) (listener, bool) {
	if name == protocolPlaintext && d.secrets != nil { // see openEndpoints
		name = protocolSASLSSL
	}
	if a, ok := d.advertised[name]; ok {
		return a, true
	}
	a, ok := d.advertised[""]
	return a, ok
}

// advertise returns the address to advertise to a client: the configured one, or else the one that the client connected
// to.
func (d *Daemon) advertise(peer server.Peer) (host string, port int32) {
	if a, ok := d.advertisedFor(peer.Listener); ok {
		return a.host, int32(a.port)
	}
	return peer.LocalHost, int32(peer.LocalPort)
}

// spareFiles is the number of file descriptors that are reserved for purposes other than logs and clients: connections
// to other nodes, checkpoints, and the HTTP server.
const spareFiles = 64

// maxConnections returns max.connections, or less if the process's open file limit is low. Half of the file descriptors
// are reserved for logs.
func maxConnections(l config.Layers) int {
	return int(min(l.Int("max.connections"), max(vfs.MaxOpenFiles()/2-spareFiles, spareFiles)))
}

func (d *Daemon) newServer(fs vfs.FS, layers config.Layers) *server.Server {
	return server.New(server.Config{
		MaxRequestBytes:     int32(layers.Int("socket.request.max.bytes")),
		OnConnections:       func(n int64) { vfs.CountConnections(fs, n) },
		Memory:              d.memory.Connections,
		MaxIdle:             time.Duration(layers.Int("connections.max.idle.ms")) * time.Millisecond,
		MaxConnections:      maxConnections(layers),
		MaxConnectionsPerIP: int(layers.Int("max.connections.per.ip")),
		FailedLoginDelay:    time.Duration(layers.Int("connection.failed.authentication.delay.ms")) * time.Millisecond,
		Logger:              d.logger,
	}, protocol{d})
}

// protocol implements server.Protocol. The server exists before the node does, but serves the Kafka protocol only once
// the node has been opened.
type protocol struct{ *Daemon }

func (p protocol) Open(peer server.Peer) server.Session { return p.node.API.Open(peer) }

func (p protocol) AdmitConnection(peer server.Peer) (time.Duration, bool) {
	return p.node.API.AdmitConnection(peer)
}

func (d *Daemon) serve(ctx context.Context, c Config, layers config.Layers, listens []listener, sockets []net.Listener) error {
	d.http.open.Store(true)
	for _, h := range d.alone {
		h.open.Store(true)
	}
	if len(d.tls) > 0 {
		go d.watchCertificates()
	}
	if len(d.sasl) > 0 {
		go d.watchUsers()
	}
	for _, s := range d.sasl { // any order
		if s.issuer != nil {
			go s.issuer.watch(d.closing, d.logger)
		}
	}
	d.node.Start(func() { close(d.ready) })
	// In a cluster, other nodes must be able to reach this one before it is ready.
	early := d.node.Clustered()
	if early {
		if err := d.link.check(); err != nil {
			return err
		}
		if err := d.accept(listens, sockets); err != nil {
			return err
		}
	}
	if err := d.awaitReady(ctx, cmp.Or(c.progressInterval, progressInterval)); err != nil || early {
		return err
	}
	if err := d.createAdmin(ctx); err != nil {
		return err
	}
	return d.accept(listens, sockets)
}

// progressInterval is how often a starting node logs what it is waiting for.
const progressInterval = 10 * time.Second

// awaitReady waits until the node is serving clients. There is no time limit: recovering many logs is slow, and a node
// in a cluster may have to wait for other nodes to start.
func (d *Daemon) awaitReady(ctx context.Context, interval time.Duration) error {
	began, progress := time.Now(), time.NewTicker(interval)
	defer progress.Stop()
	for {
		select {
		case <-d.ready:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case err := <-d.failed:
			return err
		case <-progress.C:
			d.logger.Warn("still starting", "waiting_for", d.node.StartingStep(), "open_logs", len(d.node.Directory().Logs()),
				"elapsed", time.Since(began).Round(time.Second))
		}
	}
}

// accept starts accepting connections.
func (d *Daemon) accept(listens []listener, sockets []net.Listener) error {
	for i, socket := range sockets {
		name := listens[i].name
		if d.open.Load() {
			secure, plain := split(socket, d.open.Load)
			if err := d.server.Serve(protocolPlaintext, plain); err != nil {
				return err
			}
			socket = secure
		}
		if identity := d.tls[name]; identity != nil {
			socket = &tlsListener{socket, identity}
		}
		if s, ok := d.sasl[name]; ok {
			socket = &saslListener{socket, d, &api.LoginOptions{
				Mechanisms: s.mechanisms, CheckPassword: d.passwords.run, CheckToken: s.issuer.check, Lifetimes: s.lifetimes, Nonce: nonce,
			}}
		}
		if err := d.server.Serve(name, socket); err != nil {
			return err
		}
	}
	if d.open.Load() {
		d.logger.Info("clients can connect with or without a login until you run \"gregor cluster secure --finish\"")
		go d.awaitLoginRequired()
	}
	return nil
}

func (d *Daemon) fail(err error) {
	select {
	case d.failed <- err:
	default:
	}
}

// Failed returns a channel that receives the fatal error that stops the node, if there is one.
func (d *Daemon) Failed() <-chan error { return d.failed }

// Addresses returns the addresses that the node listens on.
func (d *Daemon) Addresses() []net.Addr { return d.addresses }

// HTTPURL returns the URL of the HTTP port, which serves metrics and other pages, or "" if the node has no such port.
func (d *Daemon) HTTPURL() string { return d.http.url() }

// ConsoleURL returns the URL of the console, or "" if the node does not serve one.
func (d *Daemon) ConsoleURL() string {
	if !d.hasConsole {
		return ""
	}
	return d.http.url()
}

// AdminSettings returns the path of the client settings file for a secure cluster's admin, or "" if this node has none.
func (d *Daemon) AdminSettings() string {
	if d.secrets != nil {
		if file := filepath.Join(d.secrets.dir, adminFile); exists(file) {
			return file
		}
	}
	return ""
}

// Open reports whether clients may still connect without logging in because the cluster is being secured.
func (d *Daemon) Open() bool { return d.open.Load() }

// Node returns the node.
func (d *Daemon) Node() *node.Node { return d.node }

// Close shuts the node down cleanly.
func (d *Daemon) Close() error {
	d.closeOnce.Do(func() {
		close(d.closing)
		d.console.close()
		d.watchers.Wait()
		d.connectors.close() // early, so that connectors can still write their last records and offsets
		// Refuse new connections so that clients try another node. Existing connections are served until other nodes
		// have taken over this node's partitions.
		d.server.StopAccepting()
		d.leave()
		d.registry.Close()
		d.gateway.Close()
		d.server.AwaitFirstResponses(firstResponseTimeout)
		d.server.Close()
		d.audit.close()
		d.closeErr = d.stopNode()
		d.peers.Close()
		d.closeHTTP()
	})
	return d.closeErr
}

// firstResponseTimeout limits how long Close waits for clients that have just connected to receive their first
// response.
const firstResponseTimeout = 500 * time.Millisecond

// leaveTimeout limits how long the leadership transfer may take. Node.Leave has its own, shorter timeout, but that
// timeout does not fire if the node hangs.
const leaveTimeout = 30 * time.Second

// leave transfers leadership of this node's partitions to other nodes while the node is still serving.
func (d *Daemon) leave() {
	left := make(chan struct{})
	d.node.Leave(func() { close(left) })
	select {
	case <-left:
	case <-time.After(leaveTimeout):
	}
}

// stopTimeout limits how long a clean shutdown may take. If the node takes longer, the process exits anyway, and the
// next start has to recover the logs.
const stopTimeout = 2 * time.Minute

func (d *Daemon) stopNode() error {
	done := make(chan error, 1)
	d.node.Stop(func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-time.After(stopTimeout):
		return fmt.Errorf("the node did not stop within %v", stopTimeout)
	}
}
