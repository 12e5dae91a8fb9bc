package controller

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// forwardServer is the node with the active controller. It answers forwarded requests with the current metadata offset,
// which increases continuously.
type forwardServer struct {
	world    *sim.World
	requests int
	slow     time.Duration // how long it takes to create topics
}

func (s *forwardServer) offset() int64                   { return int64(s.world.Now().Sub(sim.Epoch)) }
func (s *forwardServer) Open(server.Peer) server.Session { return s }
func (s *forwardServer) Drained()                        {}
func (s *forwardServer) Closed()                         {}

func (s *forwardServer) Request(frame []byte, slot server.Slot) error {
	h, err := wire.ParseHeader(frame)
	if err != nil {
		return err
	}
	request, err := wire.Decode(h.Key, h.Version, bytes.Clone(h.Body))
	if err != nil {
		return err
	}
	forwarded, err := wire.ParseHeader(request.(*wire.ForwardRequest).Frame)
	if err != nil {
		return err
	}
	s.requests++
	delay := time.Duration(0)
	if forwarded.Key == kmsg.CreateTopics.Int16() {
		delay = s.slow
	}
	response := &wire.ForwardResponse{Offset: s.offset()}
	s.world.Schedule(delay, func() { slot.Send(wire.AppendResponse(nil, h.Correlation, response), nil) })
	return nil
}

// newForwardingClient returns a client that forwards requests to the server s. *applied is the offset up to which the
// client's node has applied the metadata.
func newForwardingClient(t *testing.T) (c *Client, s *forwardServer, applied *int64) {
	world := sim.New(1)
	network := sim.NewNetwork(world, t.Errorf)
	s, applied = &forwardServer{world: world}, new(int64)
	active := network.Start(peer.Address{Host: "active", Port: 9092})
	active.Listen(s)
	own := network.Start(peer.Address{Host: "own", Port: 9092})
	c = NewClient(ClientOptions{Runtime: own, Node: 1, Network: own, Controller: New(Options{Runtime: own, Configs: testConfigs{}}),
		Leader:    func() (kafka.NodeID, peer.Address) { return 2, active.Address },
		Clustered: func() bool { return true }, Stuck: func() bool { return false },
		AfterOffset: func(offset int64, f func()) {
			*applied = max(*applied, offset)
			f()
		}})
	return c, s, applied
}

func TestBarriersShareRequests(t *testing.T) {
	c, s, applied := newForwardingClient(t)
	const callers = 1000
	answered := 0
	for range callers {
		s.world.Schedule(time.Duration(s.world.Rand().IntN(int(20*time.Millisecond))), func() {
			called := s.offset()
			c.Barrier(func(upToDate bool) {
				if !upToDate || *applied < called {
					t.Errorf("a barrier at offset %d got %t when offset %d was applied", called, upToDate, *applied)
				}
				answered++
			})
		})
	}
	s.world.Run(time.Second)
	if answered != callers {
		t.Errorf("%d of %d barriers were answered", answered, callers)
	}
	if s.requests > callers/10 {
		t.Errorf("%d barriers needed %d requests", callers, s.requests)
	}
}

func TestBarrierDoesNotWaitForSlowRequests(t *testing.T) {
	c, s, _ := newForwardingClient(t)
	s.slow = 10 * time.Second
	frame := wire.AppendRequest(nil, 0, "", kmsg.NewPtrCreateTopicsRequest())[4:]
	created := false
	c.Forward(Forward{Request: wire.ForwardRequest{Frame: frame}, Timeout: time.Minute}, func(kmsg.Response, error) { created = true })
	s.world.Run(time.Second)
	result := ""
	c.Barrier(func(upToDate bool) { result = fmt.Sprint(upToDate) })
	s.world.Run(time.Second)
	if result != "true" || created {
		t.Errorf("the barrier returned %q; topic created: %t", result, created)
	}
}

func TestBarrierFailsWithoutActiveController(t *testing.T) {
	c, s, _ := newForwardingClient(t)
	c.o.Leader = func() (kafka.NodeID, peer.Address) { return kafka.NoNode, peer.Address{} }
	answered := 0
	for range 5 { // the later barriers wait while the first request is in flight
		called := s.world.Now()
		c.Barrier(func(upToDate bool) {
			if took := s.world.Now().Sub(called); upToDate || took > 2*barrierTimeout {
				t.Errorf("a barrier returned %t after %v", upToDate, took)
			}
			answered++
		})
		s.world.Run(barrierTimeout / 3)
	}
	s.world.Run(time.Second)
	if answered != 5 {
		t.Errorf("%d of 5 barriers were answered", answered)
	}
}
