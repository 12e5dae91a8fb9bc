package api

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

func TestSessionsWithTLS(t *testing.T) {
	world := sim.New(1)
	a := New(Options{Runtime: world, Node: 1, Image: metadata.Empty, Replicas: replica.New(replica.Options{Runtime: world, Node: 1})})
	for user, want := range map[string]auth.Principal{"": auth.Anonymous, "CN=alice": {Type: "User", Name: "CN=alice"}} {
		s := a.Open(server.Peer{Listener: "SSL", TLS: true, User: user}).(*session)
		if s.principal != want {
			t.Errorf("%q: %v", user, s.principal)
		}
		if user != "" {
			s.peer.TLS = false // simulate a client that has logged in without TLS
		}
		// With TLS, a peer may send these requests only if its certificate identifies it as a node.
		for _, r := range []kmsg.Request{&wire.JoinClusterRequest{}, kmsg.NewPtrBrokerRegistrationRequest()} {
			err := s.Request(wire.AppendRequest(nil, 0, "", r)[4:], nil)
			if err == nil || !strings.Contains(err.Error(), "inter-node API") {
				t.Errorf("%T: %v", r, err)
			}
		}
	}
}

// countingSlot is a server.Slot that records how the request was treated.
type countingSlot struct {
	frame    []byte
	exempt   bool
	reserved int64
}

func (*countingSlot) Buffer() []byte                       { return nil }
func (s *countingSlot) Reserve(bytes int64) bool           { s.reserved += bytes; return true }
func (s *countingSlot) Exempt()                            { s.exempt = true }
func (*countingSlot) Skip()                                {}
func (*countingSlot) Abort()                               {}
func (s *countingSlot) Send(frame []byte, _ []wire.Splice) { s.frame = frame }

// With TLS, a client cannot claim to be a node in order to read uncommitted records or to use more memory.
func TestClientsCannotPretendToBeNodes(t *testing.T) {
	delta := metadata.Empty().Delta()
	delta.Replay(5, &metadata.RegisterBroker{Broker: metadata.Broker{ID: 2, Epoch: 5}})
	image := delta.Image()
	world := sim.New(1)
	a := New(Options{Runtime: world, Node: 1, Image: func() *metadata.Image { return image }, Replicas: replica.New(replica.Options{Runtime: world, Node: 1})})
	s := a.Open(server.Peer{Listener: "SSL", TLS: true, User: "CN=alice"}).(*session)

	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.ReplicaState.ID, fetch.ReplicaState.Epoch = 15, 2, 5
	fetch.Topics = []kmsg.FetchRequestTopic{{Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	markers := kmsg.NewPtrWriteTxnMarkersRequest()
	markers.Version = 1
	for _, request := range []kmsg.Request{fetch, markers} {
		slot := &countingSlot{}
		if err := s.Request(wire.AppendRequest(nil, 0, "", request)[4:], slot); err != nil {
			t.Fatal(err)
		}
		if slot.exempt || slot.reserved == 0 || slot.frame == nil {
			t.Errorf("%T: %+v", request, slot)
		}
	}
	if s.follower != nil {
		t.Error("the client was treated as a follower")
	}
}
