package daemon

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// httpHost serves everything that a node offers over HTTP, on one address. Pages are registered with h.handle.
type httpHost struct {
	mux      *http.ServeMux
	server   *http.Server
	listener net.Listener
	plain    net.Listener // the plaintext listener from httpAccess.listen; may be nil
	access   *httpAccess  // nil if all clients may use all pages
	open     atomic.Bool  // whether the node has started far enough for the pages to use it
}

// otherSites detects state-changing requests that a cross-origin page sends through a user's browser (CSRF). The
// browser can reach this machine's ports and may have the user's password.
var otherSites = http.NewCrossOriginProtection()

// ServeHTTP serves the pages. Until h.open is set, /healthz and /livez report that the process is alive, and all
// other pages report that the node is starting.
func (h *httpHost) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h.access != nil {
		w.Header().Set("Connection", "close") // httpAccess.login removes this header if the client logs in
	}
	switch err := otherSites.Check(r); {
	case err != nil:
		http.Error(w, err.Error(), http.StatusForbidden)
	case h.open.Load():
		h.mux.ServeHTTP(w, r)
	case r.URL.Path == "/healthz", r.URL.Path == "/livez":
		alive(w, r)
	default:
		http.Error(w, "starting", http.StatusServiceUnavailable)
	}
}

func newHTTPHost() *httpHost { return &httpHost{mux: http.NewServeMux()} }

// handle registers a page. The pattern syntax is that of http.ServeMux. If the port is protected, clients need
// permission to perform operation o on the cluster. If o is 0, no permission is required.
func (h *httpHost) handle(pattern string, o auth.Operation, handler http.HandlerFunc) {
	h.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if o == 0 || h.access == nil || h.access.permit(w, r, o) {
			handler(w, r)
		}
	})
}

// listen binds the address. If address is empty, listen uses DefaultHTTP, or any free port if the default port is
// taken.
func (h *httpHost) listen(address string) error {
	chosen := address != ""
	if !chosen {
		address = DefaultHTTP
	}
	l, err := net.Listen("tcp", address)
	if !chosen && errors.Is(err, syscall.EADDRINUSE) {
		l, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		return fmt.Errorf("cannot serve HTTP: %w; choose a different address with --http HOST:PORT", err)
	}
	if h.access != nil {
		l, h.plain = h.access.listen(l)
	}
	h.listener = l
	return nil
}

// serve starts serving the pages. No pages can be added after that.
func (h *httpHost) serve() {
	h.server = server.NewHTTP(h)
	h.server.ConnContext = withConn
	go func() { _ = h.server.Serve(h.listener) }()
	if h.plain != nil {
		go func() { _ = h.server.Serve(h.plain) }()
	}
}

