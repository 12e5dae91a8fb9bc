package raft

import (
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// maxInFlight is the maximum number of requests in flight to a member. Further messages wait, and are sent
	// together in the next request.
	maxInFlight = 4
	// maxQueued is the maximum number of messages queued for one member. Further messages are dropped, and raft resends
	// them.
	maxQueued = 4096
)

// transport carries messages to other members. It may lose, duplicate and reorder them, but must not alter them.
type transport interface {
	// send sends a message to a member without blocking. The receiver passes it to Node.step. The transport must
	// report the outcome of each snapshot to core.reportSnapshot, even if the snapshot was lost. Raft sends that member
	// no entries until it has the report.
	send(to uint64, message []byte, snapshot bool)
}

// messenger is the transport over a peer.Network.
type messenger struct {
	*env
	core    *core
	peers   *peers
	network peer.Network
	// unreachable is called when a leader cannot reach a member; it may be nil.
	unreachable func(kafka.NodeID)

	mu     sync.Mutex // guards queues and their contents
	queues map[uint64]*sendQueue
}

// sendQueue holds the messages that are waiting to be sent to one member.
type sendQueue struct {
	inFlight      int
	messages      [][]byte
	snapshotPause time.Duration // after the last snapshot, if that has failed
}

// queue returns the queue of a member. The caller holds mu.
func (m *messenger) queue(to uint64) *sendQueue {
	if m.queues[to] == nil {
		m.queues[to] = &sendQueue{}
	}
	return m.queues[to]
}

func (m *messenger) send(to uint64, message []byte, snapshot bool) {
	if snapshot {
		m.sendSnapshot(to, message)
		return
	}
	m.mu.Lock()
	queue := m.queue(to)
	if len(queue.messages) < maxQueued {
		queue.messages = append(queue.messages, message)
	}
	m.mu.Unlock()
	m.flush(to, queue)
}

func (m *messenger) flush(to uint64, queue *sendQueue) {
	m.mu.Lock()
	messages := queue.messages
	if queue.inFlight == maxInFlight || len(messages) == 0 {
		m.mu.Unlock()
		return
	}
	queue.messages = nil
	queue.inFlight++
	m.mu.Unlock()
	m.call(peer.Quorum, m.peers.request(to, messages), func(_ *wire.RaftResponse, err error) {
		m.mu.Lock()
		queue.inFlight--
		if err != nil {
			queue.messages = nil
		}
		m.mu.Unlock()
		if err != nil {
			m.core.reportUnreachable(to)
			return
		}
		m.flush(to, queue)
	})
}

func (m *messenger) call(class peer.Class, request *wire.RaftRequest, answered func(*wire.RaftResponse, error)) {
	to := request.To
	address, ok := m.peers.addressOf(to)
	if !ok {
		m.raftLoop.Do(func() { answered(nil, kafka.BrokerNotAvailable) })
		return
	}
	m.network.Call(address, class, request, func(r kmsg.Response, err error) {
		if err = m.peers.answered(to, address, r, err); err != nil {
			m.reportFailure(to)
		}
		response, _ := r.(*wire.RaftResponse)
		answered(response, err)
	})
}

// reportFailure tells the failure detector that a member did not answer. Only the leader reports failures, because the
// other members send few messages, and may have a stale address for the recipient.
func (m *messenger) reportFailure(id uint64) {
	if m.unreachable == nil || !m.core.state().leads {
		return
	}
	if node, ok := m.peers.nodes()[id]; ok {
		m.unreachable(node)
	}
}
