package server

// How the server applies backpressure.
//
// The simple way is Kafka's (KIP-72): count all requests in one pool, and stop reading when it is full. That bounds the memory, but
// it is unfair. Clients decide how long they hold memory: they upload slowly, poll for seconds, or do not read their responses. A
// few dozen of them fill the pool, and every other client waits for their networks.
//
// So the server keeps two kinds of memory apart, by whose move it is:
//
//   - Config.Memory holds requests that this node is working on. It comes back soon, so it is worth waiting for.
//   - Config.BusyClients holds what comes back only when a client acts: slow uploads, waiting fetches, unread responses, socket
//     buffers, and the connections themselves. A client that keeps the node waiting moves there, and then waits only for its like.
//
// Each pool is divided into the shares that the table below lists. A share has a guarantee, borrows what the others leave, and has a
// fair queue (see memory.Share). Memory is charged before it is allocated. A request that gets none stays in its socket, where TCP's
// flow control slows the client. Produce requests have shares of their own, so they never wait for memory that other requests hold.
//
// A request takes memory in a fixed order: its frame, then its work (a decoded form, a copy, a response), and then decompression. It
// never waits for an earlier stage, and a share always admits one of the requests that hold it. So some request can always finish.
//
// The other files have the parts of this scheme:
//
//   - input.go chooses the buffer for a request, and upload.go moves it to the slow clients' share if it arrives late.
//   - reserve.go charges a request's work, and moves a waiting fetch to its share.
//   - unread.go charges what a response takes until the client has read it.
//   - window.go sizes the kernel's receive buffers.
//   - shortage.go closes connections when waiting cannot help, and report.go says who holds the memory.
//   - hangup.go keeps the writes of a client that has left.

import (
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/memory"
)

// use is what a connection holds memory for. Each has a share.
type use uint8

const (
	noUse use = iota

	readAhead         // read buffers, which are optional
	smallProduceFrame // up to smallRequest bytes
	produceFrame
	otherFrame
	produceWork // copies of batches
	otherWork   // decoded requests, and responses that are being built

	slowUpload
	pausedUpload // the received part of a request that waits for slowUpload
	hugeUpload   // a request that is too large for the shares of frames
	waitingFetch
	activeFetch // of a consumer that has lately got records, if waitingFetch is full
	quickSend   // of a client that has read its last large response at once
	slowSend
	sendBuffer // optional, like readAhead
	unreadResponse
	queuedInput // what the kernel holds of a request that waits for memory
	receiveBuffer
	nodeTraffic // all requests of other nodes, as far as they fit
	connection  // the connection itself, and its small requests

	uses
)

// purposes completes "N bytes for …" in a report.
var purposes = [uses]string{
	readAhead: "requests", smallProduceFrame: "requests", produceFrame: "requests", otherFrame: "requests",
	produceWork: "requests", otherWork: "requests", queuedInput: "requests",
	slowUpload: "slow uploads", pausedUpload: "slow uploads", hugeUpload: "very large requests",
	waitingFetch: "waiting fetches", activeFetch: "waiting fetches",
	quickSend: "unread responses", slowSend: "unread responses", sendBuffer: "unread responses", unreadResponse: "unread responses",
	receiveBuffer: "receive buffers", nodeTraffic: "replication", connection: "connections",
}

// shares has the share of each use.
type shares [uses]*memory.Share

func newShares(c Config) shares {
	work, clients := c.Memory, c.BusyClients
	return shares{
		readAhead:         work.NewShare(memory.Terms{Ceiling: 35}),
		smallProduceFrame: work.NewShare(memory.Terms{Guarantee: 10, Ceiling: 50}),
		produceFrame:      work.NewShare(memory.Terms{Guarantee: 20, Ceiling: 100}),
		otherFrame:        work.NewShare(memory.Terms{Guarantee: 5, Ceiling: 25}),
		produceWork:       work.NewShare(memory.Terms{Guarantee: 10, Ceiling: 100}),
		otherWork:         work.NewShare(memory.Terms{Guarantee: 10, Ceiling: 100, Output: c.Responses, Ungated: ordinaryWork}),

		// Requests follow queued.max.request.bytes wherever they are.
		slowUpload:   clients.NewShare(memory.Terms{Guarantee: 25, Ceiling: 150, Base: work}),
		waitingFetch: clients.NewShare(memory.Terms{Guarantee: 5, Ceiling: 250, Base: work}),
		activeFetch:  clients.NewShare(memory.Terms{Guarantee: 15, Ceiling: 100, Base: work}),
		nodeTraffic:  clients.NewShare(memory.Terms{Guarantee: 25, Ceiling: 200, Base: work}),

		hugeUpload:    clients.NewShare(memory.Terms{Ceiling: 50}),
		quickSend:     clients.NewShare(memory.Terms{Guarantee: 3, Ceiling: 15}),
		slowSend:      clients.NewShare(memory.Terms{Guarantee: 10, Ceiling: 100}),
		sendBuffer:    clients.NewShare(memory.Terms{Ceiling: 50, Base: work}),
		receiveBuffer: clients.NewShare(memory.Terms{Guarantee: 25, Ceiling: 100, Base: c.SocketBuffers}),

		// These exist already when they are charged. The guarantee keeps borrowers from filling the pool.
		pausedUpload:   clients.NewShare(memory.Terms{}),
		queuedInput:    clients.NewShare(memory.Terms{Guarantee: 12}),
		unreadResponse: clients.NewShare(memory.Terms{}),
		connection:     clients.NewShare(memory.Terms{}),
	}
}

