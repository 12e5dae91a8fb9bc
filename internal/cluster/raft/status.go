package raft

import (
	"cmp"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Status is the quorum as one node sees it.
type Status struct {
	Leader     uint64       // a raft id; 0 if unknown
	LeaderNode kafka.NodeID // kafka.NoNode if unknown
	Leads      bool         // this node is the leader
	Epoch      int32
	Committed  int64 // the offset after the last entry that this node has applied
	End        int64 // the end offset of this node's log
	Members    []Member
	Observers  []Observer // the nodes that pull committed batches from this node
	// Joining lists the nodes that do not vote yet, although the quorum needs their votes. Only the leader knows them.
	Joining []kafka.NodeID
	// Lagging lists the voters that do not keep up, whether they are running or not. Only the leader knows them.
	Lagging []kafka.NodeID
	// Displaced lists the nodes that are down, and at whose address a node of another cluster has answered.
	Displaced []kafka.NodeID
}

// Member is a member of the quorum.
type Member struct {
	ID    uint64
	Node  kafka.NodeID // kafka.NoNode if unknown
	Voter bool
	End   int64     // the end offset of its log on disk; -1 if unknown
	Heard time.Time // when this node last received a message from it
}

// Observer is a node that is not a member and pulls committed batches.
type Observer struct {
	Node kafka.NodeID
	End  int64     // the offset after the last entry that it has applied
	At   time.Time // when it last pulled
}

// Status returns the state of the quorum. Members are sorted by raft id, observers by node id. Only the leader knows
// the end offsets of the other members' logs.
func (n *Node) Status() Status {
	nodes, committed := n.peers.nodes(), n.applier.committed()
	nodeOf := func(id uint64) kafka.NodeID {
		if node, ok := nodes[id]; ok {
			return node
		}
		return kafka.NoNode
	}
	q := n.core.quorumState()
	if !q.hearsLeader(n.runtime.Now()) {
		q.leader = 0 // a learner never forgets its last leader
	}
	s := Status{Leader: q.leader, LeaderNode: nodeOf(q.leader), Leads: q.leads, Epoch: int32(q.term),
		Committed: committed, End: int64(q.last) + 1}
	for _, p := range q.progress {
		m := Member{ID: p.id, Node: nodeOf(p.id), Voter: p.voter, End: -1, Heard: p.heard}
		if q.leads && p.match > 0 {
			m.End = int64(p.match) + 1
		}
		if p.id == n.identity.raft {
			m.End, m.Heard = s.End, n.runtime.Now()
		} else if p.voter && n.pace.lags(q, p, n.runtime.Now()) {
			s.Lagging = append(s.Lagging, m.Node)
		}
		s.Members = append(s.Members, m)
	}
	slices.SortFunc(s.Members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	s.Observers = n.pulls.recentObservers(nodes, s.Members)
	if n.peers.directory != nil {
		brokers := n.peers.directory.Brokers()
		s.Displaced = n.peers.displacedNodes(brokers)
		if q.leads {
			s.Joining = joiningVoters(q.members, n.identity.raft, brokers, n.membership.maxVoters)
		}
	}
	return s
}

// AwaitsVote reports whether the quorum needs this node as a voter, but has not made it one yet. That is the case while
// the last node of a cluster of three or five joins. It returns false if a broker is down, because the quorum may then
// be unable to change.
func (n *Node) AwaitsVote() bool {
	if n.peers.directory == nil {
		return false
	}
	var eligible []candidate
	for _, b := range n.peers.directory.Brokers() {
		if !b.Alive {
			return false
		}
		if b.ID != 0 && !b.Excluded {
			eligible = append(eligible, b.candidate(true))
		}
	}
	self := n.identity.raft
	allVote := len(spreadVoters(eligible, n.membership.maxVoters)) == len(eligible)
	return allVote && slices.Contains(idsOf(eligible), self) && !n.core.state().members.settledVoter(self)
}

// SoleVoter reports whether this node is the only voter, as far as it knows.
func (n *Node) SoleVoter() bool {
	m := n.core.state().members
	return len(m.voters) == 1 && m.settledVoter(n.identity.raft)
}

// LogIsBehind reports whether this node is a voter that lacks committed entries in its own log. It has pulled them, so it
// serves clients, but it cannot help to commit further ones.
func (n *Node) LogIsBehind() bool {
	committed := n.applier.committed()
	q := n.core.quorumState()
	isMember := q.hearsLeader(n.runtime.Now()) // a voter that was removed may not know it
	return isMember && q.members.settledVoter(n.identity.raft) && int64(q.last)+1 < committed
}

// MetadataSize returns the bytes of this node's last snapshot and of the log after it, which a new node would load.
func (n *Node) MetadataSize() int64 { return n.snapshots.size.Load() + n.snapshots.added.Load() }
