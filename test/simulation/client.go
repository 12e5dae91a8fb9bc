package simulation

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// client is the common base of all simulated clients. It keeps a connection to each node, and replaces broken
// ones.
type client struct {
	sim         *simulation
	name        string
	conns       map[*host]*conn
	formatter   *kmsg.RequestFormatter
	correlation int32
	silent      bool  // it sends no more requests
	from        *conn // the connection on which the current response arrived
}

// call is a request that the node has not answered yet.
type call struct {
	correlation int32
	request     kmsg.Request
	done        func(kmsg.Response)
	stopTimeout func()
}

func newClient(s *simulation, name string) *client {
	c := &client{sim: s, name: name, conns: map[*host]*conn{}, formatter: kmsg.NewRequestFormatter(kmsg.FormatterClientID(name))}
	s.allClients = append(s.allClients, c)
	return c
}

func (c *client) String() string { return c.name }

// connect returns a connection to a node, or nil if the node is not reachable.
func (c *client) connect(to *host) *conn {
	if old := c.conns[to]; old != nil && !old.Broken() {
		return old
	}
	c.conns[to] = to.dial(c)
	return c.conns[to]
}

// callAny sends a request to a random node. See call.
func (c *client) callAny(request kmsg.Request, version int16, done func(kmsg.Response)) {
	c.call(c.sim.anyHost(), request, version, done)
}

// call sends a request to a node. It calls done with the response, or with nil if no response arrives. In that case,
// the node may still have handled the request.
func (c *client) call(to *host, request kmsg.Request, version int16, done func(kmsg.Response)) {
	if c.silent {
		return
	}
	conn := c.connect(to)
	if conn == nil {
		c.sim.after(c.sim.between(5*time.Millisecond, 200*time.Millisecond), func() { done(nil) })
		return
	}
	k := &call{request: request, done: done}
	k.correlation = c.send(conn, request, version)
	conn.pending = append(conn.pending, k)
	k.stopTimeout = c.sim.after(15*time.Second, func() {
		c.sim.logf("%s: no response to %s", c.name, kmsg.NameForKey(request.Key()))
		conn.Break()
	})
}

// send sends a request without waiting for a response.
func (c *client) send(to *conn, request kmsg.Request, version int16) (correlation int32) {
	request.SetVersion(version)
	c.correlation++
	frame := c.formatter.AppendRequest(nil, request, c.correlation)
	if m := c.sim.bug(); m != nil && m.ClientRequest != nil {
		frame = m.ClientRequest(frame)
	}
	to.Send(frame)
	return c.correlation
}

// received handles a response. The response must belong to the oldest pending request.
func (c *client) received(from *conn, frame []byte) {
	c.sim.expect(len(frame) >= 8 && int(binary.BigEndian.Uint32(frame)) == len(frame)-4,
		"%s: a response of %d bytes has the wrong size prefix", c.name, len(frame))
	c.sim.expect(len(from.pending) > 0, "%s: a response without a request", c.name)
	k := from.pending[0]
	from.pending = from.pending[1:]
	k.stopTimeout()
	c.sim.expect(int32(binary.BigEndian.Uint32(frame[4:])) == k.correlation, "%s: responses out of order", c.name)
	body := frame[8:]
	response := k.request.ResponseKind()
	if response.IsFlexible() && response.Key() != wire.KeyAPIVersions {
		body = body[1:]
	}
	err := response.ReadFrom(body)
	c.sim.expect(err == nil,
		"%s: parse the response to %s version %d: %v",
		c.name, kmsg.NameForKey(k.request.Key()), k.request.GetVersion(), err)
	c.from = from
	k.done(response)
}

// closed fails the pending calls on a broken connection by calling done with nil for each.
func (c *client) closed(broken *conn) {
	pending := broken.pending
	broken.pending = nil
	for _, k := range pending {
		k.stopTimeout()
		k.done(nil)
	}
}

// disconnect breaks all of the client's connections.
func (c *client) disconnect() {
	for _, h := range c.sim.hosts {
		if conn := c.conns[h]; conn != nil {
			conn.Break()
		}
	}
}

// retry calls f after a short backoff.
func (c *client) retry(f func()) {
	c.sim.after(c.sim.between(2*time.Millisecond, 100*time.Millisecond), f)
}

// retriable reports whether a client should retry a request after an error.
func retriable(code kafka.ErrorCode) bool {
	switch code {
	case kafka.NotLeaderOrFollower, kafka.KafkaStorageError, kafka.LeaderNotAvailable, kafka.RequestTimedOut, kafka.CoordinatorLoadInProgress,
		kafka.CoordinatorNotAvailable, kafka.NotCoordinator, kafka.NotController, kafka.OffsetNotAvailable, kafka.NotEnoughReplicas,
		kafka.NetworkException, kafka.UnknownLeaderEpoch, kafka.FencedLeaderEpoch, kafka.UnknownTopicOrPartition, kafka.UnknownTopicID:
		return true
	}
	return false
}

// tooFewBrokers reports whether an error means that too few brokers are running or in sync.
func tooFewBrokers(code kafka.ErrorCode) bool {
	return code == kafka.InvalidReplicationFactor || code == kafka.NotEnoughReplicasAfterAppend || code == kafka.InvalidReplicaAssignment
}

// expectError fails the run unless the error is one that a fault can cause.
func (c *client) expectError(code int16, request string, args ...any) {
	e := kafka.ErrorCode(code)
	c.sim.expect(retriable(e) || c.sim.multiNode() && tooFewBrokers(e),
		"%s: %s: unexpected error %v", c.name, fmt.Sprintf(request, args...), e)
}

// expectEventually checks the effect of an acknowledged change. ok says whether the client sees the change. With a
// single node, the run fails if ok is false. In a cluster, changes take time to propagate between nodes,
// so expectEventually returns false and calls tryAgain later. If the change never arrives, the client does not finish,
// which fails the run.
func (c *client) expectEventually(ok bool, tryAgain func(), format string, args ...any) bool {
	if !ok && c.sim.multiNode() {
		c.sim.count("stale reads of metadata", 1)
		c.retry(tryAgain)
		return false
	}
	c.sim.expect(ok, format, args...)
	return true
}
