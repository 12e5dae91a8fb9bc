package raft

import (
	"maps"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// peers looks up the node id and address of each quorum member, and finds the current leader. It combines the peer
// directory, which is built from the metadata, with the addresses that other nodes have sent in their messages. The
// addresses from messages take precedence, because they are more recent: a leader that was just elected may have
// changed its address since this node last applied metadata.
type peers struct {
	*env
	core      *core
	self      identity
	address   peer.Address  // of this node
	directory PeerDirectory // nil if the node has no peers
	// generation and claimed are as in Options, but never nil.
	generation func() int64
	claimed    func(Claim) bool

	mu        sync.Mutex // guards the fields below
	addresses map[uint64]peer.Address
	reported  leaderInfo
	displaced map[uint64]bool // members at whose address a node of another cluster has answered
}

// maxAnnounced limits the addresses that a node remembers from messages.
const maxAnnounced = 1024

// leaderInfo describes the leader of the quorum. If the leader is unknown, node is kafka.NoNode.
type leaderInfo struct {
	node    kafka.NodeID
	address peer.Address
	epoch   int32
}

// leader returns the leader as raft knows it, or as another node has reported it, whichever is newer.
func (p *peers) leader() leaderInfo {
	s := p.core.state()
	hearsLeader := s.hearsLeader(p.runtime.Now())
	p.mu.Lock()
	found := p.reported
	address, moved := p.addresses[s.leader]
	p.mu.Unlock()
	if hearsLeader {
		// Use this node's own term as the leader's epoch only while the node is receiving messages from a leader. At
		// other times, the term may belong to an election that has no winner yet.
		found.epoch = max(found.epoch, int32(s.term))
	} else if found.node != kafka.NoNode && found.epoch >= int32(s.term) {
		return found
	}
	if s.leads {
		found.node, found.address = p.self.node, p.address
		return found
	}
	if s.leader == 0 || p.directory == nil {
		return found
	}
	for _, b := range p.directory.Brokers() {
		if b.ID == s.leader {
			if !moved {
				address = b.Address
			}
			found.node, found.address = b.Node, address
		}
	}
	return found
}

// report stores the leader that another node has reported, unless a newer one is known.
func (p *peers) report(l leaderInfo) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.epoch >= p.reported.epoch && l.node >= 0 {
		p.reported = l
	}
}

// leaderFailed forgets a reported leader that did not answer.
func (p *peers) leaderFailed(address peer.Address) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reported.address == address {
		p.reported.node, p.reported.address = kafka.NoNode, peer.Address{}
	}
}

// addressOf returns the address of a member.
func (p *peers) addressOf(id uint64) (peer.Address, bool) {
	p.mu.Lock()
	address, ok := p.addresses[id]
	p.mu.Unlock()
	if ok {
		return address, true
	}
	for _, b := range p.directory.Brokers() {
		if b.ID == id && b.Address != (peer.Address{}) {
			return b.Address, true
		}
	}
	return peer.Address{}, false
}

// moved stores the address that a member has announced in its messages.
func (p *peers) moved(id uint64, to peer.Address) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, known := p.addresses[id]; known || len(p.addresses) < maxAnnounced {
		p.addresses[id] = to
	}
}

// announced returns the addresses that other nodes have announced, sorted by raft id.
func (p *peers) announced() (all []wire.MemberAddress) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(p.addresses)) {
		all = append(all, wire.MemberAddress{ID: id, Host: p.addresses[id].Host, Port: p.addresses[id].Port})
	}
	return all
}

// candidates returns every address at which another node of the cluster may be.
func (p *peers) candidates() []peer.Address {
	all := slices.Clone(p.directory.Addresses())
	for _, m := range p.announced() {
		if a := (peer.Address{Host: m.Host, Port: m.Port}); !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}

// unreachable forgets the address that a member has announced, if the member did not respond at that address.
func (p *peers) unreachable(id uint64, at peer.Address) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.addresses[id] == at {
		delete(p.addresses, id)
	}
}

// nodes returns the node ids of the registered brokers, by raft id.
func (p *peers) nodes() map[uint64]kafka.NodeID {
	nodes := map[uint64]kafka.NodeID{p.self.raft: p.self.node}
	if p.directory != nil {
		for _, b := range p.directory.Brokers() {
			if b.ID != 0 {
				nodes[b.ID] = b.Node
			}
		}
	}
	return nodes
}

// nodeIDs returns the sorted node ids of the given members, for log messages. Unknown members map to kafka.NoNode.
func (p *peers) nodeIDs(members ...uint64) []kafka.NodeID {
	nodes, list := p.nodes(), make([]kafka.NodeID, len(members))
	for i, id := range members {
		list[i] = kafka.NoNode
		if node, ok := nodes[id]; ok {
			list[i] = node
		}
	}
	slices.Sort(list)
	return list
}
