package raft

import (
	"cmp"
	"slices"
	"time"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	defaultMaxVoters = 3
	// maintainTicks is the number of ticks between membership checks.
	maintainTicks = 5
	// maxLearnerLag is how many entries a learner may lag behind and still be promoted to voter.
	maxLearnerLag = 1000
	// deadVoterTimeout is how long a voter may be down before another node takes its place.
	deadVoterTimeout = 5 * time.Minute
)

// membership keeps the right number of voters while brokers join, fail and leave. Only the leader changes the
// membership. All methods run on the raft loop.
type membership struct {
	*env
	core       *core
	leadership *leadership
	peers      *peers
	maxVoters  int
}

// candidate is a broker that may become or remain a member.
type candidate struct {
	id    uint64
	node  kafka.NodeID
	alive bool // registered and serving
	ready bool // a running member that has nearly caught up
}

// change is one membership change, as lists of raft ids.
type change struct {
	learn, promote, demote, remove []uint64
}

func (c change) empty() bool { return len(c.learn)+len(c.promote)+len(c.demote)+len(c.remove) == 0 }

// planMembers returns the next membership change. The goal is an odd number of voters, no more than maxVoters. The
// result depends only on the arguments. self is the raft id of the leader.
//
// New brokers become learners first, one at a time, and voters when they are ready. The number of voters is always odd:
// two voters are worse than one, because losing either stops the quorum. Unregistered members are removed.
// Registered members that are not needed as voters stay as learners, up to maxVoters members in total.
func planMembers(m members, self uint64, all []candidate, maxVoters int) (c change) {
	byID := map[uint64]candidate{}
	for _, one := range all {
		byID[one.id] = one
	}
	current := slices.Concat(m.voters, m.learners)
	remaining := slices.DeleteFunc(slices.Clone(current), func(id uint64) bool {
		_, registered := byID[id]
		return !registered && id != self
	})
	joining := slices.DeleteFunc(slices.Clone(all), func(one candidate) bool {
		return !one.alive || slices.Contains(current, one.id)
	})
	if len(remaining) < maxVoters && len(joining) > 0 {
		first := slices.MinFunc(joining, func(a, b candidate) int { return cmp.Compare(a.node, b.node) })
		return change{learn: []uint64{first.id}}
	}
	voters := chooseVoters(m, self, remaining, byID, voterCount(len(remaining), maxVoters))
	if voters == nil {
		voters = m.voters
	}
	spare := maxVoters
	for _, id := range voters {
		if slices.Contains(remaining, id) {
			spare--
		}
	}
	for _, id := range current {
		registered := slices.Contains(remaining, id)
		votes, voted := slices.Contains(voters, id), slices.Contains(m.voters, id)
		switch {
		case votes && !voted:
			c.promote = append(c.promote, id)
		case !votes && registered && spare > 0:
			spare--
			if voted {
				c.demote = append(c.demote, id)
			}
		case !votes:
			c.remove = append(c.remove, id)
		}
	}
	return c
}

// chooseVoters returns count voters from the remaining members: the leader first, then current voters, then learners
// that are ready. It returns nil if there are not enough, or if fewer than a majority of them would be ready.
func chooseVoters(m members, self uint64, remaining []uint64, byID map[uint64]candidate, count int) []uint64 {
	const unfit = 4
	rank := func(id uint64) int {
		switch votes := slices.Contains(m.voters, id); {
		case id == self:
			return 0
		case votes && byID[id].ready:
			return 1
		case votes:
			return 2
		case byID[id].ready && byID[id].alive:
			return 3
		}
		return unfit
	}
	sorted := slices.Clone(remaining)
	slices.SortStableFunc(sorted, func(a, b uint64) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(byID[a].node, byID[b].node))
	})
	if len(sorted) < count {
		return nil
	}
	voters, ready := sorted[:count], 0
	for _, id := range voters {
		if rank(id) == unfit {
			return nil
		}
		if id == self || byID[id].ready {
			ready++
		}
	}
	if 2*ready <= count {
		return nil
	}
	return slices.Sorted(slices.Values(voters))
}

// settledVoter reports whether a member votes, and its promotion is complete. Until raft has left a joint configuration,
// the quorum still depends on a majority of the outgoing voters.
func (m members) settledVoter(id uint64) bool {
	return slices.Contains(m.voters, id) && (len(m.outgoing) == 0 || slices.Contains(m.outgoing, id))
}

