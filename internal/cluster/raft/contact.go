package raft

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// An address does not say who is there. The member may have moved, and another member, a node of another cluster, or a
// voter from before a recovery may have its address. So each request names the member that it is for, and a node that
// is not that member says who it is. Both sides learn from the exchange.

// OutdatedError stops a node whose metadata is from before a recovery of the quorum.
type OutdatedError struct {
	Recovered time.Time
	Peer      peer.Address // a node of the recovered cluster
}

func (e *OutdatedError) Error() string {
	return fmt.Sprintf("the cluster was recovered at %s, and this node's metadata is from before that (as the node at %s reports)",
		e.Recovered.UTC().Format(time.RFC3339), e.Peer)
}

// request returns a request for a member, or for any node if to is 0.
func (p *peers) request(to uint64, messages [][]byte) *wire.RaftRequest {
	r := &wire.RaftRequest{Cluster: p.self.cluster, From: p.self.raft, To: to, Host: p.address.Host, Port: p.address.Port,
		Messages: messages, Generation: p.generation(), Node: int32(kafka.NoNode)}
	for _, b := range p.directory.Brokers() {
		if b.ID == to && to != 0 {
			r.Node = int32(b.Node)
		}
	}
	return r
}

// Receive handles a request from another node. The response has an error code if the messages are invalid or not for
// this member.
func (n *Node) Receive(r *wire.RaftRequest) *wire.RaftResponse {
	p, from := n.peers, peer.Address{Host: r.Host, Port: r.Port}
	mine := r.To == p.self.raft
	if claimed := !mine && r.To != 0 && r.From != 0 && p.claimed(claimOf(r)); claimed || r.Cluster != p.self.cluster {
		return &wire.RaftResponse{ErrorCode: kafka.InconsistentClusterID.Code()}
	}
	// Only a sender that knows this member can stop it.
	if differ(r.Generation, p.generation()) && (!mine || !p.sameGeneration(r.Generation, from)) {
		return p.introduce(kafka.InconsistentVoterSet)
	}
	if r.Host != "" && r.From != p.self.raft {
		p.moved(r.From, from)
	}
	if !mine { // r.To may be this node's raft id from before its disk was replaced
		return p.introduce(kafka.UnknownTopicOrPartition)
	}
	if r.Part != nil {
		return n.receivePart(r.Part)
	}
	if len(r.Messages) == 0 {
		return p.introduce(kafka.None)
	}
	for _, m := range r.Messages {
		if n.step(m) != nil {
			return &wire.RaftResponse{ErrorCode: kafka.InvalidRequest.Code()}
		}
	}
	return &wire.RaftResponse{}
}

func claimOf(r *wire.RaftRequest) Claim {
	c := Claim{Cluster: r.Cluster, Node: kafka.NoNode, From: peer.Address{Host: r.Host, Port: r.Port}}
	if r.Generation != 0 {
		c.Node = kafka.NodeID(r.Node)
	}
	return c
}

// introduce returns a response that says who this node is, and where it has heard from other nodes.
func (p *peers) introduce(code kafka.ErrorCode) *wire.RaftResponse {
	self := wire.MemberAddress{ID: p.self.raft, Host: p.address.Host, Port: p.address.Port}
	return &wire.RaftResponse{ErrorCode: code.Code(), Generation: p.generation(), Node: int32(p.self.node),
		Members: append([]wire.MemberAddress{self}, p.announced()...)}
}

// answered learns from the outcome of a request for a member, or for any node if to is 0. It returns nil if the member
// has accepted the request.
func (p *peers) answered(to uint64, at peer.Address, r kmsg.Response, err error) error {
	response, ok := r.(*wire.RaftResponse)
	if err == nil && !ok {
		err = kafka.BrokerNotAvailable
	} else if err == nil && response.ErrorCode != 0 {
		err = kafka.ErrorCode(response.ErrorCode)
	}
	if err != nil {
		p.unreachable(to, at)
	}
	switch {
	case errors.Is(err, kafka.InconsistentClusterID), errors.Is(err, peer.ErrOtherCluster):
		p.setDisplaced(to, at, true)
	case err == nil:
		p.setDisplaced(to, at, false)
	}
	if ok && len(response.Members) > 0 && p.sameGeneration(response.Generation, at) {
		if m := response.Members[0]; m.ID != p.self.raft && m.Host != "" {
			p.moved(m.ID, peer.Address{Host: m.Host, Port: m.Port})
		}
	}
	return err
}

// differ reports whether two generations are known and different.
func differ(a, b int64) bool { return a != 0 && b != 0 && a != b }

// sameGeneration reports whether this node may work with a node of the given generation. If that generation is newer,
// sameGeneration stops this node, which could otherwise form a second quorum with other old voters.
func (p *peers) sameGeneration(other int64, at peer.Address) bool {
	own := p.generation()
	if !differ(own, other) {
		return true
	}
	if other > own {
		p.fail(&OutdatedError{Recovered: time.UnixMilli(other), Peer: at})
	}
	return false
}

// setDisplaced records whether a node of another cluster has answered in the place of a member.
func (p *peers) setDisplaced(id uint64, at peer.Address, displaced bool) {
	p.mu.Lock()
	first := displaced && id != 0 && !p.displaced[id]
	if first {
		p.displaced[id] = true
	} else if !displaced {
		delete(p.displaced, id)
	}
	p.mu.Unlock()
	if first {
		p.log.Warn("a node of another cluster has the address of a member; see \"gregor status\"",
			"node", p.nodeIDs(id)[0], "address", at.String())
	}
}

// displacedNodes returns the brokers that are down, and in whose place a node of another cluster has answered.
func (p *peers) displacedNodes(brokers []Broker) (nodes []kafka.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, b := range brokers {
		if p.displaced[b.ID] && !b.Alive {
			nodes = append(nodes, b.Node)
		}
	}
	return nodes
}
