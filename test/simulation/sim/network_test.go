package sim

import (
	"encoding/binary"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// echo is a server that echoes each request back.
type echo struct {
	received []byte // one byte for each request
	closed   bool
}

func (e *echo) Open(server.Peer) server.Session { return e }
func (e *echo) Drained()                        {}
func (e *echo) Closed()                         { e.closed = true }
func (e *echo) Request(frame []byte, s server.Slot) error {
	e.received = append(e.received, frame[0])
	s.Send(slices.Clone(frame), nil)
	return nil
}

// client records the responses received on a connection.
type client struct {
	received []byte
	closed   bool
}

func (c *client) Received(_ *Conn, frame []byte) { c.received = append(c.received, frame[0]) }
func (c *client) Closed(*Conn)                   { c.closed = true }

type connection struct {
	*Conn
	world    *World
	network  *Network
	from, to *Process
	client   *client
	server   *echo
	sent     []byte
}

func newConnection(t *testing.T) *connection {
	t.Helper()
	w := New(1)
	n := NewNetwork(w, t.Errorf)
	c := &connection{world: w, network: n, client: &client{}, server: &echo{}}
	c.from = n.Start(peer.Address{Host: "client", Port: 1})
	c.to = n.Start(peer.Address{Host: "server", Port: 1})
	c.to.Listen(c.server)
	if c.Conn = c.from.Dial(c.to.Address, c.client); c.Conn == nil {
		t.Fatal("cannot connect")
	}
	return c
}

// send sends n requests, numbered consecutively across calls.
func (c *connection) send(n int) {
	for range n {
		number := byte(len(c.sent))
		c.sent = append(c.sent, number)
		c.Send(append(binary.BigEndian.AppendUint32(nil, 1), number))
	}
}

// expect advances the clock and checks how many requests and responses have arrived, in order.
func (c *connection) expect(t *testing.T, requests, responses int) {
	t.Helper()
	c.world.Run(100 * time.Millisecond)
	if !slices.Equal(c.server.received, c.sent[:requests]) {
		t.Errorf("the server got requests %v, want %v", c.server.received, c.sent[:requests])
	}
	if !slices.Equal(c.client.received, c.sent[:responses]) {
		t.Errorf("the client got responses %v, want %v", c.client.received, c.sent[:responses])
	}
}

func TestNetworkDeliversInOrder(t *testing.T) {
	c := newConnection(t)
	c.send(100)
	c.expect(t, 100, 100)
}

func TestCutStopsOneDirection(t *testing.T) {
	c := newConnection(t)
	c.network.Cut("server", "client", true)
	c.send(5)
	c.expect(t, 5, 0)
	if c.from.Dial(c.to.Address, &client{}) != nil {
		t.Error("connected even though the return route is cut")
	}
	c.network.Cut("server", "client", false)
	c.expect(t, 5, 5)
}

func TestRequestsDoNotCrossCutRouteWhenConnectionBreaks(t *testing.T) {
	c := newConnection(t)
	c.network.Cut("client", "server", true)
	c.send(100)
	c.Break()
	c.expect(t, 0, 0)
}

func TestBandwidthIsLimited(t *testing.T) {
	c := newConnection(t)
	c.network.Bandwidth = 25 // each message is one byte, so it takes 40 ms
	c.send(5)
	c.expect(t, 2, 1)
	c.expect(t, 4, 3)
	c.expect(t, 5, 5)
}

func TestCallToUnreachableHostTimesOut(t *testing.T) {
	c := newConnection(t)
	c.network.Cut("server", "client", true)
	start, took := c.world.Now(), time.Duration(0)
	c.from.Call(c.to.Address, peer.Control, &wire.ForwardRequest{}, func(_ kmsg.Response, err error) {
		if took = c.world.Now().Sub(start); !errors.Is(err, peer.ErrNoConnection) {
			t.Errorf("failed with %v", err)
		}
	})
	c.world.Run(time.Minute)
	if took != peer.DialTimeout {
		t.Errorf("the call failed after %v, want %v", took, peer.DialTimeout)
	}
}

func TestPausedProcessGetsRequestsLater(t *testing.T) {
	c := newConnection(t)
	c.to.Pause()
	c.send(5)
	c.expect(t, 0, 0)
	if c.Broken() {
		t.Error("the pause broke the connection")
	}
	c.to.Resume()
	c.expect(t, 5, 5)
}

func TestKillBreaksConnections(t *testing.T) {
	c := newConnection(t)
	c.send(1)
	c.expect(t, 1, 1)
	c.to.Kill()
	c.world.Run(time.Second)
	if !c.Broken() || !c.client.closed {
		t.Error("the client did not notice that the server was killed")
	}
	if c.server.closed {
		t.Error("Closed was called on a session in the killed process")
	}
	if c.from.Dial(c.to.Address, &client{}) != nil {
		t.Error("connected to a dead process")
	}
}
