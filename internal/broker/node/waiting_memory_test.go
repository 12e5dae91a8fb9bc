package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// holdingSlot also notes what a request gives back, and whether it would queue for memory.
type holdingSlot struct {
	reservingSlot
	exempt, queues bool
}

func (s *holdingSlot) Exempt()            { s.exempt = true }
func (s *holdingSlot) Shrink(bytes int64) { s.reserved = min(s.reserved, bytes) }
func (s *holdingSlot) Reserve(bytes int64) bool {
	s.queues = s.queues || !s.exempt
	return s.reservingSlot.Reserve(bytes)
}

func TestWaitingFetchHoldsOnlyWhatItUses(t *testing.T) {
	c := nodetest.NewCluster(t, 1)
	h, name := c.Create(), strings.Repeat("t", 57)
	c.CreateTopic(h, name, 1)
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.MinBytes, fetch.MaxWaitMillis = 11, 1, 5000
	partitions := []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}
	for range 600 {
		fetch.Topics = append(fetch.Topics, kmsg.FetchRequestTopic{Topic: name, Partitions: partitions})
	}
	frame := wire.AppendRequest(nil, 1, "c", fetch)[4:]
	slot := &holdingSlot{reservingSlot: reservingSlot{response: make(chan []byte, 1)}}
	if err := h.Node().API.Open(server.Peer{}).Request(frame, slot); err != nil {
		t.Fatal(err)
	}
	c.World.Run(time.Second)
	if ratio := int(slot.reserved) / len(frame); len(slot.response) > 0 || ratio < 1 || ratio > 6 {
		t.Errorf("the request holds %d times its frame, and has %d responses", ratio, len(slot.response))
	}
}

func TestFirstFetchOfAFollowerDoesNotQueueForMemory(t *testing.T) {
	h := nodetest.NewCluster(t, 1).Create()
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.ReplicaState.ID = 18, 1
	for _, c := range []struct {
		id     string
		peer   server.Peer
		queues bool
	}{
		{wire.NodeClientID, server.Peer{}, false},
		{"consumer", server.Peer{}, true},
		{wire.NodeClientID, server.Peer{Listener: "SSL", TLS: true, User: "CN=alice"}, true},
	} {
		slot := &holdingSlot{reservingSlot: reservingSlot{response: make(chan []byte, 1)}}
		err := h.Node().API.Open(c.peer).Request(wire.AppendRequest(nil, 1, c.id, fetch)[4:], slot)
		if err != nil || slot.queues != c.queues {
			t.Errorf("%s of user %q: queues: %t, error: %v", c.id, c.peer.User, slot.queues, err)
		}
	}
}
