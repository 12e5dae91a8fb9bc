// Package web attaches the HTTP port to a host: the console, the gateway, the schema registry's API, the connectors,
// metrics and health checks. Clients have the same logins and permissions as on the Kafka port.
package web

import (
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/pprof"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/logtail"
	"github.com/gregorhq/gregor/internal/app/metrics"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/telemetry"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/gateway"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// Config configures a Server.
type Config struct {
	Address string // HOST:PORT; "" for the default, "off" for none
	Version string // Gregor's version, as the console shows it
	// Connectors lists the connector plugins that the node can run. If it is empty or the port is off, the node does not
	// run any of the cluster's connectors.
	Connectors []*connect.Plugin
	// ConnectorArgs are the arguments that make this program call worker.ServeChild. If they are nil, connectors run in
	// the node's own process.
	ConnectorArgs []string
	// Postgres is the address of the PostgreSQL port, like Address. PostgresArgs are the arguments that make this program call
	// pgport.ServeChild. If they are nil, that port is off.
	Postgres     string
	PostgresArgs []string
	// Guarded keeps host.Config.Insecure from opening the HTTP port, unless a Kafka port is equally open.
	Guarded bool
}

// Server creates the services of the HTTP port, and starts and stops them with their host. If the port is off, they
// still answer other nodes.
type Server struct {
	// Log holds the recent lines of the loggers that it has wrapped, for "gregor support".
	Log logtail.Tail

	config     Config
	masks      []browse.MaskRule // console.mask
	hasConsole bool
	requests   metrics.RequestCounts
	stats      *nodeStats
	gate       *gate
	http       *httpHost
	alone      map[string]*httpHost // by path; each serves one API on the port where tools expect it
	postgres   postgresPort

	// The fields below are set when the node has been opened.
	gateway    *webGateway
	console    *webConsole
	connectors *connectors // nil if this node runs none
}

// New checks a node's settings. The server does nothing until a host calls Attach.
func New(c Config, static config.Static) (_ *Server, err error) {
	l := config.Layers{Static: static.Layer()}
	s := &Server{config: c, hasConsole: l.String("console") != "off", stats: newNodeStats(c.Version), http: newHTTPHost(), alone: map[string]*httpHost{}}
	if err := checkWebhook(l); err != nil {
		return nil, err
	}
	if s.masks, err = browse.ParseMaskRules(l.List("console.mask")); err != nil {
		return nil, fmt.Errorf("console.mask: %w", err)
	}
	return s, nil
}

// Attach implements host.Config.Attach. It opens the HTTP port, which is protected as the host's Guard describes.
// Without a Guard, the port requires no login.
func (s *Server) Attach(h *host.Host) (host.Hooks, error) {
	l := config.Layers{Static: h.Config.Static.Layer()}
	if g := h.Guard(); g != nil {
		s.http.access = &httpAccess{Guard: g, server: h.Server}
	}
	s.gate = &gate{access: s.http.access, hosts: l.List("console.hosts"), ready: h.Ready}
	hooks := host.Hooks{Observe: &s.requests, Answer: s.answer, Opened: func() { s.open(h, l) }, Started: func() { s.start(l) },
		Stopping: s.stop, Left: func() { s.gateway.Close() }, Closed: s.close}
	if s.config.Address == "off" {
		return hooks, nil
	}
	hooks.Telemetry = new(telemetry.Store)
	if err := s.listen(h.Config.Static, h.Config.Logger); err != nil {
		return hooks, err
	}
	for _, port := range append(slices.Collect(maps.Values(s.alone)), s.http) {
		if port.socket != nil {
			h.BoundSocketsOf(port.socket)
		}
	}
	s.gate.local = s.http.local()
	if s.http.exposed() {
		s.gate.ownMachineOnly = s.closesToOthers(h, &hooks, s.URL(),
			"the HTTP port has no login, so it serves the console and the APIs only to this machine: use --secure to reach them from others")
	}
	err := s.listenPostgres(h, l, &hooks)
	return hooks, err
}

// closesToOthers takes a port that other machines can reach without a login, and reports whether it must refuse them. If the operator has
// protected the Kafka ports, it must not become a way around them.
func (s *Server) closesToOthers(h *host.Host, hooks *host.Hooks, url, warning string) bool {
	switch {
	case !h.Config.Insecure && len(h.TLS.OpenListeners(h.Listeners)) == 0:
		hooks.Exposed = append(hooks.Exposed, url)
	case h.Config.Insecure && s.config.Guarded && !slices.ContainsFunc(h.Listeners, isPlainAndPublic):
		// The image passes --insecure by default, so here the flag does not mean that the operator accepts the risk.
		h.Config.Logger.Warn(warning)
	default:
		return false
	}
	return true
}

func isPlainAndPublic(l setup.Listener) bool {
	return !setup.Protects(l.Protocol) && !setup.IsLoopback(l.Host)
}

// listen opens the HTTP port, and the ports where tools expect single APIs. If one of the latter is unavailable, the
// node carries on without it.
func (s *Server) listen(static config.Static, logger *slog.Logger) error {
	providers, err := newProviderLogins(s.http.access, static, logger)
	if err != nil {
		return err
	}
	if len(providers) > 0 {
		s.http.access.providers = providers
		providers.register(s.http)
	}
	// Nodes with random ports may share a machine, so they skip the well-known ports.
	if err := s.http.listen(s.config.Address); err != nil || strings.HasSuffix(s.config.Address, ":0") {
		return err
	}
	usual := [][2]string{{registryPath, setup.RegistryAddress}, {gatewayPath, setup.GatewayAddress}}
	if len(s.config.Connectors) > 0 {
		usual = append(usual, [2]string{connectPath, setup.ConnectAddress})
	}
	for _, u := range usual {
		port := newHTTPHost()
		port.access = s.http.access
		if err := port.listen(u[1]); err != nil {
			logger.Info("usual port unavailable; serving this API on the HTTP port only", "path", u[0], "reason", err)
		} else {
			s.alone[u[0]] = port
		}
	}
	return nil
}

// open creates the services, and lets requests through to them.
func (s *Server) open(h *host.Host, l config.Layers) {
	s.gate.audit, s.gate.auditedGroups = h.Audit, h.Node.API.AuditedGroups
	if s.http.access != nil {
		s.http.access.node, s.http.access.connect = h.Node, h.Link.ClientsAsNode()
	}
	schemas := &webRegistry{h.Registry, h.Node, s.gate}
	s.gateway = newGateway(h.Node, h.Link, s.gate, schemas, h.Memory)
	if len(s.config.Connectors) > 0 && s.config.Address != "off" {
		s.connectors = newConnectors(h, s.config, l, s.gate, schemas)
		h.ReportProblems(s.connectors.problems)
	}
	s.stats.attach(h)
	s.console = s.newConsole(h, l, schemas)
	s.gateway.masksOf = s.console.masksOf
	if s.connectors != nil {
		s.mount(connectPath, s.console.serveConnect)
		h.Node.API.Connectors.Store(new(api.ConnectorStates(s.console.reportConnectors)))
	}
	s.mount(registryPath, schemas.serve)
	s.mount(gatewayPath, s.gateway.serve)
	if s.hasConsole {
		s.http.handle("/", 0, s.console.servePage)
		s.http.handle(apiPath, 0, s.console.serveAPI)
	}
	s.openPostgres(h, l)
	s.handleMonitoring(h)
	s.http.open.Store(true)
	h.Node.API.HTTPPort.Store(s.http.describe(s.gate.ownMachineOnly))
	for _, port := range s.alone { // any order
		port.open.Store(true)
	}
}

// mount serves an API below a path of the HTTP port, and on its own port if it has one.
func (s *Server) mount(path string, handler http.HandlerFunc) {
	if port := s.alone[path]; port != nil {
		port.handle("/", 0, handler)
	}
	if path != registryPath { // the registry accepts its prefix on both ports
		handler = http.StripPrefix(path, handler).ServeHTTP
	}
	s.http.handle(path+"/", 0, handler)
}

// handleMonitoring registers the pages for metrics, health and profiles.
func (s *Server) handleMonitoring(h *host.Host) {
	checks := &healthChecks{node: h.Node, ready: h.Ready, started: s.stats.started}
	scrape := metrics.Handler(metrics.Sources{
		Node: h.Node, Server: h.Server, Requests: &s.requests, Memory: h.Memory, TLS: h.TLS, Audit: h.Audit, Registry: h.Registry,
		Monitor: s.console.monitor, Version: s.stats.version, Started: s.stats.started, Issuers: h.Issuers(),
		NotReady: checks.notReady, Connectors: s.connectors.metrics, Searches: s.console.activity, Problems: s.console.problems,
		Queries: s.console.queries, Postgres: s.postgres.Stats,
		Gaps: func() map[string]*follow.Tally {
			return map[string]*follow.Tally{"console": s.console.gaps(), "gateway": &s.gateway.Gaps, "registry": &h.Registry.Gaps}
		},
	})
	s.http.handle("GET /metrics", auth.Describe, scrape)
	files := &diagnostics{ctx: s.console.ctx, log: &s.Log, metrics: scrape, running: make(chan struct{}, maxDiagnostics)}
	h.Node.API.Diagnostics.Store(new(api.DiagnosticsSource(files.collect)))
	s.http.handle("GET /livez", 0, alive)
	s.http.handle("GET /healthz", 0, checks.healthz)
	s.http.handle("GET /readyz", 0, checks.readyz)
	// Profiles slow the node down and expose its internals, so they are restricted to administrators and local users.
	if s.gate.local || s.http.access != nil {
		s.http.handle("/debug/pprof/", auth.Alter, serveProfile)
		s.http.handle("/debug/pprof/cmdline", auth.Alter, pprof.Cmdline)
		s.http.handle("/debug/pprof/profile", auth.Alter, pprof.Profile)
		s.http.handle("/debug/pprof/symbol", auth.Alter, pprof.Symbol)
		s.http.handle("/debug/pprof/trace", auth.Alter, pprof.Trace)
	}
}

// answer implements host.Hooks.Answer.
func (s *Server) answer(r *wire.RegistryRequest) *wire.RegistryResponse {
	if path, ok := strings.CutPrefix(r.Path, connectPath); ok {
		return s.connectors.answer(r.Method, path, r.Body)
	} else if question, ok := strings.CutPrefix(r.Path, statsPath); ok {
		return s.console.answerQuestion(question)
	} else if path, ok := strings.CutPrefix(r.Path, gatewayPath); ok {
		return s.gateway.answer(path, r)
	}
	return nil
}

// start starts the connectors, the samples for the console, and notifications.
func (s *Server) start(l config.Layers) {
	c := s.console
	if s.connectors != nil {
		go s.connectors.watch()
	}
	if s.hasConsole {
		c.watchers.Go(func() { s.stats.record(c.ctx, c.logger) })
	}
	if l.String("notify.webhook.url") != "" {
		c.watchers.Go(func() { c.notify(c.ctx, l) })
	}
}

func (s *Server) stop() {
	s.postgres.close()
	s.console.close()
	s.connectors.close() // early, so that connectors can still write their last records and offsets
}

func (s *Server) close() {
	s.postgres.close()
	s.http.close()
	for _, port := range s.alone { // any order
		port.close()
	}
}

// URL returns the URL of the HTTP port, or "" if the port is off.
func (s *Server) URL() string { return s.http.url() }

// ConsoleURL returns the URL of the console, or "" if the node does not serve one.
func (s *Server) ConsoleURL() string {
	if !s.hasConsole {
		return ""
	}
	return s.URL()
}

// Gateway returns the gateway.
func (s *Server) Gateway() *gateway.Gateway { return s.gateway.Gateway }

// Monitor returns the monitor behind the console.
func (s *Server) Monitor() *monitor.Monitor { return s.console.monitor }
