package raft

import (
	"fmt"
	"sync"
	"time"

	etcd "go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// maxBatch is the largest batch that Append accepts. maxUncommitted limits the entries that are proposed but not
	// yet committed; it leaves space for the batches that package statemachine has in flight.
	maxBatch       = 8 << 20
	maxUncommitted = 16 << 20
	// If a member hears nothing from the leader for leaderTimeout, it stops expecting raft to deliver committed
	// entries, and pulls them from other nodes instead (see puller).
	leaderTimeout = 1500 * time.Millisecond
)

// core is the Raft algorithm itself: etcd's RawNode, the in-memory log, and queues for the work that RawNode requests.
//
// RawNode does no I/O. It returns entries to write, entries to apply and messages to send, and needs to know when they
// have been written and applied. core queues this work in the order in which RawNode returns it. The disk loop writes
// entries (see disk); the raft loop applies entries and sends messages (see Node.process).
//
// The other components read a copy of the state, and change the RawNode through core.update. RawNode runs under a mutex
// rather than on a loop, because Append must return an offset immediately.
type core struct {
	id      uint64 // the raft id of this member
	dir     string // the metadata directory, for error messages
	runtime loop.Runtime
	// wakeDisk and wakeRaft tell the loops that work is queued. They are called with mu held, so they must not block.
	wakeDisk, wakeRaft func()

	mu    sync.Mutex // guards all fields below
	raw   *etcd.RawNode
	store *store

	// Work for the disk loop.
	writes    []*raftpb.Message
	diskAwake bool // wakeDisk was called, and the disk loop has not taken its work yet

	// Work for the raft loop.
	committed []*raftpb.Message // with entries to apply
	outbox    []*raftpb.Message // for other members
	confirmed []etcd.ReadState  // see confirmations
	raftAwake bool

	leads       bool
	leader      uint64 // 0 if unknown
	term        uint64
	lastLedTerm uint64               // the last term in which this member knew a leader
	heard       map[uint64]time.Time // when this node last heard from each member

	logChecked bool // a heartbeat has passed checkLog

	closed bool // raft accepts no more input, but queued work still completes
	failed bool // all work has stopped
}

// state is this member's view of the quorum at one moment.
type state struct {
	running     bool // the node is neither closed nor failed
	leads       bool
	leader      uint64 // 0 if unknown
	leaderHeard time.Time
	term        uint64
	leaderless  uint64 // how many terms have passed since the last one that had a leader
	members     members
}

// hearsLeader reports whether this node leads, or has heard from the leader recently. If neither is true, raft is not
// delivering committed entries to this node.
func (s state) hearsLeader(now time.Time) bool {
	return s.leads || s.leader != 0 && now.Sub(s.leaderHeard) < leaderTimeout
}

// quorumState extends state with everything that raft knows about the members.
type quorumState struct {
	state
	commit   uint64 // the last committed entry
	last     uint64 // the last entry in this member's log
	progress []progress
}

// progress describes how much of the log a member has. The match field is valid only on the leader.
type progress struct {
	id            uint64
	voter         bool
	match         uint64    // the last entry that the member is known to have on disk
	heard         time.Time // when this node last received a message from the member
	needsSnapshot bool      // valid only on the leader
}

func newCore(id uint64, o *Options, r *recovered) (c *core, err error) {
	c = &core{id: id, dir: o.Dir, runtime: o.Runtime, heard: map[uint64]time.Time{}, term: r.hard.term, lastLedTerm: r.hard.term}
	c.store = newStore(r.snapshot, r.hard, r.entries)
	c.raw, err = etcd.NewRawNode(&etcd.Config{
		ID: id, Storage: c.store, Applied: r.snapshot.id.index, Logger: logger{o.Log},
		ElectionTick: electionTicks, HeartbeatTick: 1, PreVote: true, CheckQuorum: true, StepDownOnRemoval: true,
		AsyncStorageWrites: true, MaxCommittedSizePerReady: maxUncommitted, MaxUncommittedEntriesSize: maxUncommitted,
		MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 256, MaxInflightBytes: maxUncommitted,
		ReadOnlyOption: etcd.ReadOnlySafe, DisableProposalForwarding: true,
	})
	return c, err
}

func (c *core) state() state {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stateLocked()
}

