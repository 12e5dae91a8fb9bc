package replica

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// manualNetwork passes the callback of each call to the test.
type manualNetwork chan func(kmsg.Response, error)

func (n manualNetwork) Call(_ peer.Address, _ peer.Class, _ kmsg.Request, answered func(kmsg.Response, error)) {
	n <- answered
}

func TestStuckPartitionDoesNotBlockQuorumConnection(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1, 2}, nil)
	s.apply(&metadata.RegisterBroker{Broker: metadata.Broker{ID: 2, Epoch: -1}})
	p, calls := s.partition(0), make(manualNetwork, 1)
	p.role, p.leader = roleFollower, 2
	s.manager.network = calls
	s.manager.addressOf = func(*metadata.Broker) (peer.Address, bool) { return peer.Address{}, true }
	r := &reporter{manager: s.manager, leader: 2, loop: loop.Real().Loop("report"), dirty: map[*Partition]bool{p: true}, queued: true}
	r.send()
	r.add(p)

	p.mu.Lock() // as during a write
	returned := make(chan struct{})
	go func() {
		(<-calls)(nil, nil)
		close(returned)
	}()
	select {
	case <-returned:
	case <-time.After(time.Minute):
		t.Fatal("the connection's goroutine waits for the partition")
	}
	p.mu.Unlock()
	<-calls // the next report
}
