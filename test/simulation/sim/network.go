package sim

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Network connects simulated processes. A connection delivers everything in order, or breaks. As with TCP, messages
// to a paused process, or to a host that is cut off, wait until they can be delivered or the connection breaks.
type Network struct {
	// Latency returns how long a message takes from one process to another. If it is nil, messages take 20 to 800 µs.
	Latency func(from, to *Process) time.Duration
	// Bandwidth is how many bytes per second each connection carries in each direction; 0 for no limit.
	Bandwidth int
	// Loss is the number of requests per 1000 that cause their connection to break.
	Loss int

	world     *World
	fail      func(format string, args ...any)
	processes map[peer.Address]*Process
	cuts      map[route]bool
	stale     map[peer.Address]peer.Address // where calls to a name end up instead
}

type route struct{ from, to string } // hosts

// retransmit is how long a message that cannot be delivered waits before the next attempt.
const retransmit = 20 * time.Millisecond

// NewNetwork returns a network in the world w. If a process violates the protocol, the network reports that by calling
// the fail function.
func NewNetwork(w *World, fail func(format string, args ...any)) *Network {
	return &Network{world: w, fail: fail, processes: map[peer.Address]*Process{}, cuts: map[route]bool{},
		stale: map[peer.Address]peer.Address{}}
}

// Cut cuts the route from one host to another, or restores it. The other direction is not affected.
func (n *Network) Cut(from, to string, cut bool) {
	if cut {
		n.cuts[route{from, to}] = true
	} else {
		delete(n.cuts, route{from, to})
	}
}

// Point makes a name resolve to the process at another address, as a stale name does. If both are the same, the name is
// right again. Only new connections between nodes are affected.
func (n *Network) Point(name, at peer.Address) {
	if n.stale[name] = at; name == at {
		delete(n.stale, name)
	}
}

// IsStale reports whether a name resolves to another address.
func (n *Network) IsStale(name peer.Address) bool {
	_, stale := n.stale[name]
	return stale
}

// RestoreAll restores all routes and names.
func (n *Network) RestoreAll() {
	clear(n.cuts)
	clear(n.stale)
}

// Cuts returns how many routes are cut.
func (n *Network) Cuts() int { return len(n.cuts) }

// IsCut reports whether the route from one host to another is cut.
func (n *Network) IsCut(from, to string) bool { return n.cuts[route{from, to}] }

// connects reports whether messages can pass between two hosts in both directions.
func (n *Network) connects(a, b string) bool { return !n.IsCut(a, b) && !n.IsCut(b, a) }

func (n *Network) between(least, most time.Duration) time.Duration {
	return least + time.Duration(n.world.rand.Int64N(int64(most-least)+1))
}

func (n *Network) latency(from, to *Process) time.Duration {
	if n.Latency != nil {
		return n.Latency(from, to)
	}
	return n.between(20*time.Microsecond, 800*time.Microsecond)
}

// Process is a process on the network. It serves as the loop.Runtime for the node that runs in it, and as the
// peer.Network through which that node calls other nodes.
type Process struct {
	Address peer.Address
	// CheckSeed decides who may answer the calls of a process that has no node yet. It may be nil.
	CheckSeed func(peer.Introduction) error

	network  *Network
	protocol server.Protocol
	conns    []*Conn
	calls    map[callsKey]*callConn
	verifier peer.Verifier // nil if any node may answer calls
	dead     bool
	paused   bool
	backlog  []func() // functions that run when a paused process resumes
}

// Start starts a process at an address. The previous process at this address, if any, must be dead.
func (n *Network) Start(address peer.Address) *Process {
	p := &Process{Address: address, network: n, calls: map[callsKey]*callConn{}}
	n.processes[address] = p
	return p
}

// Listen makes the process accept connections.
func (p *Process) Listen(protocol server.Protocol) { p.protocol = protocol }

// Dead reports whether the process has been killed.
func (p *Process) Dead() bool { return p.dead }