const (
	// smallRequest is the work that a request may take without asking a share, and what a connection may have pending while memory is
	// short.
	smallRequest = 64 << 10
	// ordinaryWork is enough for a fetch or a commit of a thousand partitions. Such requests do not wait for slow readers.
	ordinaryWork = 256 << 10
	// countingStep is how much a connection's small requests or its responses must change before the pool is updated. Updating it
	// for every change would make every response slower.
	countingStep = 16 << 10
	// connectionBytes is the measured size of an idle connection, with its goroutine and its socket. TLS adds tlsBytes for its
	// keys, and a buffer for the largest record so far.
	connectionBytes = 12 << 10
	tlsBytes        = 10 << 10
	// hangUpInterval is how often a waiting read checks that its client is still there.
	hangUpInterval = time.Second
)

// grant is memory that has been taken from a share. The zero value holds nothing.
type grant struct {
	use   use
	bytes int64
}

// account tracks the memory that one connection holds.
type account struct {
	bytes   [uses]atomic.Int64
	exempt  atomic.Bool  // the client is another node
	waiting atomic.Int32 // how many of its goroutines wait for memory

	own int64 // what is charged for the connection itself; used by the reading goroutine only
	// What is charged for small requests and for responses; see countingStep. Guarded by conn.mu.
	requests, responses int64
}

// total returns all that the connection holds.
func (a *account) total() (bytes int64) {
	for u := range a.bytes {
		bytes += a.bytes[u].Load()
	}
	return bytes
}

// charge counts memory that the connection has in any case. A negative value releases it.
func (c *conn) charge(u use, bytes int64) {
	if bytes == 0 {
		return
	}
	c.held.bytes[u].Add(bytes)
	c.server.shares[u].Add(bytes)
	if bytes > 0 && c.server.isCrowded() {
		c.server.memoryShort()
	}
}

func (c *conn) release(g *grant) {
	c.charge(g.use, -g.bytes)
	*g = grant{}
}

// granted notes memory that a share has given to the connection.
func (c *conn) granted(u use, bytes int64) grant {
	c.held.bytes[u].Add(bytes)
	return grant{u, bytes}
}

// tryTake takes memory unless that would mean waiting. Other nodes use their own share first, because the cluster depends on them.
// Any client can claim to be a node, so that share has a ceiling too.
func (c *conn) tryTake(u use, bytes int64) (g grant, ok bool) {
	if c.held.exempt.Load() && c.server.shares[nodeTraffic].TryTake(bytes) {
		return c.granted(nodeTraffic, bytes), true
	}
	if c.server.shares[u].TryTake(bytes) {
		return c.granted(u, bytes), true
	}
	return grant{}, false
}

// await waits until a claim is granted. It reports false if the connection has been closed, or if the claim is for a read and the
// client has hung up. The caller must not hold mu.
func (c *conn) await(u use, claim *memory.Claim, isRead bool) (g grant, ok bool) {
	c.held.waiting.Add(1)
	defer c.held.waiting.Add(-1)
	share := c.server.shares[u]
	granted := make(chan struct{})
	claim.Since, claim.Granted = time.Now(), func() { close(granted) }
	share.Enqueue(claim)
	c.server.memoryShort()
	var checks <-chan time.Time
	if isRead {
		ticker := time.NewTicker(hangUpInterval)
		defer ticker.Stop()
		checks = ticker.C
	}
	for isWanted := true; isWanted; {
		select {
		case <-granted:
			return c.granted(u, claim.Bytes), true
		case <-c.done:
			isWanted = false
		case <-checks:
			isWanted = !c.socket.hasHungUp()
		}
	}
	if !share.Cancel(claim) {
		return c.granted(u, claim.Bytes), true
	}
	return grant{}, false
}

// bufferSizer is a TLS connection that knows the size of its buffer for records. That buffer grows, and never shrinks.
type bufferSizer interface{ BufferSize() int }

// chargeItself updates the charge for the connection itself.
func (c *conn) chargeItself() {
	own := int64(connectionBytes)
	if c.tls != nil {
		own += tlsBytes + int64(c.tls.BufferSize())
	}
	c.charge(connection, own-c.held.own)
	c.held.own = own
}

// chargePending updates the charges for small requests and for responses. The caller holds mu.
func (c *conn) chargePending() {
	c.charge(connection, step(&c.held.requests, c.retained))
	change := step(&c.held.responses, int64(c.queued))
	if change > 0 && change == c.held.responses {
		c.noteSending()
	}
	c.charge(unreadResponse, change)
	c.server.config.Responses.Add(change)
}

// step returns by how much a charge changes, and applies that. It ignores changes below countingStep, unless nothing is left.
func step(charged *int64, now int64) (change int64) {
	change = now - *charged
	if isSmall := change < countingStep && change > -countingStep; isSmall && now != 0 {
		return 0
	}
	*charged = now
	return change
}

// mayGrow reports whether the connection may have more than a few small requests and responses pending.
func (c *conn) mayGrow() bool {
	responses := c.server.config.Responses
	if c.held.exempt.Load() {
		return responses.Free() >= -responses.Limit()
	}
	return responses.Free() >= 0 && c.server.excess() <= 0
}

// WaitingForMemory returns the number of requests and responses that wait for memory.
func (s *Server) WaitingForMemory() (count int) {
	for _, share := range s.shares[noUse+1:] {
		count += share.Waiting()
	}
	return count
}

// KernelBytes estimates how much of the charged memory is in the kernel's socket buffers, and not on the heap.
func (s *Server) KernelBytes() int64 {
	sends := s.shares[quickSend].Used() + s.shares[slowSend].Used()
	return s.shares[queuedInput].Used() + s.shares[receiveBuffer].Used() + sends*3/4
}