// joiningVoters returns the running brokers that do not vote, if planMembers is going to add voters from among them.
func joiningVoters(m members, brokers []Broker, maxVoters int) (joining []kafka.NodeID) {
	voters := 0
	for _, b := range brokers {
		switch {
		case b.ID == 0 || b.Excluded:
		case m.settledVoter(b.ID):
			voters++
		case b.Alive:
			joining = append(joining, b.Node)
		}
	}
	if voters >= voterCount(voters+len(joining), maxVoters) {
		return nil
	}
	return joining
}

// voterCount returns how many of the given number of nodes should vote.
func voterCount(nodes, maxVoters int) int { return (min(nodes, maxVoters)+1)/2*2 - 1 }

// maintain proposes the next membership change, if this node leads and no other change is in progress. A leader
// that an operator has excluded from the quorum transfers its leadership instead.
func (m *membership) maintain() {
	if m.leadership.epoch == 0 || m.peers.directory == nil || m.leadership.endTransfer != nil {
		return
	}
	s := m.core.quorumState()
	if len(s.members.outgoing)+len(s.members.learnersNext) > 0 {
		return
	}
	brokers := m.peers.directory.Brokers()
	if slices.ContainsFunc(brokers, func(b Broker) bool { return b.ID == m.core.id && b.Excluded }) {
		m.transferLeadership(func() {})
		return
	}
	c := planMembers(s.members, m.core.id, m.candidates(brokers, s), m.maxVoters)
	if c.empty() {
		return
	}
	m.core.update(func(raw *etcd.RawNode, s state) {
		if !s.leads {
			return
		}
		// If the previous membership change has not been applied yet, raft replaces this one with an empty entry.
		if err := raw.ProposeConfChange(c.proto()); err != nil {
			m.log.Debug("metadata quorum membership change was not proposed", "error", err)
		}
	})
}

func (c change) proto() *raftpb.ConfChangeV2 {
	change := &raftpb.ConfChangeV2{}
	add := func(kind raftpb.ConfChangeType, ids []uint64) {
		for _, id := range ids {
			change.Changes = append(change.Changes, &raftpb.ConfChangeSingle{Type: &kind, NodeId: &id})
		}
	}
	add(raftpb.ConfChangeAddLearnerNode, c.learn)
	add(raftpb.ConfChangeAddNode, c.promote)
	add(raftpb.ConfChangeAddLearnerNode, c.demote)
	add(raftpb.ConfChangeRemoveNode, c.remove)
	return change
}

// candidates returns the registered brokers that may be members.
func (m *membership) candidates(brokers []Broker, s quorumState) []candidate {
	now := m.runtime.Now()
	found := map[uint64]progress{}
	for _, p := range s.progress {
		found[p.id] = p
	}
	spares := 0 // brokers that could take the place of a dead voter
	for _, b := range brokers {
		if b.ID != 0 && !b.Excluded && b.Alive && !slices.Contains(s.members.voters, b.ID) {
			spares++
		}
	}
	var all []candidate
	for _, b := range brokers {
		if b.ID == 0 || b.Excluded {
			continue
		}
		if b.ID == m.core.id {
			all = append(all, candidate{b.ID, b.Node, b.Alive, true})
			continue
		}
		p := found[b.ID]                                           // match is 0 if the broker is not a member
		down := min(now.Sub(p.heard), now.Sub(m.leadership.since)) // count from this node's election at the earliest
		if spares > 0 && !b.Alive && slices.Contains(s.members.voters, b.ID) && down > deadVoterTimeout {
			spares-- // another broker takes its place; the dead voter may return as an observer
			continue
		}
		// A member with no entries is not ready, however short the log is: it may be waiting for a snapshot that the
		// leader has no space to write.
		ready := now.Sub(p.heard) < heardTimeout && p.match > 0 && p.match+maxLearnerLag >= s.last
		all = append(all, candidate{b.ID, b.Node, b.Alive, ready})
	}
	return all
}

// transferLeadership makes another voter the leader, if this node leads and another voter is ready. It calls done when
// the transfer has finished, or immediately if no transfer is possible.
func (m *membership) transferLeadership(done func()) {
	successor := uint64(0)
	if m.leadership.epoch != 0 && m.peers.directory != nil {
		s := m.core.quorumState()
		for _, one := range m.candidates(m.peers.directory.Brokers(), s) {
			if one.ready && one.alive && one.id != m.core.id && slices.Contains(s.members.voters, one.id) {
				successor = one.id
			}
		}
	}
	if successor == 0 {
		done()
		return
	}
	m.leadership.transfer(successor, done)
}
