package replica

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Progress handles a follower's report of its durable offsets. Stale entries are ignored.
func (m *Manager) Progress(r *wire.ProgressRequest) {
	for i := range r.Partitions {
		report := &r.Partitions[i]
		if p := m.TopicByID(kafka.TopicID(report.Topic)).Partition(report.Partition); p != nil {
			p.progress(kafka.NodeID(r.Broker), r.BrokerEpoch, report)
		}
	}
}

func (p *Partition) progress(id kafka.NodeID, brokerEpoch int64, report *wire.Progress) {
	done := completionsPool.Get().(*completions)
	p.mu.Lock()
	log := p.log.Load()
	if p.leads(report.LeaderEpoch) == kafka.None && report.LeaderEpoch == p.leaderEpoch && p.lead.Progress(id, brokerEpoch, report.Durable) {
		p.advance(log, done)
		p.propose(done)
	}
	p.mu.Unlock()
	done.run()
	done.reset()
	completionsPool.Put(done)
}

// reporter reports this node's durable offsets to one leader. It sends one message at a time. The next message
// covers all partitions that have made progress in the meantime. A lost message is harmless: the next fetch request
// carries the same information.
type reporter struct {
	manager *Manager
	leader  kafka.NodeID
	loop    loop.Loop

	mu     sync.Mutex
	dirty  map[*Partition]bool
	queued bool // a message will be sent, or is in flight

	hold, backlogHold fetchHold // of its two fetchers
}

func newReporter(m *Manager, leader kafka.NodeID) *reporter {
	r := &reporter{manager: m, leader: leader, loop: m.rt.Loop("report"), dirty: map[*Partition]bool{}}
	r.hold.limit, r.backlogHold.limit = maxHold, maxBacklogHold
	return r
}

// report tells the leader of a partition that more of this follower's log has become durable.
func (m *Manager) report(p *Partition) {
	if f := p.fetcher.Load(); f != nil {
		f.reporter.add(p)
	}
}

func (r *reporter) add(p *Partition) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if h := &r.backlogHold; h.resume != nil && h.isDurable() {
		r.endHold(h)
	}
	r.dirty[p] = true
	switch {
	case r.hold.resume == nil:
		r.queue()
	case r.hold.isDurable():
		r.endHold(&r.hold)
	}
}

// queue makes sure that a message is sent. The caller holds r.mu.
func (r *reporter) queue() {
	if !r.queued {
		r.queued = true
		r.loop.Do(r.send)
	}
}

func (r *reporter) send() {
	r.mu.Lock()
	partitions := make([]*Partition, 0, len(r.dirty))
	for p := range r.dirty { // any order
		partitions = append(partitions, p)
	}
	clear(r.dirty)
	r.mu.Unlock()
	slices.SortFunc(partitions, (*Partition).compare)
	request := &wire.ProgressRequest{Broker: int32(r.manager.node), BrokerEpoch: r.manager.ownEpoch()}
	for _, p := range partitions {
		if at, ok := p.logState(r.leader); ok {
			request.Partitions = append(request.Partitions, wire.Progress{Topic: p.TopicID, Partition: p.TopicPartition.Partition, LeaderEpoch: at.epoch, Durable: at.durable})
		}
	}
	address, ok := r.manager.address(r.leader)
	if !ok || len(request.Partitions) == 0 {
		r.sent()
		return
	}
	// The connection's goroutine also reads the quorum's responses. It must not run r.sent, which can wait for the lock
	// of a partition whose disk is stuck.
	r.manager.network.Call(address, peer.Quorum, request, func(kmsg.Response, error) { r.loop.Do(r.sent) })
}

// sent is called after each message. It sends the next one if there is something to report.
func (r *reporter) sent() {
	r.mu.Lock()
	r.queued = len(r.dirty) > 0
	again := r.queued
	r.mu.Unlock()
	if again {
		r.send()
	}
}
