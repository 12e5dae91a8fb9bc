package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// reservingSlot is a server.Slot that counts the memory that is reserved before the response is sent.
type reservingSlot struct {
	short    bool // memory is short, so Reserve fails
	reserved int64
	response chan []byte // receives the response, or nil if the connection is closed instead
}

func (*reservingSlot) Buffer() []byte                       { return nil }
func (*reservingSlot) Exempt()                              {}
func (s *reservingSlot) Skip()                              { s.response <- nil }
func (s *reservingSlot) Abort()                             { s.response <- nil }
func (s *reservingSlot) Send(frame []byte, _ []wire.Splice) { s.response <- frame }
func (s *reservingSlot) Reserve(bytes int64) bool {
	s.reserved += bytes
	return !s.short || bytes < 1<<10 // Reserve always succeeds for small sizes
}

// newSession starts a node, and opens a session on it.
func newSession(t *testing.T) server.Session {
	return newServingNode(t).API.Open(server.Peer{Listener: "PLAINTEXT"})
}

func newServingNode(t *testing.T) *node.Node {
	n, err := node.Open(node.Options{Runtime: loop.Real(), FS: vfs.OS(false), Dir: t.TempDir(), Config: config.Static{},
		Advertised: func(server.Peer) (string, int32) { return "127.0.0.1", 9092 }})
	if err != nil {
		t.Fatal(err)
	}
	ready := make(chan struct{})
	n.Start(func() { close(ready) })
	<-ready
	t.Cleanup(func() {
		stopped := make(chan error)
		n.Stop(func(err error) { stopped <- err })
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
	return n
}

// openSession calls newSession, and returns a function that sends a request in that session. The function returns the
// response, or nil if the connection is closed instead.
func openSession(t *testing.T) (send func(kmsg.Request, *reservingSlot) []byte) {
	session := newSession(t)
	return func(req kmsg.Request, slot *reservingSlot) []byte {
		slot.response = make(chan []byte, 1)
		if err := session.Request(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)[4:], slot); err != nil {
			t.Fatal(err)
		}
		session.Drained()
		return <-slot.response
	}
}

func TestOversizedRequestIsRejectedByItsHeader(t *testing.T) {
	session := newSession(t).(server.SizeLimiter)
	header := func(req kmsg.Request) []byte { return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)[4:] }
	if err := session.CheckSize(header(kmsg.NewPtrListOffsetsRequest()), 1<<20); err != nil {
		t.Errorf("a ListOffsets request of 1 MiB: %v", err)
	}
	if err := session.CheckSize(header(kmsg.NewPtrListOffsetsRequest()), 50<<20); err == nil {
		t.Error("a ListOffsets request of 50 MiB was accepted")
	}
	if err := session.CheckSize([]byte{0x7f, 0, 0, 0}, 50<<20); err == nil {
		t.Error("a request of 50 MiB for an unknown API was accepted")
	}
	if err := session.CheckSize(header(kmsg.NewPtrProduceRequest()), 50<<20); err != nil {
		t.Errorf("a Produce request of 50 MiB: %v", err)
	}
}

// A partition may hold transactional batches for seconds, until the coordinator has confirmed their transaction. The
// node must therefore reserve memory for these batches.
func TestTransactionalBatchesReserveMemory(t *testing.T) {
	send := openSession(t)
	produce := kmsg.NewPtrProduceRequest()
	produce.Version, produce.Acks, produce.TransactionID = 9, -1, kmsg.StringPtr("x")
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.Partitions = "t", []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, 100_000)}}
	produce.Topics = append(produce.Topics, topic)
	slot := &reservingSlot{}
	if frame := send(produce, slot); frame == nil || slot.reserved < 100_000 {
		t.Errorf("reserved %d bytes for a request of 100,000", slot.reserved)
	}
	if frame := send(produce, &reservingSlot{short: true}); frame != nil {
		t.Error("got a response although memory is short")
	}
}

// Responses that list all groups or all offsets can be large, so their memory must be reserved before they are built.
func TestLargeGroupResponsesReserveMemory(t *testing.T) {
	send := openSession(t)
	call := func(req kmsg.Request) kmsg.Response {
		resp := req.ResponseKind()
		resp.SetVersion(req.GetVersion())
		if err := resp.ReadFrom(send(req, &reservingSlot{})[8:]); err != nil {
			t.Fatal(err)
		}
		return resp
	}

	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version = 4
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "t", 20, 1
	create.Topics = append(create.Topics, topic)
	call(create)
	find := kmsg.NewPtrFindCoordinatorRequest() // creates __consumer_offsets
	find.Version, find.CoordinatorKey = 2, "g"
	call(find)
	for i := range 300 {
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Version, commit.Group, commit.Generation = 7, fmt.Sprint("g", i), -1
		offsets := kmsg.NewOffsetCommitRequestTopic()
		offsets.Topic = "t"
		for number := range topic.NumPartitions {
			offset := kmsg.NewOffsetCommitRequestTopicPartition()
			offset.Partition, offset.Metadata = number, kmsg.StringPtr(strings.Repeat("x", 4000))
			if offsets.Partitions = append(offsets.Partitions, offset); i > 0 {
				break
			}
		}
		commit.Topics = append(commit.Topics, offsets)
		for call(commit).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode != 0 { // the coordinator is loading
			time.Sleep(time.Millisecond)
		}
	}

	list := kmsg.NewPtrListGroupsRequest()
	list.Version = 2
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Version, fetch.Group, fetch.Topics = 5, "g0", nil
	for _, req := range []kmsg.Request{list, fetch} {
		slot := &reservingSlot{}
		frame := send(req, slot)
		if len(frame) < 2000 || slot.reserved < 64<<10 || slot.reserved < int64(len(frame)) {
			t.Errorf("%T: reserved %d bytes for a response of %d", req, slot.reserved, len(frame))
		}
		if frame := send(req, &reservingSlot{short: true}); frame != nil {
			t.Errorf("%T: got a response of %d bytes although memory is short", req, len(frame))
		}
	}
}