// Kill terminates the process. Its connections break, and the other ends notice a little later.
func (p *Process) Kill() {
	p.dead = true
	for _, c := range p.conns {
		p.network.world.Schedule(p.network.between(0, 20*time.Millisecond), c.Break)
	}
}

// Pause stops the process as SIGSTOP does. Its connections stay open, and incoming messages are held until it resumes.
func (p *Process) Pause() { p.paused = true }

// Paused reports whether the process is paused.
func (p *Process) Paused() bool { return p.paused }

// Resume lets a paused process continue.
func (p *Process) Resume() {
	p.paused = false
	backlog := p.backlog
	p.backlog = nil
	for _, f := range backlog {
		p.run(f)
	}
}

// run calls f, unless the process is dead. If the process is paused, f is queued until it resumes.
func (p *Process) run(f func()) {
	switch {
	case p.dead:
	case p.paused:
		p.backlog = append(p.backlog, f)
	default:
		f()
	}
}

// Now returns the world's virtual time.
func (p *Process) Now() time.Time { return p.network.world.now }

// Rand returns the world's random number generator.
func (p *Process) Rand() *rand.Rand { return p.network.world.rand }

// Sleep returns immediately.
func (p *Process) Sleep(time.Duration) {}

// Loop returns an event loop that pauses and dies with the process.
func (p *Process) Loop(name string) loop.Loop {
	return processLoop{p, p.network.world.Loop(p.Address.String() + " " + name)}
}

type processLoop struct {
	process *Process
	loop    loop.Loop
}

func (l processLoop) Do(f func()) { l.loop.Do(func() { l.process.run(f) }) }

func (l processLoop) After(d time.Duration, f func()) (stop func()) {
	return l.loop.After(d, func() { l.process.run(f) })
}

// Conns returns the process's open connections, both inbound and outbound.
func (p *Process) Conns() []*Conn { return p.conns }

// Receiver is the client's end of a connection.
type Receiver interface {
	// Received is called with each response, including its size prefix.
	Received(c *Conn, frame []byte)
	// Closed is called once, when the connection is closed or breaks.
	Closed(c *Conn)
}

// Conn is a connection from a client process to a server process.
type Conn struct {
	// SlowReads, if set, returns how long to delay responses, to simulate a client that reads slowly.
	SlowReads func() time.Duration

	network        *Network
	client, server *Process
	receiver       Receiver
	session        server.Session
	requests       pipe
	responses      pipe
	slots          []*slot // unanswered requests, in order
	flushing       bool
	broken         bool
}

// Dial connects to the process at an address. It returns nil if no process accepts connections there, or if the route
// is cut in either direction.
func (p *Process) Dial(to peer.Address, r Receiver) *Conn {
	n, target := p.network, p.network.processes[to]
	if target == nil || target.dead || target.protocol == nil || !n.connects(p.Address.Host, to.Host) {
		return nil
	}
	c := &Conn{network: n, client: p, server: target, receiver: r}
	c.requests = pipe{conn: c, from: p, to: target, deliver: c.dispatch}
	c.responses = pipe{conn: c, from: target, to: p, deliver: c.receive}
	c.session = target.protocol.Open(server.Peer{Listener: "PLAINTEXT", LocalHost: to.Host, LocalPort: int(to.Port),
		RemoteHost: p.Address.Host, RemotePort: 1024 + len(target.conns)})
	p.conns, target.conns = append(p.conns, c), append(target.conns, c)
	return c
}

// Broken reports whether the connection is broken or closed.
func (c *Conn) Broken() bool { return c.broken }

// Client returns the process that opened the connection.
func (c *Conn) Client() *Process { return c.client }

// Send sends a request. The frame begins with its size prefix.
func (c *Conn) Send(frame []byte) {
	if c.broken {
		return
	}
	c.requests.send(frame[4:])
	if c.network.Loss > 0 && c.network.world.rand.IntN(1000) < c.network.Loss {
		c.network.world.Schedule(c.network.between(0, 5*time.Millisecond), c.Break)
	}
}

