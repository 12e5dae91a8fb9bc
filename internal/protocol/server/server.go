// Package server accepts connections, reads requests from them and sends responses. It knows the framing of Kafka's
// protocol, but not the meaning of any request: that is the job of a Protocol, which package api implements.
//
// Each connection has one goroutine that reads, dispatches and responds. It handles all complete requests that have
// arrived so far as one batch: it dispatches them, calls Session.Drained, and then sends the responses that are ready
// with one write. Responses that become ready later are sent by a second goroutine, which exists only while there is
// something to send.
//
// The package guarantees that responses are sent in the order of their requests. It limits the memory that all
// connections use together (see memory.go), and an idle connection holds no buffer. Invalid input closes only the connection that it
// came from.
package server

import (
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Protocol handles the requests that arrive on connections.
type Protocol interface {
	// Open starts a session for a new connection.
	Open(peer Peer) Session
}

// Session handles the requests of one connection. The server calls its methods from one goroutine.
type Session interface {
	// Request starts processing a request. The frame does not include its size prefix, and is valid until Drained
	// returns. If Request returns an error that wraps ErrNotReady, the server retries for a while. Any other error
	// closes the connection.
	Request(frame []byte, slot Slot) error
	// Drained is called after all complete requests received so far have been passed to Request. The session must then
	// start all work that it has batched up.
	Drained()
	// Closed ends the session. Responses to pending requests may still be sent to their slots; the server drops them.
	Closed()
}

// Waiter lets a Session finish a lone request on the connection's goroutine.
type Waiter interface {
	// DrainedAlone replaces Drained if only one request is waiting for its response, and no part of another one has
	// arrived. It may wait for the disk.
	DrainedAlone()
}

// SizeLimiter lets a Session reject a large request before the server reads it.
type SizeLimiter interface {
	// CheckSize is called before the server allocates memory for a large request. start is the part of the frame that
	// has arrived, and size is the size of the whole frame. An error closes the connection.
	CheckSize(start []byte, size int) error
}

// ErrNotReady is returned by Session.Request while the node is starting. The server retries the request for a few
// seconds and then closes the connection.
var ErrNotReady = errors.New("not ready")

// Slot receives the response to one request. Exactly one of Send, Skip and Abort must be called, once, from any
// goroutine.
type Slot interface {
	// Reserve accounts for memory that the request or its response will use. It may block while memory is short, so it
	// must be called from Session.Request, where blocking delays only this connection. If it returns false, there is
	// too little memory, and the request must be rejected.
	Reserve(bytes int64) bool
	// Exempt marks the connection as coming from another node. Such connections have a share of the memory to
	// themselves. Their requests may have up to maxNodeRequest bytes.
	Exempt()
	// Buffer returns an empty buffer in which the response can be built.
	Buffer() []byte
	// Send sends a response frame, which begins with its size prefix. Each splice is a file range that the server
	// inserts into the frame while sending it.
	Send(frame []byte, splices []wire.Splice)
	// Skip completes the request without a response, as for Produce with acks=0.
	Skip()
	// Abort closes the connection after all earlier responses have been sent.
	Abort()
}

// Shrinker is a Slot that can return reserved memory early. A request that waits for other clients must do so, because their
// requests may need that memory.
type Shrinker interface {
	// Shrink lowers the request's reservation to at most bytes. Any goroutine may call it, but only before the slot is completed.
	Shrink(bytes int64)
}

// Parker is a Slot whose request may wait for as long as its client likes, as a fetch does.
type Parker interface {
	// Park replaces the request's reservation with bytes from the share of waiting fetches. If that is full, it changes nothing
	// and returns false, and the request must not wait. Active consumers have a reserve. It must be called from Session.Request.
	Park(bytes int64, isActive bool) bool
}

// Peer describes the two ends of a connection.
type Peer struct {
	Listener   string // the listener's name, such as PLAINTEXT
	LocalHost  string // the local address that the client connected to
	LocalPort  int
	RemoteHost string
	RemotePort int
	TLS        bool   // the connection is encrypted
	User       string // the name from the login or the client's certificate; "" for none
	Type       string // what the name in User identifies: "" for a user, or another principal type, such as a node
	// Groups is the auth.Groups value of a client that has logged in elsewhere, such as on the HTTP port. It counts until GroupsEnd.
	Groups    string
	GroupsEnd time.Time
}

// Config limits the resources that connections use.
type Config struct {
	MaxRequestBytes  int32         // socket.request.max.bytes
	MaxIdle          time.Duration // connections.max.idle.ms
	FailedLoginDelay time.Duration // connection.failed.authentication.delay.ms
	// Limits is called for each new connection. It may be nil.
	Limits func() *Limits
	// ReservedPlaces is the number of connections that nodes and operators may have beyond the limits.
	ReservedPlaces int
	// MaxAttempts returns the limit on the handshakes and logins in progress. That counts as at least maxHandshakes. It may be nil.
	MaxAttempts func() int
	// OnConnections is called with 1 after a client has connected, and with -1 after its connection has ended. It may
	// be nil.
	OnConnections func(n int64)
	// Memory is the pool for the requests that the node is working on; nil means four times MaxRequestBytes.
	Memory *memory.Pool
	// BusyClients is the pool for what connections hold while the node waits for their clients; nil means defaultBusyClients.
	BusyClients *memory.Pool
	// Responses limits the part of BusyClients that holds the content of responses; nil means as much as Memory.
	Responses *memory.Pool
	// SocketBuffers limits the part for the kernel's receive buffers. Only Server.BoundSockets needs it.
	SocketBuffers *memory.Pool
	// Available returns the memory of the machine or container, in bytes. It may be nil.
	Available func() int64
	Logger    *slog.Logger
}

// Stats counts connections, requests and bytes.
type Stats struct {
	Connections    atomic.Int64 // currently open
	Accepted       atomic.Int64
	Refused        atomic.Int64 // connections refused because a connection limit was reached
	ProtocolErrors atomic.Int64 // connections that were closed because of invalid input, a timeout or an I/O error
	Stalled        atomic.Int64 // connections that were closed because memory was short
	Idle           atomic.Int64 // closed after connections.max.idle.ms
	Revoked        atomic.Int64 // closed because their login or their listener is no longer valid
	Overdue        atomic.Int64 // closed by CloseOverdue
	Aborted        atomic.Int64 // closed by Slot.Abort
	Early          atomic.Int64 // closed because of ErrNotReady
	Requests       atomic.Int64
	BytesIn        atomic.Int64
	BytesOut       atomic.Int64
	// LastStalled is when Stalled last rose, in Unix seconds.
	LastStalled atomic.Int64
	// Dropped counts the writes that had arrived, whole or in part, when their connection ended.
	Dropped atomic.Int64
	// ShortenedFetches counts the requests for which Parker.Park has failed.
	ShortenedFetches atomic.Int64
	// Starved counts the times that a receive buffer has limited a connection, and could not grow. LastStarved is when that had
	// last gone on for a while, in Unix seconds.
	Starved, LastStarved atomic.Int64
	// ByListener counts the accepted connections.
	ByListener loop.Tally[string]
	// Times holds the latencies of a sample of the requests, by API key. A latency ends when the response is ready.
	Times [128]loop.Timings
}

// Connections returns the number of open connections of each listener.
func (s *Server) Connections() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := map[string]int{}
	for c := range s.conns { // any order
		counts[c.peer.Listener]++
	}
	return counts
}

