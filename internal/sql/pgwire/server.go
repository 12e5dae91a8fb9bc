// Package pgwire answers PostgreSQL's clients, once they have logged in. It only reads, and gives PostgreSQL's answer or an error.
//
// A statement goes to one of three places. The session itself runs those for transactions, settings and cursors. Package catalog runs
// those that read pg_catalog or information_schema. All others are SELECTs on topics, in the parser's PostgreSQL dialect.
package pgwire

import (
	"context"
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/scan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const (
	// Database is the name of the only one.
	Database = syntax.Database
	// MaxConnections is the limit of a node.
	MaxConnections = 200

	maxMessageBytes = 1 << 20
	maxTextBytes    = 256 << 10
	maxQueryTime    = 5 * time.Minute // also of a cursor that nobody reads, and of a write that the client does not take
	maxQueryMemory  = 256 << 20
)

// Reader is a cluster as one user may see it. It must be safe for concurrent use.
type Reader interface {
	// Cluster returns a value that the caller may change. Its Viewer differs for those who may see different things.
	Cluster(ctx context.Context) (*tables.Cluster, error)
	// Feed tells how the queries that write a topic are doing. With waits, it first waits until they have caught up.
	Feed(ctx context.Context, topic string, waits bool) (sql.Feed, error)
}

// Login is a client that may start a session.
type Login struct {
	User       string
	Parameters map[string]string // of its startup message
	// ProcessID and SecretKey let the client cancel a statement, through another connection.
	ProcessID uint32
	SecretKey []byte
}

// Client is what a session needs beside its connection.
type Client struct {
	Login
	Reader Reader
	// Cancels receives a value for each valid request to cancel.
	Cancels <-chan struct{}
	// Count is called at the end of each query. It may be nil.
	Count func(Outcome)
}

// Server has what the sessions of a process share.
type Server struct {
	// Memory limits what all sessions keep together.
	Memory *scan.Shared

	version string
	recent  *tables.Recent
	cores   int // that scans may use together

	mu        sync.Mutex
	paidUntil time.Time // see pacer
}

// NewServer returns a server. version is Gregor's.
func NewServer(version string, memoryBytes int64) *Server {
	memory := scan.NewShared(memoryBytes)
	return &Server{Memory: memory, recent: tables.NewRecent(memory), version: version, cores: max(runtime.GOMAXPROCS(0)/2, 1)}
}

// Serve runs a session, from the message that accepts its login, until the client leaves or the context ends. It closes the connection.
func (s *Server) Serve(ctx context.Context, conn net.Conn, client Client) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	newSession(s, conn, client).serve(ctx)
}

// pacer returns the scan.Options.Pause of one query. The queries pay for their work with one clock, and rest while that is ahead of the
// time. Unlike a place in a queue, that holds nothing while a query waits for a broker or for its client. A lookup ends before its
// first pause.
func (s *Server) pacer(workers int) func(context.Context) error {
	const longestWork = 2 * time.Millisecond // the rest of a longer interval was a wait
	resumed := time.Now()
	return func(ctx context.Context) error {
		s.mu.Lock()
		now := time.Now()
		work := min(max(now.Sub(resumed), 0), longestWork)
		s.paidUntil = latest(s.paidUntil, now.Add(-work)).Add(work * time.Duration(workers) / time.Duration(s.cores))
		resumed = latest(s.paidUntil, now)
		rest := resumed.Sub(now)
		s.mu.Unlock()
		if rest > 0 {
			time.Sleep(rest) // at most two milliseconds for each running query
		}
		return ctx.Err()
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
