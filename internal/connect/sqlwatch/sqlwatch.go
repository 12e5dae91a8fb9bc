// Package sqlwatch notices dead connections to PostgreSQL, MySQL and MariaDB.
//
// A server can vanish without closing its connections. A deadline for each answer would notice that, but it would also
// cancel a long query or a lock wait, each time that the connector tries it. So when a connection has been silent for the
// limit, the watch asks the server from a second connection what the session does. Users may see and end their own sessions,
// so this needs no privilege.
//
//   - If the session works or waits for a lock, the wait goes on.
//   - If its own server says that it is gone or waits for its client, or if the address cannot be reached, the connection is dead.
//   - If the address leads only to other servers for three times the limit, the connection is dead too; see search.go.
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
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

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
	verdict error                // why the watch has last closed its connections, until the next login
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
	account   string      // the address and the user
	server    string      // identifies the server that has answered the login
	isPooled  bool        // a later transaction can run on another server
	isSought  atomic.Bool // as an orphan, it has been looked for on another server
	condition string      // SQL that selects only this session from the server's list; empty if the server hides that list
	// visit opens a second connection to the same address. It is nil if silence alone shows that the connection is dead.
	visit func(context.Context) (inspector, error)
}

// inspector is a connection that looks at other sessions.
type inspector interface {
	// look returns the server's identity, and what it knows of a session. It uses one statement, so one server answers both.
	look(ctx context.Context, condition string) (server string, _ finding, _ error)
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
		w.sockets[s], w.verdict = as, nil
	}
}

// interval is the time between two checks of a silent socket.
func (w *Watch) interval() time.Duration { return w.limit / 3 }

// check gives up a silent socket if it is dead.
func (w *Watch) check(ctx context.Context, s *socket, quiet *silence) {
	w.mu.Lock()
	session := w.sockets[s]
	w.mu.Unlock()
	if session == nil {
		cmp.Or(w.host.Logger, slog.Default()).Warn("giving up a silent login", "peer", s.peer, "socketTimeout", w.limit)
		s.giveUp(w.silenceError(s, ""))
		return
	}
	if session.visit == nil {
		w.abandon(ctx, s, quiet, "")
		return
	}
	search := &search{session: session, silence: quiet}
	defer search.close()
	switch found := search.run(ctx); found {
	case working:
		quiet.elsewhere = 0
	case unreachable:
		w.abandon(ctx, s, quiet, ", and a second connection has failed")
	case elsewhere:
		if longest := elsewhereLimits * w.limit; quiet.elsewhere.Round(time.Millisecond) >= longest {
			w.abandon(ctx, s, quiet, fmt.Sprintf(", and its address has then led only to other servers for %s", longest))
		}
		quiet.elsewhere += w.interval()
	case idle, gone:
		time.Sleep(time.Second) // the answer may be on its way
		if w.abandon(ctx, s, quiet, ", and says that the session is "+string(found)) {
			search.endOrphans()
		}
	}
}

func (w *Watch) silenceError(s *socket, evidence string) error {
	return fmt.Errorf("%s has not answered for %s%s; if it is only slow, raise socketTimeout", s.peer, w.limit, evidence)
}

// abandon closes all connections, unless the silent one has made progress after all, or is closed.
func (w *Watch) abandon(ctx context.Context, silent *socket, quiet *silence, evidence string) bool {
	if ctx.Err() != nil || silent.progress.Load() != quiet.progress {
		return false
	}
	verdict := w.silenceError(silent, evidence)
	cmp.Or(w.host.Logger, slog.Default()).Warn("giving up a silent connection", "peer", silent.peer, "reason", verdict)
	w.mu.Lock()
	w.verdict = verdict
	sockets := w.sockets
	w.sockets = map[*socket]*session{}
	w.mu.Unlock()
	for _, session := range sockets {
		orphans.add(session)
	}
	for s := range sockets {
		if s != silent {
			s.giveUp(verdict)
		}
	}
	silent.giveUp(verdict) // last, or its caller could try again on one of the others
	return true
}

// Explain adds why the watch has closed a connection to a driver's error that has dropped its cause.
func (w *Watch) Explain(err error) error {
	lacksCause := errors.Is(err, driver.ErrBadConn) || errors.Is(err, mysql.ErrInvalidConn) || errors.Is(err, pgconn.ErrConnClosed)
	w.mu.Lock()
	defer w.mu.Unlock()
	if lacksCause && w.verdict != nil {
		return fmt.Errorf("%w: %w", err, w.verdict)
	}
	return err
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
