package raft

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// finder looks for the other nodes when their stored addresses may be wrong.
//
// A node normally announces a new address by registering it, which needs a quorum. If most voters have moved, none of
// them can reach another, and no quorum forms. So a node without a leader asks every address that it knows, including
// those from --join, who is there. The request carries its own address, and the response lists the addresses that the
// other node has learned, so it is enough that the nodes are connected through any chain of --join flags. The leader
// does the same while a broker is down.
//
// All methods run on the raft loop, which also guards the fields.
type finder struct {
	*env
	core    *core
	peers   *peers
	puller  *puller
	network peer.Network // nil if the node has no peers

	asking map[peer.Address]bool // requests in flight
	hints  []peer.Address        // addresses from responses, to ask in the next search
}

// search asks who is at the addresses where a missing node may be.
func (f *finder) search() {
	s, hints := f.core.state(), f.hints
	f.hints = nil
	if f.network == nil || !s.running {
		return
	}
	brokers := f.peers.directory.Brokers()
	if s.leads && !slices.ContainsFunc(brokers, func(b Broker) bool { return !b.Alive }) || !s.leads && !f.lost(s) {
		return
	}
	for _, address := range append(f.peers.candidates(), hints...) {
		var expected Broker
		for _, b := range brokers {
			if b.Address == address && b.Node != f.peers.self.node && !expected.Alive {
				expected = b
			}
		}
		if !(s.leads && expected.Alive) && !f.asking[address] && address != f.peers.address {
			f.ask(expected.ID, address)
		}
	}
}

// lost reports whether this node is out of touch with the leader.
func (f *finder) lost(s state) bool {
	if s.hearsLeader(f.runtime.Now()) {
		return false
	}
	return slices.Contains(s.members.voters, f.core.id) || f.puller.lastFailed || f.peers.leader().node == kafka.NoNode
}

// ask sends a request without messages. expected is the member that is registered with the address, or 0.
func (f *finder) ask(expected uint64, address peer.Address) {
	f.asking[address] = true
	f.network.Call(address, peer.Quorum, f.peers.request(expected, nil), func(r kmsg.Response, err error) {
		f.raftLoop.Do(func() {
			delete(f.asking, address)
			if !f.core.state().running {
				return
			}
			_ = f.peers.answered(expected, address, r, err) // the next search asks again
			if response, ok := r.(*wire.RaftResponse); ok {
				for _, m := range response.Members {
					if a := (peer.Address{Host: m.Host, Port: m.Port}); len(f.hints) < maxAnnounced && !slices.Contains(f.hints, a) {
						f.hints = append(f.hints, a)
					}
				}
			}
		})
	})
}