// Break drops the connection. Some of the requests in transit may still arrive, unless the route is cut. Both ends
// notice a little later.
func (c *Conn) Break() {
	if c.broken {
		return
	}
	n := c.network
	if !c.server.dead && !c.server.paused && !n.IsCut(c.client.Address.Host, c.server.Address.Host) {
		c.dispatch(c.requests.take(n.world.rand.IntN(c.requests.sent() + 1)))
	}
	c.end(n.between(0, 50*time.Millisecond))
}

// Close closes the connection gracefully: the server notices immediately.
func (c *Conn) Close() {
	if !c.broken {
		c.end(0)
	}
}

// end tears down the connection. The server notices after the given delay, and the client after the network latency.
func (c *Conn) end(noticed time.Duration) {
	c.broken = true
	c.requests.messages, c.responses.messages = nil, nil
	c.client.forget(c)
	c.server.forget(c)
	c.network.world.Schedule(noticed, func() {
		if !c.server.dead {
			c.session.Closed()
		}
	})
	c.network.world.Schedule(c.network.latency(c.server, c.client), func() {
		if !c.client.dead {
			c.receiver.Closed(c)
		}
	})
}

func (p *Process) forget(c *Conn) {
	for i, other := range p.conns {
		if other == c {
			p.conns = append(p.conns[:i:i], p.conns[i+1:]...) // Kill may be ranging over the old list
			return
		}
	}
}

// dispatch passes all requests that have arrived to the server, and then calls Drained once.
func (c *Conn) dispatch(frames [][]byte) {
	var err error
	for _, frame := range frames {
		s := &slot{conn: c}
		c.slots = append(c.slots, s)
		if err = c.session.Request(frame, s); err != nil {
			break
		}
	}
	if len(frames) == 0 {
		return
	}
	c.session.Drained()
	for _, frame := range frames {
		clear(frame) // the server must not use the frames after Drained
	}
	switch {
	case errors.Is(err, server.ErrNotReady):
		c.Break() // the server is still starting
	case err != nil:
		c.network.fail("%v rejects a request from %v: %v", c.server.Address, c.client.Address, err)
	}
}

// flush sends the responses that are ready, in request order.
func (c *Conn) flush() {
	for len(c.slots) > 0 && c.slots[0].done && !c.server.dead {
		s := c.slots[0]
		c.slots = c.slots[1:]
		frame, err := s.assemble()
		switch {
		case s.skipped || c.broken:
		case err != nil || s.aborted:
			c.Break()
		default:
			c.responses.send(frame)
		}
	}
}

func (c *Conn) receive(frames [][]byte) {
	for _, frame := range frames {
		if !c.broken {
			c.receiver.Received(c, frame)
		}
	}
}

// pipe is one direction of a connection.
type pipe struct {
	conn     *Conn
	from, to *Process
	messages []message // in transit, in order
	free     time.Time // when the last byte of the last queued message leaves the sender
	waiting  bool      // an event for the next arrival is scheduled
	deliver  func(frames [][]byte)
}

type message struct {
	sent    time.Time // when its last byte leaves the sender
	arrival time.Time
	frame   []byte
}

func (p *pipe) send(frame []byte) {
	n := p.conn.network
	now := n.world.now
	if p.free.Before(now) {
		p.free = now
	}
	if n.Bandwidth > 0 {
		p.free = p.free.Add(time.Duration(len(frame)) * time.Second / time.Duration(n.Bandwidth))
	}
	m := message{p.free, p.free.Add(n.latency(p.from, p.to)), frame}
	if n := len(p.messages); n > 0 && m.arrival.Before(p.messages[n-1].arrival) {
		m.arrival = p.messages[n-1].arrival
	}
	p.messages = append(p.messages, m)
	p.wait(m.arrival.Sub(now))
}