// Server owns the listeners and their connections.
type Server struct {
	Stats     Stats
	config    Config
	protocol  Protocol
	shares    shares
	short     chan struct{} // tells watch that memory is short
	shortage  atomic.Pointer[Shortage]
	excessFor atomic.Int64 // how long Config.BusyClients has been over its limit, in nanoseconds
	delays    delays
	windows   windows
	sendsNow  sendAllowance
	done      chan struct{}  // closed by Close
	running   sync.WaitGroup // listener and connection goroutines

	largeBuffers           freeBuffers
	logLimit, dropLogLimit logLimit

	failedLogins atomic.Int32 // connections that are still open after a failed login
	largeLogins  atomic.Int64

	mu        sync.Mutex // guards the fields below
	closed    bool
	listeners []net.Listener
	conns     map[*conn]struct{}
	places    Occupancy
	reserved  []*conn    // oldest first
	attempts  []*Attempt // oldest first
}

const defaultBusyClients = 1 << 30

// New returns a server without listeners.
func New(config Config, protocol Protocol) *Server {
	if config.Memory == nil {
		config.Memory = memory.NewPool(4 * int64(config.MaxRequestBytes))
	}
	if config.BusyClients == nil {
		config.BusyClients = memory.NewPool(defaultBusyClients)
	}
	if config.Responses == nil {
		config.Responses = memory.NewPool(config.Memory.Limit())
	}
	if config.SocketBuffers == nil {
		config.SocketBuffers = memory.NewPool(0)
	}
	if config.Logger == nil {
		config.Logger = slog.New(slog.DiscardHandler)
	}
	if config.MaxAttempts == nil {
		config.MaxAttempts = func() int { return maxHandshakes }
	}
	if config.Limits == nil {
		config.Limits = func() *Limits { return new(Limits) }
	}
	s := &Server{config: config, protocol: protocol, shares: newShares(config),
		conns: map[*conn]struct{}{}, short: make(chan struct{}, 1), done: make(chan struct{})}
	s.places = Occupancy{map[string]int{}, map[string]int{}, map[string]time.Time{}}
	s.windows.pool, s.windows.share, s.windows.stats = config.SocketBuffers, s.shares[receiveBuffer], &s.Stats
	s.windows.enlarged = map[*window]struct{}{}
	config.BusyClients.OnShort(s.memoryShort)
	config.Responses.OnShort(s.memoryShort)
	s.running.Add(1)
	go s.watch()
	return s
}

