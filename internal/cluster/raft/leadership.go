package raft

import (
	"slices"
	"time"

	etcd "go.etcd.io/raft/v3"
)

const (
	// heardTimeout is how long a member counts as running after its last message.
	heardTimeout = time.Second
	// maxDiskLag is how long the leader's disk may take to write entries that a majority already has on disk.
	maxDiskLag = time.Second
	// transferTimeout limits how long a leadership transfer may take.
	transferTimeout = time.Second
)

// leadership tells this node's controller when the node starts and stops leading, and transfers leadership to other
// voters.
type leadership struct {
	*env
	core     *core
	peers    *peers
	onLeader func(epoch int32, leads bool)

	// The fields below are used on the raft loop only.

	epoch int32     // the epoch that was reported to onLeader; 0 while this node does not lead
	since time.Time // when that epoch started
	// endTransfer ends the current transfer; it is nil if there is none.
	endTransfer func()
	// failedSuccessor is the voter to which the last transfer of this epoch timed out, or 0.
	failedSuccessor uint64
	// diskLag holds the index of a committed entry that is not on this leader's own disk yet, and the time at which the
	// leader noticed the lag. The index is 0 if there is no such entry.
	diskLag struct {
		index uint64
		since time.Time
	}
}

// update calls onLeader if the epoch in which this node leads has changed.
func (l *leadership) update(epoch int32, leads bool) {
	if l.epoch != 0 && (!leads || epoch != l.epoch) {
		ended := l.epoch
		l.epoch = 0
		l.onLeader(ended, false)
	}
	if leads && l.epoch == 0 {
		l.epoch, l.since, l.failedSuccessor = epoch, l.runtime.Now(), 0
		l.onLeader(epoch, true)
	}
	if l.epoch == 0 && l.endTransfer != nil {
		l.endTransfer()
	}
}

// transfer makes another voter the leader. It calls done when that has happened, or after transferTimeout.
func (l *leadership) transfer(to uint64, done func()) {
	var stopTimer func()
	l.endTransfer = func() {
		l.endTransfer = nil
		stopTimer()
		done()
	}
	stopTimer = l.raftLoop.After(transferTimeout, func() {
		if l.endTransfer != nil {
			l.failedSuccessor = to
			l.endTransfer()
		}
	})
	l.core.update(func(raw *etcd.RawNode, _ state) { raw.TransferLeader(to) })
}

// checkDisk transfers leadership to another voter if this leader's own disk has been lagging for maxDiskLag.
//
// Entries are committed as soon as a majority has them on disk, but a leader applies only what is on its own disk.
// While its disk hangs, therefore, no metadata change takes effect. Its followers do not notice, because heartbeats
// need no disk. The leader keeps its role if the other running voters do not form a majority, or if all disks are
// equally slow, because in those cases no entry is committed before it is on the leader's disk.
func (l *leadership) checkDisk() {
	s := l.core.quorumState()
	if !s.leads || !s.running || l.endTransfer != nil {
		l.diskLag.index = 0
		return
	}
	now := l.runtime.Now()
	var own, best, successor uint64
	for _, p := range s.progress {
		switch {
		case p.id == l.core.id:
			own = p.match
		case now.Sub(p.heard) < heardTimeout && p.match > best && slices.Contains(s.members.voters, p.id):
			best, successor = p.match, p.id
		}
	}
	lag := &l.diskLag
	switch {
	case own >= s.commit || successor == 0:
		lag.index = 0
	case own >= lag.index || lag.index == 0:
		lag.index, lag.since = s.commit, now
	case now.Sub(lag.since) >= maxDiskLag:
		l.log.Warn("metadata disk is slow, transferring metadata quorum leadership",
			"to", l.peers.nodeIDs(successor)[0], "slow_for", now.Sub(lag.since).Round(time.Millisecond))
		lag.index = 0
		l.core.update(func(raw *etcd.RawNode, _ state) { raw.TransferLeader(successor) })
	}
}
