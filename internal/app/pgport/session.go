package pgport

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	mathrand "math/rand/v2"
	"net"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/gregorhq/gregor/internal/connect/child"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/sql/pgwire"
)

// checkInterval is the time between two checks of a session's login.
const checkInterval = 500 * time.Millisecond

// user is a client that has sessions. Its address is a part of it, since ACLs can name that.
type user struct {
	console.Client
	ticket   string
	sessions int
	ctx      context.Context // ends with its last session
	cancel   context.CancelFunc
}

// session is what the node knows of one.
type session struct {
	pgwire.Login
	user *user
}

func (p *Port) serve(v *visitor) {
	defer func() { _ = v.conn.Close() }()
	defer v.attempt.End()
	message, err := v.negotiate()
	switch m := message.(type) {
	case *pgproto3.CancelRequest:
		p.cancelFor(m)
	case *pgproto3.StartupMessage:
		if err = v.logIn(m); err == nil {
			v.attempt.End()
			err = p.runSession(v, m.Parameters)
		}
	}
	if err != nil {
		v.turnAway(err)
	}
}

// runSession returns an error only if the child has not got the connection.
func (p *Port) runSession(v *visitor, parameters map[string]string) error {
	// A client that names no database asks for that of its user.
	if name := parameters["database"]; name != "" && name != pgwire.Database && name != parameters["user"] {
		return &refusal{"3D000", fmt.Sprintf("database %q does not exist", name), "connect to the database " + pgwire.Database}
	}
	s := &session{Login: pgwire.Login{User: cmp.Or(v.peer.User, parameters["user"]), Parameters: parameters, SecretKey: make([]byte, 4)}}
	_, _ = rand.Read(s.SecretKey) // never fails
	if !p.admit(s, v.client()) {
		return errCrowded
	}
	defer p.dismiss(s)
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	go watchLogin(ctx, v, cancel)
	isHanded := false
	err := p.pool.RunSession(ctx, func(conn *net.UnixConn) {
		defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
		lines := child.NewLines(conn)
		start := sessionStart{Login: s.Login, Ticket: s.user.ticket, Viewer: fmt.Sprintf("%#v", s.user.Client)}
		if isHanded = lines.Send(start) == nil && lines.Receive(new(struct{})) == nil; isHanded {
			child.Hand(conn, v.conn)
		}
	})
	if isHanded {
		_, _ = v.socket.CloseRead(), v.socket.CloseWrite() // the child may still have a copy of the socket
		return nil
	}
	if err != nil && ctx.Err() == nil {
		p.Logger.Warn("cannot start a session for a PostgreSQL client", "error", err)
	}
	return &refusal{"57P03", "the node cannot start a session now", "try again; the node's log has the cause"}
}

func watchLogin(ctx context.Context, v *visitor, end func()) {
	if v.Guard == nil {
		return
	}
	for ticks := time.Tick(checkInterval); v.isValid(); {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		}
	}
	end()
	_ = v.socket.SetDeadline(time.Now()) // of a write that the client does not take
}

// admit gives a session its process id and its user. It reports false if there are too many.
func (p *Port) admit(s *session, client console.Client) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.sessions) >= pgwire.MaxConnections {
		p.refused++
		return false
	}
	for s.ProcessID == 0 || p.sessions[s.ProcessID] != nil {
		s.ProcessID = uint32(mathrand.Int32()) // a key has only 32 bits, so this is a part of the secret
	}
	if s.user = p.users[client]; s.user == nil {
		s.user = &user{Client: client, ticket: rand.Text()}
		s.user.ctx, s.user.cancel = context.WithCancel(p.ctx)
		p.users[client], p.tickets[s.user.ticket] = s.user, s.user
	}
	p.sessions[s.ProcessID] = s
	s.user.sessions++
	return true
}

func (p *Port) dismiss(s *session) {
	p.cancelStatement(s.ProcessID) // the child notices a forwarded connection's end only when it uses that
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.sessions, s.ProcessID)
	if s.user.sessions--; s.user.sessions == 0 {
		s.user.cancel()
		delete(p.users, s.user.Client)
		delete(p.tickets, s.user.ticket)
	}
}

func (p *Port) cancelFor(request *pgproto3.CancelRequest) {
	p.mu.Lock()
	s := p.sessions[request.ProcessID]
	p.mu.Unlock()
	if s != nil && subtle.ConstantTimeCompare(s.SecretKey, request.SecretKey) == 1 {
		p.cancelStatement(s.ProcessID)
	}
}

func (p *Port) cancelStatement(processID uint32) {
	select {
	case p.cancels <- processID:
	default: // there is no child
	}
}
