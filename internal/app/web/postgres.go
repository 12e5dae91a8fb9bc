package web

// The PostgreSQL port shows what the console shows, to the same users.

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/pgport"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/registry"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/pgwire"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// postgresPort is the port from the moment that it is bound.
type postgresPort struct {
	listener       net.Listener // nil if the port is off
	ownMachineOnly bool
	*pgport.Port   // nil until the node is open
}

// listenPostgres binds the port, unless it is off. It follows the HTTP port.
func (s *Server) listenPostgres(h *host.Host, l config.Layers, hooks *host.Hooks) (err error) {
	address := s.config.Postgres
	if address == "off" || s.config.PostgresArgs == nil || !s.hasConsole || l.String("console.messages") == "off" {
		return nil
	}
	if address == "" && strings.HasSuffix(s.config.Address, ":0") { // nodes with random ports may share a machine
		address = anyLocalPort
	}
	if s.postgres.listener, err = bindOrDefault(bindTCP, address, setup.DefaultPostgres); err != nil {
		return fmt.Errorf("cannot serve PostgreSQL clients: %w; choose a different address with --postgres HOST:PORT", err)
	}
	socket := s.postgres.listener.(*net.TCPListener)
	h.BoundSocketsOf(socket)
	if s.http.access == nil && !socket.Addr().(*net.TCPAddr).IP.IsLoopback() {
		s.postgres.ownMachineOnly = s.closesToOthers(h, hooks, s.PostgresURL(),
			"the PostgreSQL port has no login, so it answers only this machine: use --secure to reach it from others")
	}
	return nil
}

func (s *Server) openPostgres(h *host.Host, l config.Layers) {
	if s.postgres.listener == nil {
		return
	}
	c := s.console
	feeds := &sql.Feeds{Lifetime: c.ctx, Connect: c.askAsNode, Changes: func() int64 { return c.connectors.changes.Load() }}
	feeds.Cluster = func() (*tables.Cluster, error) {
		client, err := c.monitor.Client()
		return &tables.Cluster{Client: client, Timeout: 10 * time.Second}, err
	}
	s.postgres.Port = pgport.Serve(s.postgres.listener, pgport.Options{
		Door: pgport.Door{Server: h.Server, API: h.Node.API, Guard: h.Guard(), OwnMachineOnly: s.postgres.ownMachineOnly, Ready: h.Ready},
		Host: postgresHost{c, feeds}, Args: s.config.PostgresArgs, Logger: h.Config.Logger, Version: s.stats.version, Broker: h.Link.Own,
		HasMasks: len(s.masks) > 0, MemoryBytes: connectorMemory(l), ConnectorBytes: s.connectors.memory})
}

func (p *postgresPort) close() {
	if p.Close(); p.listener != nil {
		_ = p.listener.Close()
	}
}

// urlFor returns the connection string for a user of the console, who has reached the node under some name. It is "" if the port is off.
func (p *postgresPort) urlFor(client console.Client, reached string) string {
	if p.listener == nil {
		return ""
	}
	address := p.listener.Addr().(*net.TCPAddr)
	u := url.URL{Scheme: "postgres", Host: address.String(), Path: pgwire.Database}
	if address.IP.IsUnspecified() {
		u.Host = net.JoinHostPort((&url.URL{Host: reached}).Hostname(), strconv.Itoa(address.Port))
	}
	if client.Principal != auth.Anonymous {
		u.User, u.RawQuery = url.User(client.Principal.Name), "sslmode=verify-full&sslrootcert=ca.pem"
	}
	return u.String()
}

// PostgresURL returns the connection string of the PostgreSQL port, or "" if that is off.
func (s *Server) PostgresURL() string {
	if s.postgres.listener == nil {
		return ""
	}
	return "postgres://" + s.postgres.listener.Addr().String() + "/" + pgwire.Database
}

// Postgres returns the PostgreSQL port, or nil if that is off.
func (s *Server) Postgres() *pgport.Port { return s.postgres.Port }

// postgresHost implements pgport.Host.
type postgresHost struct {
	*webConsole
	feeds *sql.Feeds
}

func (h postgresHost) DialAs(client console.Client) kit.Dial {
	return h.link.DialAs(identityOf(gatewayClient(client)), client.Address)
}

func (h postgresHost) Registry(ctx context.Context, client console.Client, path string) (int, []byte) {
	if h.node.Image().Topic(registry.Topic) == nil { // a request would create it
		return http.StatusNotFound, []byte("{}")
	}
	return h.webConsole.Registry(ctx, client, path)
}

func (h postgresHost) Masks(ctx context.Context, client console.Client) ([]browse.MaskRule, error) {
	return h.options.MaskRules(ctx, client)
}

// Feed tells nothing about a topic that the user may not read.
func (h postgresHost) Feed(ctx context.Context, client console.Client, topic string, waits bool) (feed sql.Feed, err error) {
	if !h.May(client, auth.Read, auth.Topic, topic, true) {
		return sql.Feed{IsDenied: true}, nil
	}
	if h.connectors != nil && !h.connectors.idle() {
		feed, err = h.feeds.Of(ctx, topic, waits, h.May(client, auth.Describe, auth.Cluster, auth.ClusterName, true))
	}
	feed.CleanupPolicy = h.node.API.Layers(h.node.Image(), topic).TopicString("cleanup.policy")
	return feed, err
}

// askAsNode implements sql.Feeds.Connect, for GET.
func (c *webConsole) askAsNode(ctx context.Context, _, path string, _, into any) error {
	status, body := getFrom(ctx, path, func(w http.ResponseWriter, r *http.Request) {
		c.connectors.serve(w, r, func(auth.Operation) bool { return true })
	})
	if status != http.StatusOK || !c.connectors.isReady() {
		return cmp.Or(ctx.Err(), errWorkerStarting)
	}
	return json.Unmarshal(body, into)
}