// Serve starts accepting connections from a listener, and returns immediately.
func (s *Server) Serve(name string, listener net.Listener) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return errors.New("server is closed")
	}
	s.listeners = append(s.listeners, listener)
	s.running.Add(1)
	go s.accept(name, listener)
	return nil
}

// StopAccepting closes the listeners. Open connections are not affected.
func (s *Server) StopAccepting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		_ = l.Close()
	}
	s.listeners = nil
}

// CloseConnections closes a listener's open connections.
func (s *Server) CloseConnections(listener string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns { // any order
		if c.peer.Listener == listener {
			c.closeFor(&s.Stats.Revoked)
		}
	}
}

// AwaitFirstResponses waits until all new connections have received a response, but no longer than timeout. A
// connection is new if it was opened less than timeout ago. The node calls it before shutting down, because if a broker
// closes a connection before the first response, some clients wrongly report that the broker probably expects TLS.
func (s *Server) AwaitFirstResponses(timeout time.Duration) {
	now := time.Now()
	for s.hasUnanswered(now.Add(-timeout)) && time.Since(now) < timeout {
		time.Sleep(time.Millisecond)
	}
}

// hasUnanswered reports whether any connection that was opened after the given time has not received a response yet.
func (s *Server) hasUnanswered(since time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns { // any order
		if !c.responded.Load() && c.opened.After(since) {
			return true
		}
	}
	return false
}

// Close closes all listeners and connections, and waits until their goroutines have exited.
func (s *Server) Close() {
	s.StopAccepting()
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return
	}
	s.closed = true
	close(s.done)
	for c := range s.conns {
		c.close()
	}
	s.mu.Unlock()
	s.running.Wait()
}

func (s *Server) accept(name string, listener net.Listener) {
	defer s.running.Done()
	pauses := backoff.New(5*time.Millisecond, time.Second)
	for {
		nc, err := listener.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			// The process is probably out of file descriptors. Open connections keep working, and new ones wait to be
			// accepted.
			if s.logLimit.allow() {
				s.config.Logger.Warn("failed to accept a connection; retrying", "listener", name, "error", err)
			}
			select {
			case <-time.After(pauses.Next()):
				continue
			case <-s.done:
				return
			}
		}
		pauses.Reset()
		_, secure := nc.(Authenticator)
		logins, _ := listener.(LoginListener)
		if secure || logins != nil {
			s.awaitHandshakes()
		}
		s.admit(name, nc, logins)
	}
}

// watch closes connections that are idle, or that hold memory when it is short.
func (s *Server) watch() {
	defer s.running.Done()
	var idle <-chan time.Time
	if s.config.MaxIdle > 0 {
		ticker := time.NewTicker(min(s.config.MaxIdle/4+time.Millisecond, 30*time.Second))
		defer ticker.Stop()
		idle = ticker.C
	}
	short, relief := s.short, (<-chan time.Time)(nil) // one of them is nil
	for {
		select {
		case <-s.done:
			return
		case now := <-idle:
			s.closeIdle(now)
		case <-short:
			short, relief = nil, time.After(reliefInterval)
		case now := <-relief:
			if s.relieve(now) {
				s.memoryShort()
			}
			short, relief = s.short, nil
		}
	}
}

// closeIdle closes connections that have been idle for connections.max.idle.ms. A connection whose client is waiting
// for this node to process a request is not idle.
func (s *Server) closeIdle(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns { // any order
		if c.idleSince(now) > s.config.MaxIdle {
			c.closeFor(&s.Stats.Idle)
		}
	}
}

func newPeer(listener string, nc net.Conn) Peer {
	peer := Peer{Listener: listener}
	peer.RemoteHost, peer.RemotePort = hostPort(nc.RemoteAddr())
	peer.LocalHost, peer.LocalPort = hostPort(nc.LocalAddr())
	return peer
}

func hostPort(addr net.Addr) (string, int) {
	if tcp, ok := addr.(*net.TCPAddr); ok {
		ip := tcp.IP
		if v4 := ip.To4(); v4 != nil {
			ip = v4
		}
		return ip.String(), tcp.Port
	}
	return addr.String(), 0
}

// logLimit allows ten log lines per second.
type logLimit struct {
	mu     sync.Mutex
	second int64
	lines  int
}

func (l *logLimit) allow() bool {
	now := time.Now().Unix()
	l.mu.Lock()
	defer l.mu.Unlock()
	if now != l.second {
		l.second, l.lines = now, 0
	}
	l.lines++
	return l.lines <= 10
}