func (c *core) stateLocked() state {
	return state{running: !c.closed && !c.failed, leads: c.leads, leader: c.leader, leaderHeard: c.heard[c.leader],
		term: c.term, leaderless: c.term - c.lastLedTerm, members: c.store.members}
}

func (c *core) quorumState() quorumState {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := quorumState{state: c.stateLocked(), commit: c.raw.BasicStatus().HardState.GetCommit(), last: c.store.last()}
	c.raw.WithProgress(func(id uint64, kind etcd.ProgressType, p tracker.Progress) {
		s.progress = append(s.progress, progress{id, kind == etcd.ProgressTypePeer, p.Match, c.heard[id], p.State == tracker.StateSnapshot})
	})
	return s
}

// update calls f with the RawNode and the current state, and queues the resulting work. After the node has closed or
// failed, it does nothing. f must not call core.
func (c *core) update(f func(raw *etcd.RawNode, s state)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed && !c.failed {
		f(c.raw, c.stateLocked())
		c.collect()
	}
}

// step passes a message from another member to raft.
func (c *core) step(m *raftpb.Message) (err error) {
	c.update(func(raw *etcd.RawNode, s state) {
		c.heard[m.GetFrom()] = c.runtime.Now()
		if err = c.checkLog(m); err == nil {
			c.logChecked = c.logChecked || m.GetType() == raftpb.MsgHeartbeat
			_ = raw.Step(m) // raft ignores stale messages
		}
	})
	return err
}

// checkLog fails if the leader's heartbeat shows that this member has lost part of its log. A heartbeat commits only
// entries that the receiver has acknowledged, so they must be in its log. Raft itself panics if they are not.
func (c *core) checkLog(m *raftpb.Message) error {
	if m.GetType() == raftpb.MsgHeartbeat && m.GetTerm() >= c.term && m.GetCommit() > c.store.last() {
		return &OldCopyError{Dir: c.dir, Last: c.store.last(), Acknowledged: m.GetCommit()}
	}
	return nil
}

// AwaitsLogCheck reports whether this node is a voter that follows a leader, but has had no heartbeat yet. The first
// heartbeat may stop the node with an OldCopyError.
func (n *Node) AwaitsLogCheck() bool {
	c := n.core
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.logChecked && !c.leads && c.store.members.settledVoter(c.id)
}

// OldCopyError means that a member's log lacks entries that the member has acknowledged.
type OldCopyError struct {
	Dir                string
	Last, Acknowledged uint64
}

// Cause describes the error without a remedy.
func (e *OldCopyError) Cause() string {
	return fmt.Sprintf("the metadata log in %s ends at entry %d, but this node has acknowledged entry %d: "+
		"the directory was restored from an old backup, or is an old copy", e.Dir, e.Last, e.Acknowledged)
}

func (e *OldCopyError) Error() string {
	return e.Cause() + "; remove it and start the node with --join HOST:PORT of another node"
}

// propose appends a batch and returns the offset after the batch. It fails unless this node leads in the given epoch.
func (c *core) propose(epoch int32, batch []byte) (next int64, err error) {
	if len(batch) > maxBatch {
		return 0, kafka.RecordListTooLarge
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failed || c.closed || !c.leads || c.term != uint64(epoch) {
		return 0, kafka.NotLeaderOrFollower
	}
	if err := c.raw.Propose(batch); err != nil {
		// The leader is transferring its leadership, or has too many uncommitted entries. NotController, unlike
		// NotLeaderOrFollower, makes the active controller reload the log and continue in this epoch.
		return 0, fmt.Errorf("%w: %v", kafka.NotController, err)
	}
	c.collect()
	return int64(c.store.last()) + 1, nil
}

// changeMembers applies a committed membership change.
func (c *core) changeMembers(change raftpb.ConfChangeI) members {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.store.members = membersOf(c.raw.ApplyConfChange(change))
	return c.store.members
}

func (c *core) setMembers(m members) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.store.members = m
}

