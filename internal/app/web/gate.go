package web

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"os"

	"github.com/gregorhq/gregor/internal/app/auditlog"
	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// gate identifies the clients of the HTTP APIs, and turns away those that may not use the port.
type gate struct {
	access *httpAccess // nil if the port requires no login
	hosts  []string    // console.hosts
	local  bool        // whether only this machine can reach the port
	// ownMachineOnly is set if the HTTP port would give other machines access without a login, while the Kafka ports
	// would not. The HTTP APIs then accept only requests from this machine.
	ownMachineOnly bool
	ready          func() bool                   // whether the node has begun to serve clients
	audit          *auditlog.Log                 // may be nil
	auditedGroups  func(auth.Groups) auth.Groups // set with audit
}

// httpClient returns the client that sent a request. Where no login is required, clients have the permissions of
// User:ANONYMOUS. If the client has to log in first, or if the request may have come from a cross-origin page,
// httpClient writes an error response and returns nil.
func (g *gate) httpClient(w http.ResponseWriter, r *http.Request) *server.Peer {
	if g.access != nil {
		known, ok := g.access.login(w, r)
		if !ok || known != nil {
			return known
		}
	}
	if !localName(r, g.hosts) {
		http.Error(w, "use localhost or an IP address to reach this port", http.StatusMisdirectedRequest)
		return nil
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	if g.ownMachineOnly && !isFromOwnMachine(r) {
		http.Error(w, "this port has no authentication, so it answers only the node's own machine: "+
			"give the node a listener with TLS and authentication, or start it with --insecure", http.StatusForbidden)
		return nil
	}
	return &server.Peer{Listener: "HTTP", RemoteHost: host}
}

// clientWhenReady is like httpClient, but also refuses requests while the node is starting.
func (g *gate) clientWhenReady(w http.ResponseWriter, r *http.Request) *server.Peer {
	client := g.httpClient(w, r)
	if client != nil && !g.ready() {
		http.Error(w, "starting", http.StatusServiceUnavailable)
		return nil
	}
	return client
}

// apiCaller identifies the sender of a request to /v1. If it returns false, it has written the response.
func (g *gate) apiCaller(w http.ResponseWriter, r *http.Request, names []string) (caller console.Caller, ok bool) {
	var client *server.Peer
	if a := g.access; a != nil {
		if r, ok = a.changeSession(w, r); !ok {
			return caller, false
		} else if client, ok = a.login(w, r); !ok {
			return caller, false
		}
		caller.HasCookie = a.renewSession(w, r)
		caller.KeepSession = a.sessionKeeper(w, r)
	}
	if client == nil {
		name, _ := os.Hostname()
		if refused := console.CheckHost(r, append([]string{name}, names...)); refused != nil {
			console.WriteError(w, refused)
			return caller, false
		}
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		if g.ownMachineOnly && !isFromOwnMachine(r) {
			console.WriteError(w, &console.Error{Status: http.StatusForbidden, Code: "not_protected",
				Message: "this port has no authentication, so the console answers only the node's own machine",
				Hint:    "give the node a listener with TLS and authentication, or start it with --insecure"})
			return caller, false
		}
		client = &server.Peer{RemoteHost: host}
	}
	caller.Client = console.Client{Principal: principalOf(client), Address: client.RemoteHost, Groups: auth.Groups(client.Groups)}
	caller.GroupsEnd = client.GroupsEnd
	caller.Valid, caller.Local = g.access.stillValid(r), g.local
	return caller, true
}

// isFromOwnMachine also looks at the address that a request went to, because a service mesh delivers those of other machines from
// a loopback address.
func isFromOwnMachine(r *http.Request) bool {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return setup.IsLoopback(host) && local != nil && local.IP.IsLoopback()
}

// localName reports whether a request over the loopback interface uses a host name that always belongs to this machine.
// The owner of any other host name can point it at 127.0.0.1 (DNS rebinding). A web page under that name could then
// read records and change schemas and connectors without a login, because the browser would treat this node as part of
// the same site. Host names in the names argument are also accepted. For requests over other interfaces, localName
// returns true.
func localName(r *http.Request, names []string) bool {
	local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	if local == nil || !local.IP.IsLoopback() {
		return true
	}
	return console.CheckHost(r, names) == nil
}

func principalOf(client *server.Peer) auth.Principal {
	if client.User == "" {
		return auth.Anonymous
	}
	return auth.Principal{Type: cmp.Or(client.Type, auth.Anonymous.Type), Name: client.User}
}

// The console and the gateway make their changes with Kafka requests in the name of their client, so package api
// records them. The schema registry and the connectors have their own state, and report changes through the context.

// auditing returns a context in which the changes that an HTTP client makes are recorded in the audit log.
func (g *gate) auditing(ctx context.Context, client server.Peer) context.Context {
	if g.audit == nil {
		return ctx
	}
	return httpapi.ObserveChanges(ctx, func(c httpapi.Change) {
		details := map[string]string{}
		for name, value := range c.Details { // any order
			if value != "" {
				details[name] = api.AuditText(value)
			}
		}
		g.audit.Add(api.AuditEvent{Type: api.AuditChange, Subject: c.Kind + "/" + api.AuditText(c.Name),
			Principal: principalOf(&client).String(),
			Groups:    g.auditedGroups(auth.Groups(client.Groups)), Address: client.RemoteHost, Listener: "HTTP",
			API: c.Route, Granted: true, Change: details})
	})
}