// sending reports whether a message is still leaving the sender, and the route is not cut.
func (p *pipe) sending() bool {
	n := p.conn.network
	return p.free.After(n.world.now) && !n.IsCut(p.from.Address.Host, p.to.Address.Host)
}

// sent returns the number of messages that have left the sender but have not yet arrived.
func (p *pipe) sent() (count int) {
	for _, m := range p.messages {
		if !m.sent.After(p.conn.network.world.now) {
			count++
		}
	}
	return count
}

func (p *pipe) wait(d time.Duration) {
	if !p.waiting {
		p.waiting = true
		p.conn.network.world.Schedule(d, p.arrive)
	}
}

// arrive delivers all messages that are due, unless the route is cut or the receiver is paused.
func (p *pipe) arrive() {
	p.waiting = false
	c := p.conn
	n := c.network
	cut := n.cuts[route{p.from.Address.Host, p.to.Address.Host}]
	switch {
	case c.broken || len(p.messages) == 0:
		return
	case p.to.dead || cut && n.world.rand.IntN(200) == 0:
		c.Break()
		return
	case cut || p.to.paused:
		p.wait(retransmit)
		return
	}
	arrived := 0
	for arrived < len(p.messages) && !p.messages[arrived].arrival.After(n.world.now) {
		arrived++
	}
	p.deliver(p.take(arrived))
	if len(p.messages) > 0 && !c.broken {
		p.wait(max(p.messages[0].arrival.Sub(n.world.now), 0))
	}
}

// take removes the first count messages, and returns their frames.
func (p *pipe) take(count int) (frames [][]byte) {
	for _, m := range p.messages[:count] {
		frames = append(frames, m.frame)
	}
	p.messages = p.messages[count:]
	return frames
}

// slot is a server.Slot.
type slot struct {
	conn                   *Conn
	done, skipped, aborted bool
	frame                  []byte
	splices                []wire.Splice
}

func (s *slot) Buffer() []byte { return nil }

func (s *slot) Send(frame []byte, splices []wire.Splice) {
	s.frame, s.splices = frame, splices
	s.finish()
}
func (s *slot) Reserve(int64) bool { return true }
func (s *slot) Exempt()            {}
func (s *slot) Skip()              { s.skipped = true; s.finish() }
func (s *slot) Abort()             { s.aborted = true; s.finish() }

func (s *slot) finish() {
	c := s.conn
	if s.done && !c.server.dead {
		c.network.fail("%v answers a request twice", c.server.Address)
	}
	s.done = true
	if c.flushing {
		return
	}
	wait := c.network.between(0, 50*time.Microsecond)
	if c.SlowReads != nil {
		wait = c.SlowReads()
	}
	c.flushing = true
	c.network.world.Schedule(wait, func() { c.flushing = false; c.flush() })
}

// assemble returns the response frame with its file ranges spliced in.
func (s *slot) assemble() (frame []byte, err error) {
	at := 0
	for _, p := range s.splices {
		frame = append(frame, s.frame[at:p.At]...)
		at = p.At
		part := make([]byte, p.Size)
		if n, failed := p.File.ReadAt(part, p.Position); n < p.Size && err == nil {
			err = failed
		}
		frame = append(frame, part...)
		p.Release()
	}
	return append(frame, s.frame[at:]...), err
}

type callsKey struct {
	to    peer.Address
	class peer.Class
}

// callConn is a connection for calls between nodes.
type callConn struct {
	conn    *Conn
	found   peer.Introduction // the node at the other end
	once    bool              // the connection ends after its first response
	pending []*call
	next    int32
}

type call struct {
	correlation int32
	request     kmsg.Request
	answered    func(kmsg.Response, error)
}

var errBroken = fmt.Errorf("%w: the connection broke", peer.ErrUnreachable)