// collect takes all work that raft has ready and queues it for the loops. c.mu must be held, so that work is queued in
// the order in which raft returns it.
func (c *core) collect() {
	for c.raw.HasReady() {
		ready := c.raw.Ready()
		// Entries reach the store before they reach the disk. Raft does not read an entry from the store until
		// c.written has reported that the entry is on disk.
		must.NoError(c.store.Append(ready.Entries), "keep entries in memory")
		if ready.SoftState != nil {
			c.leader, c.leads = ready.SoftState.Lead, ready.SoftState.RaftState == etcd.StateLeader
			c.signalRaft()
		}
		if !etcd.IsEmptyHardState(ready.HardState) {
			c.term = ready.HardState.GetTerm()
		}
		if c.leader != 0 {
			c.lastLedTerm = c.term
		}
		if len(ready.ReadStates) > 0 {
			c.confirmed = append(c.confirmed, ready.ReadStates...)
			c.signalRaft()
		}
		for _, m := range ready.Messages {
			switch m.GetTo() {
			case etcd.LocalAppendThread:
				if !etcd.IsEmptySnap(m.GetSnapshot()) {
					must.NoError(c.store.install(m.GetSnapshot()), "keep a snapshot in memory")
				}
				c.writes = append(c.writes, m)
			case etcd.LocalApplyThread:
				c.committed = append(c.committed, m)
			default:
				c.outbox = append(c.outbox, m)
			}
		}
	}
	if len(c.writes) > 0 && !c.diskAwake {
		c.diskAwake = true
		c.wakeDisk()
	}
	if len(c.committed)+len(c.outbox) > 0 {
		c.signalRaft()
	}
}

func (c *core) signalRaft() {
	if !c.raftAwake {
		c.raftAwake = true
		c.wakeRaft()
	}
}

// takeWrites returns the messages that the disk loop must write, or nil after the node has failed.
func (c *core) takeWrites() []*raftpb.Message {
	c.mu.Lock()
	defer c.mu.Unlock()
	writes := c.writes
	c.writes, c.diskAwake = nil, false
	if c.failed {
		return nil
	}
	return writes
}

// written tells raft that writes are on disk.
func (c *core) written(writes []*raftpb.Message) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finish(writes)
}

// takeCommitted returns the messages that the raft loop must apply and send. ok is false after the node has failed.
func (c *core) takeCommitted() (committed, outbox []*raftpb.Message, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	committed, outbox = c.committed, c.outbox
	c.committed, c.outbox, c.raftAwake = nil, nil, false
	return committed, outbox, !c.failed
}

// applied tells raft that committed entries were applied, and returns the resulting state.
func (c *core) applied(committed []*raftpb.Message) state {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.finish(committed)
	return c.stateLocked()
}

// takeConfirmed returns the queued read states, each of which confirms that this member is still the leader.
func (c *core) takeConfirmed() []etcd.ReadState {
	c.mu.Lock()
	defer c.mu.Unlock()
	confirmed := c.confirmed
	c.confirmed = nil
	return confirmed
}

// finish delivers the messages that raft held back until the given work was done. Some are addressed to this member
// itself.
func (c *core) finish(work []*raftpb.Message) {
	for _, w := range work {
		for _, m := range w.GetResponses() {
			if m.GetTo() == c.id {
				_ = c.raw.Step(m) // raft ignores stale messages
			} else {
				c.outbox = append(c.outbox, m)
			}
		}
	}
	c.collect()
}

// close stops raft from accepting input. Queued work continues until fail is called.
func (c *core) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
}

// fail stops all work. It reports whether this is the first call.
func (c *core) fail() (first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	first = !c.failed
	c.failed, c.leads = true, false
	return first
}

// reportUnreachable tells raft that a message to a member was lost.
func (c *core) reportUnreachable(id uint64) {
	c.update(func(raw *etcd.RawNode, _ state) { raw.ReportUnreachable(id) })
}

// reportSnapshot tells raft whether a snapshot has reached a member.
func (c *core) reportSnapshot(id uint64, received bool) {
	status := etcd.SnapshotFinish
	if !received {
		status = etcd.SnapshotFailure
	}
	c.update(func(raw *etcd.RawNode, _ state) { raw.ReportSnapshot(id, status) })
}

// snapshotWritten records that a snapshot from the leader is on disk.
func (c *core) snapshotWritten(id snapshotID, m members) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.store.newest, c.store.newestMembers = id, m
}

// compact records that a local snapshot is on disk, and drops old entries from memory. The tail argument is the number
// of entries before the snapshot to keep.
func (c *core) compact(id snapshotID, m members, tail uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if id.index > c.store.newest.index {
		c.store.compact(id, m, tail)
	}
}

// log returns the index of the newest snapshot, and the entries after it.
func (c *core) log() (snapshot uint64, entries []*raftpb.Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.store.newest.index, c.store.entriesAfter(c.store.newest.index)
}
