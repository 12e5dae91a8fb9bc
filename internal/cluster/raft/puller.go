package raft

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// stalledTimeout is how long a member that hears from its leader waits for committed entries before it pulls them.
	// The leader may be unable to send them, for example if a new member needs a snapshot while the leader's disk is
	// full.
	stalledTimeout = 3 * time.Second
	// maxPullWait is how long the responding node may hold a request while it waits for new entries. If there is no
	// response after a further pullTimeout, the puller also asks another node. It still accepts a late response from
	// the first node, because a response with a lot of metadata takes longer.
	maxPullWait = 500 * time.Millisecond
	pullTimeout = time.Second
	// maxPulls is the maximum number of requests in flight. More would only slow each other down.
	maxPulls = 2
	// maxPullBytes is the approximate size of a response.
	maxPullBytes = 4 << 20
)

// puller fetches committed batches from other nodes whenever raft is not delivering them. Nodes that are not members of
// the quorum follow the log this way. So does a member that was removed but does not know it yet, or that is waiting
// for a snapshot. The puller asks the leader, or each node in turn if the leader is unknown or does not answer.
//
// All methods run on the raft loop, which also guards the fields.
type puller struct {
	*env
	core    *core
	applier *applier
	peers   *peers
	network peer.Network // nil if the node has no peers
	// diskHangs is Options.DiskHangs.
	diskHangs func() bool

	pending    bool // the latest request is in flight and has not timed out
	requests   int  // the number of requests so far
	unanswered int  // requests in flight
	lastFailed bool
	next       int       // selects the next node if the leader is unknown
	progressed time.Time // when raft last delivered entries, or a node last responded
}

// delivered is called when raft has delivered entries.
func (p *puller) delivered() { p.progressed = p.runtime.Now() }

// pull sends a request, if one is needed and none is pending.
func (p *puller) pull() {
	s, now := p.core.state(), p.runtime.Now()
	stalled := !s.leads && (now.Sub(p.progressed) >= stalledTimeout || p.diskHangs())
	if p.pending || p.unanswered >= maxPulls || !s.running || s.hearsLeader(now) && !stalled || p.network == nil {
		return
	}
	to, ok := p.source()
	if !ok {
		return
	}
	self := p.peers.self
	request := &wire.FetchMetadataRequest{Cluster: self.cluster, Node: int32(self.node), RaftID: self.raft,
		Offset: int64(p.applier.known) + 1, MaxBytes: maxPullBytes, MaxWaitMillis: int32(maxPullWait / time.Millisecond)}
	p.pending = true
	p.requests++
	p.unanswered++
	number := p.requests
	isLast := func() bool { return p.pending && p.requests == number }
	stopTimer := p.raftLoop.After(maxPullWait+pullTimeout, func() {
		if isLast() {
			p.pending = false
			p.failed(to)
		}
	})
	p.network.Call(to, peer.Metadata, request, func(r kmsg.Response, err error) {
		p.raftLoop.Do(func() {
			stopTimer()
			p.unanswered--
			if isLast() {
				p.pending = false
			} else if err != nil {
				return // the request already timed out, and that has been handled
			}
			p.handle(to, r, err)
		})
	})
}

// source returns the address of the node to pull from.
func (p *puller) source() (peer.Address, bool) {
	l := p.peers.leader()
	if !p.lastFailed && l.node != kafka.NoNode && l.node != p.peers.self.node && l.address != (peer.Address{}) {
		return l.address, true
	}
	known := p.peers.candidates()
	if len(known) == 0 {
		return peer.Address{}, false
	}
	p.next++
	return known[p.next%len(known)], true
}

func (p *puller) handle(from peer.Address, r kmsg.Response, err error) {
	if !p.core.state().running {
		return
	}
	response, ok := r.(*wire.FetchMetadataResponse)
	if err != nil || !ok || response.ErrorCode != 0 || !p.peers.sameGeneration(response.Generation, from) {
		if ok && response.ErrorCode == kafka.InconsistentClusterID.Code() {
			p.log.Warn("cannot pull metadata from a node of another cluster",
				"address", from.String(), "cluster", p.peers.self.cluster)
		}
		p.failed(from)
		return
	}
	p.lastFailed, p.progressed = false, p.runtime.Now()
	address := peer.Address{Host: response.Host, Port: response.Port}
	p.peers.report(leaderInfo{kafka.NodeID(response.Leader), address, response.Epoch})
	before := p.applier.known
	if err := p.apply(response); err != nil {
		p.fail(err)
		return
	}
	if p.applier.known > before {
		p.applier.announce()
		p.pull() // there may be more
	}
}

// failed is called when a request to a node has failed. On the next tick, the puller asks another node.
func (p *puller) failed(node peer.Address) {
	p.lastFailed = true
	p.peers.leaderFailed(node)
}

// apply applies the part of a response that the state machine does not have yet.
func (p *puller) apply(r *wire.FetchMetadataResponse) error {
	a := p.applier
	if r.Snapshot {
		if len(r.Batches) == 0 || uint64(r.Batches[0].Offset) <= a.known {
			return nil
		}
		batches := make([][]byte, len(r.Batches))
		for i, b := range r.Batches {
			batches[i] = b.Bytes
		}
		return a.load(uint64(r.Batches[0].Offset), batches)
	}
	before := a.known
	for _, b := range r.Batches {
		if err := a.apply(uint64(b.Offset), b.Bytes); err != nil {
			return err
		}
	}
	if a.known > before {
		a.machine.Publish()
	}
	// The last committed entries may be internal to raft. Such entries contain no batch.
	a.known = max(a.known, uint64(max(r.Committed-1, 0)))
	return nil
}
