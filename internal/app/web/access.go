package web

import (
	"context"
	"crypto/hmac"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// httpAccess protects the HTTP port like a Kafka listener with TLS: clients authenticate in the same way, ACLs decide
// what they may do, and the same limits apply to clients that have not logged in.
type httpAccess struct {
	*host.Guard
	server    *server.Server
	node      *node.Node // nil until the node is open
	providers providerLogins
	connect   kit.Connect // creates clients that authenticate as this node; set with node
}

// listen returns a TLS listener for clients that authenticate. While an existing cluster is being migrated to TLS and
// authentication, logins are still optional, and listen also returns a plaintext listener.
func (a *httpAccess) listen(l net.Listener) (secure, plain net.Listener) {
	if a.Open() {
		l, plain = pki.Split(l, a.Open)
	}
	return &httpListener{a.Identity.Listen(l), a.server}, plain
}

type httpListener struct {
	net.Listener
	server *server.Server
}

func (l *httpListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &httpConn{stream: nc.(stream), secure: nc.(*pki.Conn), attempt: l.server.NewAttempt("HTTP", nc)}, nil
}

// stream has what net/http may use of a connection. If it found the methods of TLS, it would do the handshake itself, and
// a failure would be neither audited nor counted against the client.
type stream interface {
	net.Conn
	CloseWrite() error
}

// httpConn is a connection that completes the TLS handshake in its first Read.
type httpConn struct {
	stream
	secure  *pki.Conn
	attempt *server.Attempt
	peer    server.Peer // TLS is set after the handshake

	login         *api.Login // the last successful login; nil for none
	authorization string     // the Authorization header used for that login
	tokenEnd      time.Time  // when the last request's OAuth token expires
}

func (c *httpConn) Read(b []byte) (int, error) {
	if c.peer.TLS {
		return c.stream.Read(b)
	}
	kind, user, err := c.secure.Authenticate()
	if err != nil {
		var plain tls.RecordHeaderError
		if errors.As(err, &plain) && plain.Conn != nil {
			_, _ = io.WriteString(plain.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nThis port uses TLS: use an https:// URL\n")
		}
		c.attempt.Fail(err)
		return 0, io.EOF
	}
	c.peer = c.attempt.Peer()
	c.peer.TLS, c.peer.Type, c.peer.User = true, kind, user
	return c.stream.Read(b)
}

func (c *httpConn) Close() error {
	c.attempt.End()
	return c.stream.Close()
}

type httpConnKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, httpConnKey{}, c)
}

// permit reports whether the client may perform an operation on the cluster. If not, permit writes an error response.
func (a *httpAccess) permit(w http.ResponseWriter, r *http.Request, o auth.Operation) bool {
	client, ok := a.login(w, r)
	if !ok {
		return false
	}
	if client == nil { // the cluster is being secured
		return o == auth.Describe || refuseHTTP(w, r, http.StatusForbidden, needsLogin)
	}
	return a.node.API.MayUseCluster(*client, o) ||
		refuseHTTP(w, r, http.StatusForbidden, fmt.Sprintf("%s requires the %v permission on the cluster", r.URL.Path, o))
}

const needsLogin = "use an https:// URL and log in"

// login returns the client that sent a request, or nil if logins are still optional because the cluster is being
// secured. If the client has to log in first, login writes an error response and returns false.
func (a *httpAccess) login(w http.ResponseWriter, r *http.Request) (*server.Peer, bool) {
	c, secure := r.Context().Value(httpConnKey{}).(*httpConn)
	if !secure {
		return nil, a.Open() || refuseHTTP(w, r, http.StatusForbidden, needsLogin)
	}
	if r.UserAgent() == wire.CommandClientID {
		a.catchUp(r.Context())
	}
	client := c.peer
	if a.SASL && client.Type == "" {
		user := a.session(r).Bearer
		if user.User == "" {
			if user = a.headerLogin(w, r, c); user.User == "" {
				return nil, false
			}
		}
		client.User, client.Groups, client.GroupsEnd = user.User, string(user.Groups), user.End
	}
	c.attempt.End()
	w.Header().Del("Connection")
	return &client, true
}

// catchUp waits until the node knows the users and ACLs that the previous command has changed, through any node.
func (a *httpAccess) catchUp(ctx context.Context) {
	ended := make(chan struct{})
	a.node.API.ActiveController.CatchUp(false, func(bool) { close(ended) })
	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// headerLogin returns the user in the Authorization header. If the name is "", it has written an error response.
func (a *httpAccess) headerLogin(w http.ResponseWriter, r *http.Request, c *httpConn) auth.Bearer {
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok && a.Issuers != nil {
		bearer, err := a.Issuers.Check(token)
		if c.login, c.tokenEnd = nil, bearer.End; err != nil {
			a.node.API.NewLogin(c.peer, nil).RejectToken(err)
			a.refuseLogin(w, r, c, err)
		}
		return bearer
	}
	user, password, given := r.BasicAuth()
	if !given {
		askForLogin(w, r, "log in with a user name and a password")
		return auth.Bearer{}
	}
	// A proxy may send requests from several clients over one connection, so reuse the last login only if the header
	// is the same.
	header := r.Header.Get("Authorization")
	if c.login == nil || !hmac.Equal([]byte(c.authorization), []byte(header)) || c.login.Revoked() {
		if !a.checkPassword(w, r, c, user, password) {
			return auth.Bearer{}
		}
		c.authorization = header
	}
	return auth.Bearer{User: user}
}

// checkPassword sets c.login. If it returns false, it has written an error response.
func (a *httpAccess) checkPassword(w http.ResponseWriter, r *http.Request, c *httpConn, user, password string) bool {
	c.login = a.node.API.NewLogin(c.peer, &api.LoginOptions{CheckPassword: a.CheckPassword})
	c.authorization = ""
	if err := c.login.Password(user, password); err != nil {
		c.login = nil
		return a.refuseLogin(w, r, c, err)
	}
	return true
}

// askForLogin responds with 401 Unauthorized. The console has its own login form, so responses to the console omit the
// WWW-Authenticate header, which would make the browser show its built-in login dialog.
func askForLogin(w http.ResponseWriter, r *http.Request, reason string) {
	if r.Header.Get("X-Requested-With") == "" {
		w.Header().Set("WWW-Authenticate", `Basic realm="Gregor", charset="UTF-8"`)
	}
	refuseHTTP(w, r, http.StatusUnauthorized, reason)
}

func (a *httpAccess) refuseLogin(w http.ResponseWriter, r *http.Request, c *httpConn, err error) bool {
	if errors.Is(err, server.ErrNotReady) {
		return refuseHTTP(w, r, http.StatusServiceUnavailable, "starting")
	}
	c.attempt.Fail(err)
	if !c.attempt.Refuse(func() { askForLogin(w, r, auth.ErrCredentials.Error()) }) {
		panic(http.ErrAbortHandler) // closes the connection
	}
	return false
}

// refuseHTTP writes an error response and returns false.
func refuseHTTP(w http.ResponseWriter, r *http.Request, status int, reason string) bool {
	_ = r.Context().Value(httpConnKey{}).(net.Conn).SetDeadline(time.Now().Add(time.Second)) // don't wait for the rest of the request
	w.Header().Set("Connection", "close")
	if !strings.HasPrefix(r.URL.Path, apiPath) {
		http.Error(w, reason, status)
	} else if status == http.StatusServiceUnavailable {
		console.WriteError(w, unavailable(reason))
	} else {
		console.WriteError(w, &console.Error{Status: status, Code: "login_required", Message: reason})
	}
	return false
}
