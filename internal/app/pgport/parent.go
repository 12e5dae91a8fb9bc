package pgport

// This file has the messages between a node and its child, and the node's answers.

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/gregorhq/gregor/internal/connect/child"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/pgwire"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// The kinds of connections that a child opens.
const (
	homeKind     = 'h' // the node sends a setup and then orders, and the child sends its ChildStats
	questionKind = 'q' // the child sends a question, and gets an answer or a connection
)

// homeInterval is how often each side tells the other its state.
const homeInterval = time.Second

type setup struct {
	Version, Broker string
	HasMasks        bool
	ProcessBytes    int64 // at which the process ends
	order
}

type order struct {
	QueryBytes int64  // that all sessions may keep together
	Cancel     uint32 // a process id, or 0
}

// ChildStats has the figures of the child process.
type ChildStats struct {
	MemoryBytes, KeptBytes int64
	KeptTables             int
	Queries                map[pgwire.Outcome]int64 // that have ended; the child sends only the new ones
}

// sessionStart precedes a client's connection, which follows once the child has answered.
type sessionStart struct {
	pgwire.Login
	Ticket, Viewer string
}

// question asks for one thing.
type question struct {
	Ticket   string
	Broker   string // an address to connect to
	Registry string // a path to get
	Topic    string // whose feed it wants
	Waits    bool
	Masks    bool
}

type answer struct {
	Error  string
	Status int
	Body   []byte
	Feed   sql.Feed
	Masks  []browse.MaskRule
}

var errNoSession = errors.New("the user has no session")

// answer serves a connection that the child has opened.
func (p *Port) answer(ctx context.Context, kind byte, conn *net.UnixConn) {
	if kind == homeKind {
		p.serveHome(ctx, child.NewLines(conn))
		return
	}
	lines := child.NewLines(conn)
	var q question
	if lines.Receive(&q) != nil {
		return
	}
	p.mu.Lock()
	u := p.tickets[q.Ticket]
	p.mu.Unlock()
	switch {
	case q.Broker != "" && u == nil:
		child.AnswerDial(ctx, conn, func(context.Context, string, string) (net.Conn, error) { return nil, errNoSession }, q.Broker)
	case q.Broker != "":
		child.AnswerDial(u.ctx, conn, p.Host.DialAs(u.Client), q.Broker)
	case u == nil:
		_ = lines.Send(answer{Error: errNoSession.Error()})
	default:
		ctx, cancel := context.WithCancel(u.ctx)
		defer cancel()
		go func() {
			_, _ = conn.Read(make([]byte, 1)) // until the child no longer waits
			cancel()
		}()
		a, err := p.answerUser(ctx, u, q)
		if err != nil {
			a.Error = err.Error()
		}
		_ = lines.Send(a)
	}
}

func (p *Port) answerUser(ctx context.Context, u *user, q question) (a answer, err error) {
	defer tables.Survive(&err)
	switch {
	case q.Masks:
		a.Masks, err = p.Host.Masks(ctx, u.Client)
	case q.Registry != "":
		a.Status, a.Body = p.Host.Registry(ctx, u.Client, q.Registry)
	default:
		a.Feed, err = p.Host.Feed(ctx, u.Client, q.Topic, q.Waits)
	}
	return a, err
}

// processBytes is the most that the child may ever use: half of what it shares with the connectors.
func (p *Port) processBytes() int64 { return max(p.MemoryBytes/2, 96<<20) }

// queryBytes gives the connectors precedence, since they must not stop because someone reads. The other half of what is left is for
// the garbage that queries make.
func (p *Port) queryBytes() int64 {
	const least = 32 << 20
	return max(min(p.processBytes(), p.MemoryBytes-p.ConnectorBytes())/2, least)
}

func (p *Port) serveHome(ctx context.Context, lines *child.Lines) {
	go p.takeStats(lines)
	next := order{QueryBytes: p.queryBytes()}
	err := lines.Send(setup{p.Version, p.Broker, p.HasMasks, p.processBytes(), next})
	for ticks := time.Tick(homeInterval); err == nil; err = lines.Send(next) {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
			next = order{QueryBytes: p.queryBytes()}
		case next.Cancel = <-p.cancels:
		}
	}
}

// takeStats returns when the child has gone, and with it all that it has kept.
func (p *Port) takeStats(lines *child.Lines) {
	for isAlive := true; isAlive; {
		var next ChildStats
		isAlive = lines.Receive(&next) == nil
		p.mu.Lock()
		for _, outcome := range pgwire.Outcomes {
			p.child.Queries[outcome] += next.Queries[outcome]
		}
		next.Queries = p.child.Queries
		p.child = next
		p.mu.Unlock()
	}
}
