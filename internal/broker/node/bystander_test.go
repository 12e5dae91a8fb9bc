package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// stuckSlot stops a handler at its response, as a slow disk would before it.
type stuckSlot struct {
	reservingSlot
	reached, released chan struct{}
}

func (s *stuckSlot) Buffer() []byte {
	close(s.reached)
	<-s.released
	return nil
}

func TestLargeRequestDoesNotWaitForAnothersHandler(t *testing.T) {
	n := newServingNode(t)
	lookup := &kmsg.ListOffsetsRequest{Version: 7, Topics: []kmsg.ListOffsetsRequestTopic{{Topic: strings.Repeat("t", 2000)}}}
	send := func(slot server.Slot) {
		if err := n.API.Open(server.Peer{}).Request(wire.AppendRequest(nil, 1, "c", lookup)[4:], slot); err != nil {
			t.Error(err)
		}
	}
	stuck := &stuckSlot{reservingSlot{response: make(chan []byte, 1)}, make(chan struct{}), make(chan struct{})}
	defer close(stuck.released)
	go send(stuck)
	<-stuck.reached
	bystander := &reservingSlot{response: make(chan []byte, 1)}
	go send(bystander)
	select {
	case <-bystander.response:
	case <-time.After(time.Minute):
		t.Fatal("the request waits for that of another client")
	}
}
