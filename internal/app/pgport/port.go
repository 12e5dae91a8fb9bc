// Package pgport is a node's port for PostgreSQL's clients.
//
// The node accepts each connection, does its TLS and its login, and then hands it to a child process, where package pgwire runs the
// session. So no query can take the broker's memory, or crash it. The process starts with the first session, and ends a while after the last.
//
// The child has no keys. For each user with a session, it gets a ticket, with which the node connects it to brokers as that user, and
// tells it that user's masks and schemas. The ticket ends with the user's last session.
package pgport

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/child"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/pgwire"
)

// Host gives a user what the node has.
type Host interface {
	DialAs(console.Client) kit.Dial
	Registry(ctx context.Context, client console.Client, path string) (status int, body []byte)
	Masks(context.Context, console.Client) ([]browse.MaskRule, error)
	Feed(ctx context.Context, client console.Client, topic string, waits bool) (sql.Feed, error)
}

// Options configure a port.
type Options struct {
	Door
	Host    Host
	Args    []string // make the running program call ServeChild
	Logger  *slog.Logger
	Version string
	Broker  string // the address for Host.DialAs
	// HasMasks is false if Host.Masks always gives browse.SecretRules.
	HasMasks bool
	// MemoryBytes is shared with the connectors, of which ConnectorBytes returns the present use.
	MemoryBytes    int64
	ConnectorBytes func() int64
}

// Stats has a port's figures. Those of the child are up to a second old.
type Stats struct {
	Connections      int
	Refused, Crashes int64
	ChildStats
}

// Port serves the clients of a listener.
type Port struct {
	Options
	listener net.Listener
	pool     *child.Pool
	ctx      context.Context // ends at Close
	cancel   context.CancelFunc
	cancels  chan uint32 // the process ids of the sessions whose statement must end

	mu       sync.Mutex
	sessions map[uint32]*session // by process id
	users    map[console.Client]*user
	tickets  map[string]*user
	refused  int64
	child    ChildStats
}

// Serve takes over a listener.
func Serve(listener net.Listener, o Options) *Port {
	p := &Port{Options: o, listener: listener, cancels: make(chan uint32, pgwire.MaxConnections), sessions: map[uint32]*session{},
		users: map[console.Client]*user{}, tickets: map[string]*user{}, child: ChildStats{Queries: map[pgwire.Outcome]int64{}}}
	for _, outcome := range pgwire.Outcomes {
		p.child.Queries[outcome] = 0
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.pool = child.NewPool(child.Options{Args: o.Args, Logger: o.Logger, Accept: p.answer, Sessions: "PostgreSQL clients"})
	go p.accept()
	return p
}

func (p *Port) accept() {
	for pauses := backoff.New(5*time.Millisecond, time.Second); ; {
		socket, err := p.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		} else if err != nil { // such as too many open files
			_ = pauses.Wait(p.ctx)
			continue
		}
		pauses.Reset()
		go p.serve(p.newVisitor(socket.(*net.TCPConn)))
	}
}

// Close ends all sessions. p may be nil.
func (p *Port) Close() {
	if p == nil {
		return
	}
	_ = p.listener.Close()
	p.cancel()
	p.pool.Close()
}

// Stats returns nil if p is nil.
func (p *Port) Stats() *Stats {
	if p == nil {
		return nil
	}
	_, crashes := p.pool.Counts()
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &Stats{Connections: len(p.sessions), Refused: p.refused, Crashes: crashes, ChildStats: p.child}
	s.Queries = maps.Clone(s.Queries)
	return s
}