// Call implements peer.Network.
func (p *Process) Call(to peer.Address, class peer.Class, request kmsg.Request, answered func(kmsg.Response, error)) {
	n := p.network
	key := callsKey{to, class}
	c := p.calls[key]
	if c != nil && !c.conn.broken && !c.once && p.judge(key, c.found) != peer.Keep {
		c.conn.Close()
	}
	if c == nil || c.conn.broken {
		var err error
		if c, err = p.connect(key); err != nil {
			delay := n.between(time.Millisecond, 200*time.Millisecond)
			if !n.connects(p.Address.Host, to.Host) {
				delay = peer.DialTimeout
			}
			n.world.Schedule(delay, func() {
				if !p.dead {
					answered(nil, fmt.Errorf("%w: %w: %w", peer.ErrUnreachable, peer.ErrNoConnection, err))
				}
			})
			return
		}
		p.calls[key] = c
	}
	c.next++
	one := &call{c.next, request, answered}
	c.pending = append(c.pending, one)
	c.conn.Send(wire.AppendRequest(nil, one.correlation, "node", request))
	// If the response does not arrive in time, the connection breaks, unless a large request or response is still being
	// transmitted.
	var check func()
	check = func() {
		switch {
		case !slices.Contains(c.pending, one):
		case c.conn.requests.sending() || c.conn.responses.sending():
			n.world.Schedule(time.Second, check)
		default:
			c.conn.Break()
		}
	}
	n.world.Schedule(peer.Timeout(class, request), check)
}

// ClientClass and the classes above it are for calls that stand for those of a Kafka client, which may reach any cluster.
const ClientClass peer.Class = 100

// VerifyWith implements peer.Verifiable. In the simulation, a greeting takes no time.
func (p *Process) VerifyWith(v peer.Verifier) { p.verifier = v }

func (p *Process) judge(key callsKey, found peer.Introduction) peer.Verdict {
	if p.verifier == nil || found == (peer.Introduction{}) {
		return peer.Keep
	}
	return p.verifier.Expect(key.to).Judge(key.class, found)
}

// connect resolves a name, and opens a connection unless the wrong node answers.
func (p *Process) connect(key callsKey) (*callConn, error) {
	c, to := &callConn{}, key.to
	if key.class < ClientClass {
		to = cmp.Or(p.network.stale[to], to)
	}
	if c.conn = p.Dial(to, c); c.conn == nil {
		return nil, fmt.Errorf("no listener at %s, or the route is cut", key.to)
	}
	other := c.conn.server.verifier
	if p.verifier == nil && other != nil && p.CheckSeed != nil {
		if err := p.CheckSeed(other.Introduce(key.to)); err != nil {
			c.conn.Close()
			return nil, err
		}
	}
	if p.verifier == nil || other == nil || key.class >= ClientClass {
		c.once = p.verifier == nil && to != key.to // a real node does not keep the connections with which it has joined
		return c, nil
	}
	c.found = other.Introduce(key.to)
	verdict := p.judge(key, c.found)
	var wrong error
	if verdict != peer.Keep {
		wrong = &peer.WrongNodeError{Expected: p.verifier.Expect(key.to), Found: c.found}
	}
	p.verifier.Dialled(key.to, wrong)
	if c.once = verdict == peer.UseOnce; verdict == peer.Drop {
		c.conn.Close()
		return nil, wrong
	}
	return c, nil
}

func (c *callConn) Received(_ *Conn, frame []byte) {
	one := c.pending[0]
	c.pending = c.pending[1:]
	response := one.request.ResponseKind()
	if err := wire.ReadResponse(frame[4:], one.correlation, response); err != nil {
		c.conn.network.fail("cannot read the response to %T: %v", one.request, err)
	}
	if c.once {
		c.conn.Close()
	}
	one.answered(response, nil)
}

func (c *callConn) Closed(*Conn) {
	pending := c.pending
	c.pending = nil
	for _, one := range pending {
		one.answered(nil, errBroken)
	}
}
