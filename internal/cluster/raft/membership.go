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
	rack  string
	alive bool // registered and serving
	ready bool // a running member that has nearly caught up
}

func (b Broker) candidate(ready bool) candidate {
	return candidate{id: b.ID, node: b.Node, rack: b.Rack, alive: b.Alive, ready: ready}
}

func idsOf(candidates []candidate) (ids []uint64) {
	for _, one := range candidates {
		ids = append(ids, one.id)
	}
	return ids
}

// change is one membership change, as lists of raft ids.
type change struct {
	learn, promote, demote, remove []uint64
}

func (c change) empty() bool { return len(c.learn)+len(c.promote)+len(c.demote)+len(c.remove) == 0 }

// planMembers returns the next membership change. The goal is the voters that chooseVoters returns. The
// result depends only on the arguments. self is the raft id of the leader.
//
// New brokers become learners first, one at a time, and voters when they are ready. The number of voters is always odd:
// two voters are worse than one, because losing either stops the quorum. Unregistered members are removed.
// Registered members that are not needed as voters stay as learners, up to maxVoters members in total.
func planMembers(m members, self uint64, all []candidate, maxVoters int) change {
	if !slices.Contains(idsOf(all), self) {
		all = append(slices.Clone(all), candidate{id: self, ready: true})
	}
	current := slices.Concat(m.voters, m.learners)
	var remaining, joining []candidate
	for _, one := range all {
		if slices.Contains(current, one.id) {
			remaining = append(remaining, one)
		} else if one.alive {
			joining = append(joining, one)
		}
	}
	chosen := chooseVoters(m, self, all, maxVoters)
	for _, one := range chosen {
		if !slices.Contains(current, one.id) {
			return change{learn: []uint64{one.id}}
		}
	}
	if len(remaining) < maxVoters && len(joining) > 0 {
		first := slices.MinFunc(joining, func(a, b candidate) int { return cmp.Compare(a.node, b.node) })
		return change{learn: []uint64{first.id}}
	}
	// The quorum does not shrink to one voter only because a learner is down.
	awaitsLearner := len(chosen) == 1 && voterCount(len(remaining), maxVoters) > 1
	voters := m.voters
	if m.canSwitchTo(chosen) && !awaitsLearner {
		voters = idsOf(chosen)
	}
	return m.changeTo(voters, idsOf(chosen), idsOf(remaining), maxVoters)
}

// canSwitchTo reports whether all new voters are ready, and a majority of all voters.
func (m members) canSwitchTo(voters []candidate) bool {
	ready := 0
	for _, one := range voters {
		if one.ready {
			ready++
		} else if !slices.Contains(m.voters, one.id) {
			return false
		}
	}
	return 2*ready > len(voters)
}

// changeTo returns the change after which the given members vote. The chosen members stay in any case, and other
// registered ones while there are fewer than maxVoters.
func (m members) changeTo(voters, chosen, registered []uint64, maxVoters int) (c change) {
	spare := maxVoters
	for _, id := range registered {
		if slices.Contains(voters, id) || slices.Contains(chosen, id) {
			spare--
		}
	}
	for _, id := range slices.Concat(m.voters, m.learners) {
		votes, voted := slices.Contains(voters, id), slices.Contains(m.voters, id)
		switch {
		case votes && !voted:
			c.promote = append(c.promote, id)
		case votes || slices.Contains(chosen, id):
		case slices.Contains(registered, id) && spare > 0:
			spare--
			if voted {
				c.demote = append(c.demote, id)
			}
		default:
			c.remove = append(c.remove, id)
		}
	}
	return c
}

// settledVoter reports whether a member votes, and its promotion is complete. Until raft has left a joint configuration,
// the quorum still depends on a majority of the outgoing voters.
func (m members) settledVoter(id uint64) bool {
	return slices.Contains(m.voters, id) && (len(m.outgoing) == 0 || slices.Contains(m.outgoing, id))
}

// joiningVoters returns the running brokers that planMembers is going to make voters, if the quorum has too few.
func joiningVoters(m members, self uint64, brokers []Broker, maxVoters int) (joining []kafka.NodeID) {
	var all []candidate
	voters := 0
	for _, b := range brokers {
		if b.ID == 0 || b.Excluded {
			continue
		}
		all = append(all, b.candidate(b.Alive))
		if m.settledVoter(b.ID) {
			voters++
		}
	}
	chosen := chooseVoters(m, self, all, maxVoters)
	if voters >= len(chosen) {
		return nil
	}
	for _, one := range chosen {
		if one.alive && !m.settledVoter(one.id) {
			joining = append(joining, one.node)
		}
	}
	slices.Sort(joining)
	return joining
}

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
			all = append(all, b.candidate(true))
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
		all = append(all, b.candidate(ready))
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
			suitable := one.ready && one.alive && one.id != m.core.id && slices.Contains(s.members.voters, one.id)
			hasFailed := one.id == m.leadership.failedSuccessor // perhaps its disk hangs
			if suitable && (!hasFailed || successor == 0) {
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
