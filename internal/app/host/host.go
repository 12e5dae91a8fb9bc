// Package host runs a node on sockets and files, with TLS, logins, the audit log and schema validation.
//
// Start returns once the node is serving clients, and Close shuts it down cleanly. Everything that speaks HTTP attaches
// through Hooks, so a program that only needs a broker does not compile it.
package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/app/auditlog"
	"github.com/gregorhq/gregor/internal/app/rotation"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/registry"
)

// Host is a running node. Its exported fields must not be modified.
type Host struct {
	Config   Config     // with defaults, and with the settings that follow from the node's secrets
	Node     *node.Node // nil until Hooks.Opened
	Server   *server.Server
	Link     *Link
	Registry *registry.Registry // nil until Hooks.Opened
	Audit    *auditlog.Log      // nil until Hooks.Opened, or if the audit log is disabled
	Memory   *memory.Budget
	TLS      Certificates
	Keys     Keys
	OnDisk   bool // Config.Dir is in the machine's file system
	*ports

	keeper     *rotation.Keeper // nil unless the node is secure
	admin      adminState
	secretsDue chan struct{}  // wakes watchCertificates
	watchers   sync.WaitGroup // the goroutines that write secrets

	logins     *loginState
	limits     limitCache
	hooks      Hooks
	endLobbies func()
	open       atomic.Bool // as in Config
	ready      chan struct{}
	serving    atomic.Bool // set after ready, once a new secure cluster has its admin
	failed     chan error
	closing    chan struct{} // closed by Close
	closeOnce  sync.Once
	closeErr   error

	staleKeys        atomic.Pointer[wire.HostProblem]          // see watchMountedKeys
	attachedProblems atomic.Pointer[func() []wire.HostProblem] // see ReportProblems
}

// Start starts a node and waits until it is serving clients. If ctx is done first, Start shuts the node down cleanly
// and returns ctx.Err(), or the shutdown error if the shutdown fails.
func Start(ctx context.Context, c Config) (*Host, error) {
	var err error
	if c.Dir == "" {
		if c.Dir, err = setup.DataDir(config.Layers{Static: c.Static.Layer()}); err != nil {
			return nil, err
		}
	}
	onDisk := c.FS == nil
	if onDisk {
		c.FS = vfs.OS(false)
	}
	if err := refuseUnfinishedRestore(c); err != nil {
		return nil, err
	}
	secure, err := c.useSecrets()
	if err != nil {
		return nil, err
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	layers := config.Layers{Static: c.Static.Layer()}
	sizes := budgetSizes(layers)
	h := &Host{Config: c, Memory: memory.NewBudget(sizes), ready: make(chan struct{}), closing: make(chan struct{}), failed: make(chan error, 1)}
	h.secretsDue = make(chan struct{}, 1)
	h.OnDisk = onDisk
	h.open.Store(c.open)
	if c.Bucket != nil {
		c.Bucket.Budget = bucket.NewBudget(bucketBytes(h.Memory))
	}
	// Bind the ports first, so that a second node with the same settings does not touch the first node's files.
	if h.ports, err = bindPorts(c, layers, secure); err != nil {
		return nil, err
	}
	if err := h.assemble(ctx, c, layers); err != nil {
		h.ports.close()
		h.Audit.Close()
		h.Link.close()
		if h.Server != nil {
			h.Server.Close()
		}
		callHook(h.hooks.Closed)
		return nil, err
	}
	go h.watchMemoryLimit(layers, sizes)
	if err := h.serve(ctx); err != nil {
		h.ports.close()
		closing := h.Close()
		if closing == nil {
			return nil, err
		}
		if err == ctx.Err() {
			return nil, closing
		}
		return nil, errors.Join(err, closing)
	}
	h.serving.Store(true)
	if h.keeper != nil {
		h.checkPasswordFile()
		h.wakeSecrets()
	}
	if h.keeper != nil && c.Authority != "" {
		h.watchers.Go(h.watchMountedKeys)
	}
	callHook(h.hooks.Started)
	return h, nil
}

// assemble creates the host's parts, and opens the node.
func (h *Host) assemble(ctx context.Context, c Config, layers config.Layers) (err error) {
	h.endLobbies = h.ports.openLobbies(c, layers)
	defer h.endLobbies()
	if h.ports.secure {
		if err := h.Keys.prepareSecrets(ctx, c, h.ports); err != nil {
			return err
		}
	}
	if h.TLS, err = loadTLS(c.Static, h.Listeners); err != nil {
		return err
	}
	if h.logins, err = loadSASL(c.Static, h.Listeners); err != nil {
		return err
	}
	if h.ports.secure {
		h.logins.reserveAdmin()
	}
	for _, identity := range h.TLS { // any order
		identity.Reserved = h.logins.reserved
	}
	if h.Link, err = newPeerLink(c, layers, h.ports, h.TLS); err != nil {
		return err
	}
	if h.Server = h.newServer(c.FS, layers); c.Attach != nil {
		if h.hooks, err = c.Attach(h); err != nil {
			return err
		}
	}
	h.boundSockets()
	return h.openNode(ctx, c, layers)
}

// Ready reports whether the node has begun to serve clients.
func (h *Host) Ready() bool { return h.serving.Load() }

func (h *Host) fail(err error) {
	select {
	case h.failed <- err:
	default:
	}
}

// Failed returns a channel that receives the fatal error that stops the node, if there is one.
func (h *Host) Failed() <-chan error { return h.failed }

// Open reports whether clients may still connect without logging in because the cluster is being secured.
func (h *Host) Open() bool { return h.open.Load() }

// Close shuts the node down cleanly.
func (h *Host) Close() error {
	h.closeOnce.Do(func() {
		close(h.closing)
		callHook(h.hooks.Stopping)
		// Refuse new connections so that clients try another node. Existing connections are served until other nodes
		// have taken over this node's partitions.
		h.Server.StopAccepting()
		h.leave()
		h.Registry.Close()
		callHook(h.hooks.Left)
		h.Server.AwaitFirstResponses(firstResponseTimeout)
		h.Server.Close()
		h.watchers.Wait()
		h.Audit.Close()
		h.closeErr = h.stopNode()
		h.Link.close()
		callHook(h.hooks.Closed)
	})
	return h.closeErr
}

// firstResponseTimeout limits how long Close waits for clients that have just connected to receive their first
// response.
const firstResponseTimeout = 500 * time.Millisecond

// leaveTimeout limits how long the leadership transfer may take. Node.Leave has its own, shorter timeout, but that
// timeout does not fire if the node hangs.
const leaveTimeout = 30 * time.Second

// leave transfers leadership of this node's partitions to other nodes while the node is still serving.
func (h *Host) leave() {
	left := make(chan struct{})
	h.Node.Leave(func() { close(left) })
	select {
	case <-left:
	case <-time.After(leaveTimeout):
	}
}

// stopTimeout limits how long a clean shutdown may take. If the node takes longer, the process exits anyway, and the
// next start has to recover the logs.
const stopTimeout = 2 * time.Minute

func (h *Host) stopNode() error {
	done := make(chan error, 1)
	h.Node.Stop(func(err error) { done <- err })
	select {
	case err := <-done:
		return err
	case <-time.After(stopTimeout):
		return fmt.Errorf("the node did not stop within %v", stopTimeout)
	}
}