// local reports whether only this machine can reach the host.
func (h *httpHost) local() bool {
	tcp, ok := h.listener.Addr().(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// exposed reports whether other machines can use the host without a login.
func (h *httpHost) exposed() bool { return h.listener != nil && h.access == nil && !h.local() }

// url returns the URL of the host, or "" if the host is not listening.
func (h *httpHost) url() string {
	switch {
	case h.listener == nil:
		return ""
	case h.access != nil:
		return "https://" + h.listener.Addr().String()
	}
	return "http://" + h.listener.Addr().String()
}

func (h *httpHost) close() {
	switch {
	case h.server != nil:
		_ = h.server.Close()
	case h.listener != nil:
		_ = h.listener.Close()
	}
}

// serveHTTP opens the HTTP port, unless the address is "off". The port serves the console, metrics, health and
// profiles, and the APIs for schemas, records and connectors. It is protected in the same way as the first TLS listener
// that authenticates its clients. If there is no such listener, the port requires no login.
func (d *Daemon) serveHTTP(address string, layers config.Layers, listens []listener) (err error) {
	if i := slices.IndexFunc(listens, func(l listener) bool { return usesTLS(l.protocol) && d.authenticates(l) }); i >= 0 {
		d.http.access = &httpAccess{d, listens[i]}
	}
	d.http.handle("GET /metrics", auth.Describe, (&collector{d: d, large: make(chan struct{}, maxLargeScrapes)}).serve)
	d.http.handle("GET /livez", 0, alive)
	d.http.handle("GET /healthz", 0, d.healthz)
	d.http.handle("GET /readyz", 0, d.readyz)
	if address == "off" {
		return nil
	}
	if d.providerLogin, err = newProviderLogin(d.http.access, layers); err != nil {
		return err
	} else if d.providerLogin != nil {
		d.providerLogin.register(d.http)
	}
	if err := d.http.listen(address); err != nil {
		return err
	}
	// Profiles slow the node down and expose its internals, so they are restricted to administrators and local users.
	if d.http.local() || d.http.access != nil {
		d.http.handle("/debug/pprof/", auth.Alter, pprof.Index)
		d.http.handle("/debug/pprof/cmdline", auth.Alter, pprof.Cmdline)
		d.http.handle("/debug/pprof/profile", auth.Alter, pprof.Profile)
		d.http.handle("/debug/pprof/symbol", auth.Alter, pprof.Symbol)
		d.http.handle("/debug/pprof/trace", auth.Alter, pprof.Trace)
	}
	d.http.handle(registryPath+"/", 0, d.serveRegistry)
	d.http.handle(gatewayPath+"/", 0, http.StripPrefix(gatewayPath, http.HandlerFunc(d.serveGateway)).ServeHTTP)
	if d.connectors != nil {
		d.http.handle(connectPath+"/", 0, http.StripPrefix(connectPath, http.HandlerFunc(d.serveConnectors)).ServeHTTP)
	}
	if d.hasConsole {
		d.http.handle("/", 0, d.servePage)
		d.http.handle(apiPath, 0, d.serveAPI)
	}
	d.http.serve()
	if strings.HasSuffix(address, ":0") { // nodes with random ports may share a machine, so skip the well-known ports
		return nil
	}
	d.serveAlone(RegistryAddress, registryPath, d.serveRegistry)
	d.serveAlone(GatewayAddress, gatewayPath, d.serveGateway)
	if d.connectors != nil {
		d.serveAlone(ConnectAddress, connectPath, d.serveConnectors)
	}
	return nil
}

// healthz fails if the data directory's disk has failed. A full disk is reported but does not fail the check: an
// orchestrator restarts an unhealthy node, which would interrupt reads without freeing any space. The page requires no
// login, so it gives no details.
func (d *Daemon) healthz(w http.ResponseWriter, _ *http.Request) {
	directory := d.node.Directory()
	if directory.Failed() != nil {
		http.Error(w, "disk failed: see the node's log", http.StatusServiceUnavailable)
		return
	}
	if total, free, err := directory.Usage(); err == nil && kafka.DiskFull(total, free) {
		_, _ = fmt.Fprintln(w, "disk full")
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

// alive serves the liveness check. It always succeeds, whatever the state of the disk or of other nodes.
func alive(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprintln(w, "ok") }

func (d *Daemon) readyz(w http.ResponseWriter, _ *http.Request) {
	if reason := d.notReady(); reason != "" {
		http.Error(w, reason, http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ready")
}

// maxVoteWait limits how long after its start a node is not ready because it does not vote. The controller decides which
// nodes vote, and it may have a lower controller.quorum.voters.max than this node.
const maxVoteWait = time.Minute

// notReady returns the reason why the node is not ready. It returns "" if the node serves clients, votes if the quorum
// needs it, and all its replicas have caught up since it started. If an orchestrator waits until a node is ready before
// it restarts the next node, it never makes two replicas of a partition unavailable at once.
func (d *Daemon) notReady() string {
	select {
	case <-d.ready:
	default:
		return "starting"
	}
	if !d.caughtUp.Load() && d.countPartitions().behind > 0 {
		return "catching up"
	}
	if !d.caughtUp.Load() && time.Since(d.stats.started) < maxVoteWait && d.node.AwaitsVote() {
		return "joining the metadata quorum"
	}
	d.caughtUp.Store(true)
	return ""
}
