package web

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// httpHost serves everything that a node offers over HTTP, on one address. Pages are registered with h.handle,
// before h.open is set.
type httpHost struct {
	mux      *http.ServeMux
	server   *http.Server
	listener net.Listener
	socket   syscall.Conn                                        // underneath listener; nil in some tests
	bind     func(network, address string) (net.Listener, error) // bindTCP, except in tests
	access   *httpAccess                                         // nil if all clients may use all pages
	open     atomic.Bool                                         // whether the node has started far enough for the pages to use it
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

func newHTTPHost() *httpHost { return &httpHost{mux: http.NewServeMux(), bind: bindTCP} }

func bindTCP(_, address string) (net.Listener, error) {
	socket, err := server.Listen(address)
	if err != nil {
		return nil, err
	}
	return socket, nil
}

// handle registers a page. The pattern syntax is that of http.ServeMux. If the port is protected, clients need
// permission to perform operation o on the cluster. If o is 0, no permission is required.
func (h *httpHost) handle(pattern string, o auth.Operation, handler http.HandlerFunc) {
	h.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		if o == 0 || h.access == nil || h.access.permit(w, r, o) {
			handler(w, r)
		}
	})
}

const anyLocalPort = "127.0.0.1:0"

// bindOrDefault binds an address. If that is empty, it uses the usual one, or any free port if the usual one is taken.
func bindOrDefault(bind func(network, address string) (net.Listener, error), address, usual string) (net.Listener, error) {
	l, err := bind("tcp", cmp.Or(address, usual))
	if address == "" && errors.Is(err, syscall.EADDRINUSE) {
		return bind("tcp", anyLocalPort)
	}
	return l, err
}

// listen serves the address, or DefaultHTTP if that is empty.
func (h *httpHost) listen(address string) error {
	l, err := bindOrDefault(h.bind, address, setup.DefaultHTTP)
	if err != nil {
		return fmt.Errorf("cannot serve HTTP: %w; choose a different address with --http HOST:PORT", err)
	}
	h.socket, _ = l.(syscall.Conn)
	var plain net.Listener
	if h.access != nil {
		l, plain = h.access.listen(l)
	}
	h.listener = l
	h.server = httpapi.NewServer(h)
	h.server.ConnContext = withConn
	go func() { _ = h.server.Serve(h.listener) }()
	if plain != nil {
		go func() { _ = h.server.Serve(plain) }()
	}
	return nil
}

// local reports whether only this machine can reach the host.
func (h *httpHost) local() bool {
	tcp, ok := h.listener.Addr().(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// exposed reports whether other machines can use the host without a login.
func (h *httpHost) exposed() bool { return h.listener != nil && h.access == nil && !h.local() }

// describe tells Kafka clients where the host listens, or returns nil if it does not.
func (h *httpHost) describe(ownMachineOnly bool) *wire.HTTPPort {
	if h.listener == nil {
		return nil
	}
	tcp, ok := h.listener.Addr().(*net.TCPAddr)
	if !ok {
		return nil
	}
	return &wire.HTTPPort{Port: tcp.Port, TLS: h.access != nil, Local: h.local() || ownMachineOnly}
}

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
	if h.server != nil {
		_ = h.server.Close()
	}
}
