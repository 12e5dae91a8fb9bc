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
	exempt, queues, cannotPark bool
}

func (s *holdingSlot) Exempt() { s.exempt = true }
func (s *holdingSlot) Park(bytes int64, _ bool) bool {
	if !s.cannotPark {
		s.reserved = bytes
	}
	return !s.cannotPark
}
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

func TestFetchWithoutMemoryToWaitInReturnsButDoesNotSpin(t *testing.T) {
	c := nodetest.NewCluster(t, 1)
	h := c.Create()
	c.CreateTopic(h, "idle", 100)
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.MinBytes, fetch.MaxWaitMillis, fetch.SessionEpoch = 11, 1, 5000, -1
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "idle"}}
	for number := range int32(100) {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition = number
		fetch.Topics[0].Partitions = append(fetch.Topics[0].Partitions, partition)
	}
	frame := wire.AppendRequest(nil, 1, "c", fetch)[4:]
	slot := &holdingSlot{reservingSlot: reservingSlot{response: make(chan []byte, 1)}, cannotPark: true}
	session := h.Node().API.Open(server.Peer{})
	if err := session.Request(frame, slot); err != nil || len(slot.response) == 0 {
		t.Fatalf("the request has no response, and the error %v", err)
	}
	throttler := session.(server.Throttler)
	metadata := wire.AppendRequest(nil, 2, "c", kmsg.NewPtrMetadataRequest())[4:]
	if next, other := throttler.DelayStart(frame[:100]), throttler.Delay(metadata); next != 500*time.Millisecond || other != 0 {
		t.Errorf("the next fetch waits for %v, and another request for %v", next, other)
	}
	c.World.Run(time.Second)
	if next := throttler.Delay(frame); next != 0 {
		t.Errorf("the next fetch still waits for %v", next)
	}
}

func TestServerLearnsTheKindOfARequestFromItsStart(t *testing.T) {
	inspector := nodetest.NewCluster(t, 1).Create().Node().API.Open(server.Peer{}).(server.Inspector)
	topics := make([]kmsg.ProduceRequestTopic, 100)
	for _, c := range []struct {
		request kmsg.Request
		want    server.Kind
	}{
		{&kmsg.ProduceRequest{Version: 7, Acks: 0, Topics: topics}, server.UnacknowledgedProduce},
		{&kmsg.ProduceRequest{Version: 12, Acks: 0, Topics: topics}, server.UnacknowledgedProduce},
		{&kmsg.ProduceRequest{Version: 12, Acks: -1, Topics: topics}, server.Produce},
		{&kmsg.FetchRequest{Version: 12}, server.Read},
		{&kmsg.OffsetCommitRequest{Version: 8, Group: "a-long-name"}, server.Write},
		{&kmsg.ShareFetchRequest{Version: 1}, server.Write}, // it carries acknowledgements
	} {
		if kind, id := inspector.Inspect(wire.AppendRequest(nil, 1, "c", c.request)[4:][:20]); kind != c.want || string(id) != "c" {
			t.Errorf("%T: got the kind %d and the client id %q, want %d", c.request, kind, id, c.want)
		}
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
