package host

import (
	"cmp"
	"context"
	"time"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/pki"
)

func (h *Host) newServer(fs vfs.FS, layers config.Layers) *server.Server {
	maxByFiles := filesForClients() / 4
	return server.New(server.Config{
		MaxRequestBytes:  int32(layers.Int("socket.request.max.bytes")),
		OnConnections:    func(n int64) { vfs.CountConnections(fs, n) },
		Memory:           h.Memory.Connections,
		BusyClients:      h.Memory.BusyClients,
		Responses:        h.Memory.Responses,
		SocketBuffers:    h.Memory.SocketBuffers,
		Available:        h.Memory.Available,
		MaxIdle:          time.Duration(layers.Int("connections.max.idle.ms")) * time.Millisecond,
		Limits:           func() *server.Limits { return &h.connectionLimits().Limits },
		ReservedPlaces:   reservedPlaces(),
		MaxAttempts:      func() int { return min(int(h.Memory.Connections.Limit()/attemptBytes), maxByFiles) },
		FailedLoginDelay: time.Duration(layers.Int("connection.failed.authentication.delay.ms")) * time.Millisecond,
		Logger:           h.Config.Logger,
	}, protocol{h})
}

// protocol implements server.Protocol. The server exists before the node does, but serves the Kafka protocol only once
// the node has been opened.
type protocol struct{ *Host }

func (p protocol) Open(peer server.Peer) server.Session { return p.Node.API.Open(peer) }

func (p protocol) AdmitConnection(peer server.Peer) (time.Duration, bool) {
	return p.Node.API.AdmitConnection(peer)
}

// hungRequestGrace is how long the requests that wait for a hung disk have to get an error, before their connections close.
const hungRequestGrace = time.Second

func (h *Host) serve(ctx context.Context) error {
	callHook(h.hooks.Opened)
	if h.keeper != nil {
		_ = h.Keys.Secrets.RenewAdmin(time.Now()) // a full disk must not stop the node; watchCertificates reports the error
		go h.watchRefusals()
	}
	if len(h.TLS) > 0 {
		h.watchers.Go(h.watchCertificates)
	}
	if len(h.logins.sasl) > 0 {
		go h.logins.watchUsers(h.closing, h.Server.CloseRevoked)
	}
	for _, s := range h.logins.sasl { // any order
		if s.kerberos != nil {
			go h.watchKeytab(s.kerberos.Keys)
		}
		for _, issuer := range s.issuers {
			go issuer.Watch(h.closing, h.Config.Logger)
		}
	}
	h.Node.OnHungRequests(func(nodes bool) { h.Server.CloseOverdue(hungRequestGrace, nodes) })
	h.Node.Start(func() { close(h.ready) })
	// In a cluster, other nodes must be able to reach this one before it is ready.
	early := h.Node.Clustered()
	if early {
		if err := h.Link.check(); err != nil {
			return err
		}
		if err := h.accept(); err != nil {
			return err
		}
	}
	if err := h.awaitReady(ctx, cmp.Or(h.Config.progressInterval, progressInterval)); err != nil || early {
		return err
	}
	if err := h.createAdmin(ctx); err != nil {
		return err
	}
	return h.accept()
}

// progressInterval is how often a starting node logs what it is waiting for.
const progressInterval = 10 * time.Second

// awaitReady waits until the node is serving clients. There is no time limit: recovering many logs is slow, and a node
// in a cluster may have to wait for other nodes to start.
func (h *Host) awaitReady(ctx context.Context, interval time.Duration) error {
	began, progress := time.Now(), time.NewTicker(interval)
	defer progress.Stop()
	for {
		select {
		case <-h.ready:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case err := <-h.failed:
			return err
		case <-progress.C:
			h.Config.Logger.Warn("still starting", "waiting_for", h.Node.StartingStep(), "open_logs", len(h.Node.Directory().Logs()),
				"elapsed", time.Since(began).Round(time.Second))
		}
	}
}

// accept starts accepting connections.
func (h *Host) accept() error {
	for i, socket := range h.sockets {
		name := h.Listeners[i].Name
		if h.open.Load() {
			secure, plain := pki.Split(socket, h.open.Load)
			if err := h.Server.Serve(setup.Plaintext, plain); err != nil {
				return err
			}
			socket = secure
		}
		if identity := h.TLS[name]; identity != nil {
			socket = identity.Listen(socket)
		}
		if s, ok := h.logins.sasl[name]; ok {
			socket = &saslListener{socket, h.Node.API, &api.LoginOptions{
				Mechanisms: s.mechanisms, CheckPassword: h.logins.passwords.Run, CheckToken: s.issuers.Check, Lifetimes: s.lifetimes, Nonce: nonce,
				BeginKerberos: s.beginKerberos(), PlainIsUnsafe: s.plainIsUnsafe,
			}}
		}
		if err := h.Server.Serve(name, socket); err != nil {
			return err
		}
	}
	if h.open.Load() {
		h.Config.Logger.Info("clients can connect with or without a login until you run \"gregor cluster secure --finish\"")
		go h.awaitLoginRequired()
	}
	return nil
}
