// Package sqlwatch notices dead connections to PostgreSQL, MySQL and MariaDB.
//
// A server can vanish without closing its connections. A deadline for each answer would notice that, but it would also
// cancel a long query or a lock wait, each time that the connector tries it. So when a connection has been silent for the
// limit, the watch asks the server from a second connection what the session does. Users may see and end their own sessions,
// so this needs no privilege.
//
//   - If the session works or waits for a lock, the wait goes on.
//   - If it is gone or waits for its client, or if the server cannot be reached, the connection is dead.
//   - If the server refuses to tell, or a pool has no backend for the question, nothing is known. The wait goes on.
//
// The task's status shows the wait in each case, and the watch asks again.
//
// Connections die together, and waiting for each in turn would take minutes. The watch therefore closes all of its
// connections with the dead one. Their sessions can live on, with locks or a replication slot that the task needs again.
// The next connection that reaches the server ends these orphans. A session's number alone never identifies it, because
// after a failover another session can have that number.
package sqlwatch

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
)

// patience limits the login of a check, and then its queries.
const patience = 10 * time.Second

// shortestLimit keeps a connector working whose socketTimeout is meant as seconds, although its driver counts milliseconds.
const shortestLimit = 2 * time.Second

// A Watch opens and watches connections to one database. It is safe for concurrent use, and needs no closing.
type Watch struct {
	host  host.Host
	limit time.Duration

	mu      sync.Mutex
	sockets map[*socket]*session // nil during the login
}

// New returns a Watch that checks a connection after it has been silent for limit, or for h.Silence if limit is 0.
func New(h host.Host, limit time.Duration) *Watch {
	if limit > 0 {
		limit = max(limit, shortestLimit)
	}
	return &Watch{host: h, limit: cmp.Or(max(limit, 0), h.Silence()), sockets: map[*socket]*session{}}
}

// Heartbeat returns how often an idle stream must make the server send something.
func (w *Watch) Heartbeat() time.Duration { return min(w.limit, w.host.Silence()) / 4 }

// session is the server's end of a connection.
type session struct {
	account   string // the server and the user
	condition string // SQL that selects only this session from the server's list; empty if the server hides that list
	// visit opens a second connection to the same server. It is nil if silence alone shows that the connection is dead.
	visit func(context.Context) (inspector, error)
}

// inspector is a connection that looks at other sessions.
type inspector interface {
	isWorking(ctx context.Context, condition string) (bool, error)
	end(ctx context.Context, condition string) error
	close(ctx context.Context)
}

// isRefusal reports whether an error is a server's answer.
func isRefusal(err error) bool { return isPostgresError(err) || isMySQLError(err) }

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// redial returns a function that dials the same peer again. A name could lead to another server.
func redial(peer net.Addr) dialFunc {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, peer.Network(), peer.String())
	}
}

// identify ends a socket's login.
func (w *Watch) identify(s *socket, as *session) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, isOpen := w.sockets[s]; isOpen {
		w.sockets[s] = as
	}
}

// check gives up a silent socket if it is dead. progress is the socket's count when the silence began.
func (w *Watch) check(ctx context.Context, s *socket, progress uint64) {
	w.mu.Lock()
	session := w.sockets[s]
	w.mu.Unlock()
	if session == nil {
		cmp.Or(w.host.Logger, slog.Default()).Warn("giving up a silent login", "peer", s.peer, "socketTimeout", w.limit)
		s.giveUp()
		return
	}
	if session.visit == nil {
		w.abandon(s, progress)
		return
	}
	login, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	second, err := session.visit(login)
	if err != nil {
		if ctx.Err() == nil && !isRefusal(err) {
			w.abandon(s, progress)
		}
		return
	}
	queries, cancel := context.WithTimeout(context.Background(), patience) // outlasts the socket
	defer cancel()
	defer second.close(queries)
	if session.condition == "" {
		return
	}
	if isWorking, err := second.isWorking(queries, session.condition); isWorking || err != nil {
		return
	}
	time.Sleep(time.Second) // the answer may be on its way
	if ctx.Err() == nil && w.abandon(s, progress) {
		_ = orphans.end(queries, session.account, second) // the next connection tries again
	}
}

// abandon closes all connections, unless the silent one has made progress after all.
func (w *Watch) abandon(silent *socket, progress uint64) bool {
	if silent.progress.Load() != progress {
		return false
	}
	cmp.Or(w.host.Logger, slog.Default()).Warn("giving up a silent connection", "peer", silent.peer, "limit", w.limit)
	w.mu.Lock()
	sockets := w.sockets
	w.sockets = map[*socket]*session{}
	w.mu.Unlock()
	for _, session := range sockets {
		orphans.add(session)
	}
	for s := range sockets {
		if s != silent {
			s.giveUp()
		}
	}
	silent.giveUp() // last, or its caller could try again on one of the others
	return true
}

// forget removes a closed socket.
func (w *Watch) forget(s *socket) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.isReset.Load() { // perhaps by a firewall, which has not told the server
		orphans.add(w.sockets[s])
	}
	delete(w.sockets, s)
}
