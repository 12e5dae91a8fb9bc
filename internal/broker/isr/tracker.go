// Package isr has the rules of the in-sync replicas: what a leader knows about its followers, which records are committed,
// and which followers leave and join. It has no locks and no clock.
package isr

import (
	"cmp"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Tracker is what the leader of a partition knows about its followers in one leader epoch, and the ISR that it has
// proposed to the controller. It does no I/O: the partition calls it with its lock held, and acts on the results.
//
// The high watermark depends on the maximal ISR: the members of the ISR in the metadata, plus the members of any
// proposals that the controller may still accept. If all of these members have a record on disk, then every replica
// that the controller may elect has it, whatever happens to the proposals (KIP-497, KIP-966).
type Tracker struct {
	self           kafka.NodeID
	Epoch          int32 // leader epoch
	partitionEpoch int32
	EpochStart     int64          // the end of the log when the epoch began
	Acknowledged   int64          // no record from here on has been acknowledged with acks=1
	HandingOver    bool           // a follower must also have those records to join the ISR; see replica/handover.go
	DeletedTo      int64          // records below it were deleted durably; a replica that still has them must not lead
	ISR            []kafka.NodeID // the ISR in the metadata
	Recovering     bool           // this node was elected although it may lack committed records
	Proposal       *Proposal      // pending at the controller; nil for none
	// unresolved contains the members of refused proposals. Until a change to the partition is committed, a delayed
	// copy of such a proposal may still reach another controller, which may accept it.
	unresolved []kafka.NodeID
	Followers  []Follower // the other replicas, in assignment order
	admission  admission  // of one of the Followers
	timedAt    time.Time  // the last call of Propose
}

// Follower is another replica, as the leader sees it.
type Follower struct {
	ID          kafka.NodeID
	BrokerEpoch int64 // the broker epoch of the process that last fetched; -1 for none
	Fetched     bool  // it has fetched in this leader epoch, so its log matches the leader's up to Validated
	Validated   int64 // its log matches the leader's up to here, once it has appended the last response
	End         int64 // the end of its log at its last fetch
	Durable     int64 // the offset up to which its log is on its disk
	LogStart    int64 // the durable start of its log; -1 if unknown
	LocalStart  int64 // the first offset on its disk, if that is above LogStart

	LastFetch time.Time
	goal      int64     // it has caught up with the time goalAt when it fetches from here
	goalAt    time.Time // when the leader's log ended at goal

	sentFrom int64 // the first offset in the last response; -1 for none
	repeats  int   // how many times it has refetched that offset

	wait wait
	history
}

// history is the part of a Follower that outlives the follower's process.
type history struct {
	CaughtUp   time.Time // it has all records that the leader had then
	joined     time.Time // when it was last proposed for the ISR; zero if it has been in it from the start
	rejoin     penalty
	admissions penalty
	leaving    Event // why the pending proposal leaves it out
	news       News
}

// Proposal is an ISR that the leader has proposed to the controller. It is resent unchanged, with the same broker
// epochs, until the controller accepts or refuses it.
type Proposal struct {
	ISR            []kafka.NodeID
	BrokerEpochs   []int64 // the broker epoch of each member
	LeaderEpoch    int32
	PartitionEpoch int32
}

// Registrations provides the registrations of other brokers in the metadata.
type Registrations interface {
	// Eligible reports whether a broker is active and its registration has the given epoch.
	Eligible(id kafka.NodeID, brokerEpoch int64) bool
	// BrokerEpoch returns the epoch of a broker's registration, or -1.
	BrokerEpoch(id kafka.NodeID) int64
}

// NewTracker starts a leader epoch. The log covers offsets [logStart, epochStart), and nothing is known about the
// followers.
func NewTracker(self kafka.NodeID, state *metadata.Partition, logStart, epochStart int64, now time.Time) *Tracker {
	t := &Tracker{self: self, Epoch: state.LeaderEpoch, EpochStart: epochStart, Acknowledged: epochStart, DeletedTo: logStart}
	t.Adopt(state, now)
	return t
}

// Adopt applies a change to the partition that keeps the same leader epoch. The change invalidates all older proposals.
func (t *Tracker) Adopt(state *metadata.Partition, now time.Time) {
	if t.ISR != nil && state.PartitionEpoch <= t.partitionEpoch {
		return
	}
	t.noteChanges(state.ISR)
	t.partitionEpoch, t.ISR = state.PartitionEpoch, state.ISR
	t.Recovering = state.Recovery == metadata.Recovering
	t.Proposal, t.unresolved = nil, nil
	old := t.Followers
	t.Followers = make([]Follower, 0, len(state.Replicas))
	for _, id := range state.Replicas {
		if id == t.self {
			continue
		}
		if i := slices.IndexFunc(old, func(f Follower) bool { return f.ID == id }); i >= 0 {
			t.Followers = append(t.Followers, old[i])
		} else {
			t.Followers = append(t.Followers, Follower{ID: id, BrokerEpoch: -1, LogStart: -1, history: history{CaughtUp: now}})
		}
	}
	if t.Follower(t.admission.follower) == nil {
		t.admission = admission{}
	}
}

// noteChanges compares the ISR with the next one.
func (t *Tracker) noteChanges(next []kafka.NodeID) {
	for i := range t.Followers {
		f := &t.Followers[i]
		switch was, is := slices.Contains(t.ISR, f.ID), slices.Contains(next, f.ID); {
		case was && !is:
			f.news.Event = cmp.Or(f.leaving, LeftUnasked)
		case is && !was:
			f.admissions = penalty{}
			f.rejoin.until = time.Time{} // if it was needed earlier
		}
		f.leaving = NoEvent
	}
}

// Follower returns a follower, or nil if the node has no replica.
func (t *Tracker) Follower(id kafka.NodeID) *Follower {
	for i := range t.Followers {
		if t.Followers[i].ID == id {
			return &t.Followers[i]
		}
	}
	return nil
}

// Fetched handles a fetch from a follower whose log is a prefix of the leader's up to offset. durable is the follower's
// durable end, or -1 if the request does not contain it, and logStart is its log start offset. The end argument is the
// leader's log end offset.
func (t *Tracker) Fetched(id kafka.NodeID, brokerEpoch, offset, durable, logStart, end int64, now time.Time) {
	f := t.Follower(id)
	if f == nil || brokerEpoch < f.BrokerEpoch {
		return // a stale request from an earlier process
	}
	if brokerEpoch > f.BrokerEpoch || !f.Fetched {
		*f = Follower{ID: id, BrokerEpoch: brokerEpoch, Fetched: true, LogStart: -1, sentFrom: -1, history: f.history}
	}
	f.Validated, f.End, f.LogStart = offset, offset, logStart
	f.Durable = min(max(f.Durable, durable), offset)
	f.LastFetch = now
	if offset >= f.goal {
		if f.goalAt.After(f.CaughtUp) {
			f.CaughtUp = f.goalAt
		}
		f.goal, f.goalAt = end, now
	}
	if offset >= end {
		f.CaughtUp = now
	}
}

// Sent remembers the end offset of the records in a response. The follower may report those records as durable before
// it fetches again.
func (t *Tracker) Sent(id kafka.NodeID, end int64) {
	if f := t.Follower(id); f != nil && f.Fetched {
		f.Validated = max(f.Validated, end)
	}
}

// SentToAll reports whether every follower in the maximal ISR has the record at an offset, or has been sent it.
func (t *Tracker) SentToAll(offset int64) bool {
	all := true
	t.Maximal(func(f *Follower) { all = all && f.Validated > offset })
	return all
}

// RepeatsFetch is called when a follower fetches from an offset. It reports whether the follower has fetched that
// offset too many times for lost responses to explain it, which suggests that the follower cannot append the records.
func (t *Tracker) RepeatsFetch(id kafka.NodeID, offset int64) bool {
	f := t.Follower(id)
	if f == nil || f.sentFrom != offset {
		if f != nil {
			f.sentFrom, f.repeats = offset, 0
		}
		return false
	}
	f.repeats++
	return f.repeats%maxRepeats == 0
}

// Progress records how much of a follower's log is durable, and reports whether the durable offset advanced.
func (t *Tracker) Progress(id kafka.NodeID, brokerEpoch, durable int64) bool {
	f := t.Follower(id)
	if f == nil || !f.Fetched || f.BrokerEpoch != brokerEpoch {
		return false
	}
	durable = min(durable, f.Validated)
	changed := durable > f.Durable
	f.Durable = max(f.Durable, durable)
	return changed
}

// Held returns the offset up to which records count as replicated to a follower. Normally, only the records on the
// follower's disk count. If the topic has ack.durability=memory, the records in its memory count too. Records that
// were only sent never count: the follower discards a response that arrives after a change of leader.
func (f *Follower) Held(memory bool) int64 {
	switch {
	case !f.Fetched:
		return 0
	case memory:
		return f.End
	}
	return f.Durable
}

// Maximal visits the followers in the maximal ISR.
func (t *Tracker) Maximal(visit func(f *Follower)) {
	for i := range t.Followers {
		if f := &t.Followers[i]; t.counts(f.ID) {
			visit(f)
		}
	}
}

// counts reports whether a node is in the maximal ISR.
func (t *Tracker) counts(id kafka.NodeID) bool {
	proposed := t.Proposal != nil && slices.Contains(t.Proposal.ISR, id)
	return slices.Contains(t.ISR, id) || proposed || slices.Contains(t.unresolved, id)
}

// Committed returns the offset up to which every member of the maximal ISR has replicated the log, and so has a follower
// that is being admitted. The "own" argument is the corresponding offset for this node.
func (t *Tracker) Committed(own int64, memory bool) int64 {
	t.Maximal(func(f *Follower) { own = min(own, f.Held(memory)) })
	if t.Admitting() {
		own = min(own, t.Follower(t.admission.follower).Held(memory))
	}
	return own
}

// maxRepeats is how many times a follower repeats a fetch before the leader verifies the records.
const maxRepeats = 3

func (t *Tracker) createProposal(isr []kafka.NodeID, brokers Registrations) *Proposal {
	p := &Proposal{ISR: isr, LeaderEpoch: t.Epoch, PartitionEpoch: t.partitionEpoch}
	for _, id := range isr {
		epoch := brokers.BrokerEpoch(id)
		if f := t.Follower(id); f != nil && f.Fetched {
			epoch = f.BrokerEpoch
		}
		p.BrokerEpochs = append(p.BrokerEpochs, epoch)
	}
	t.Proposal = p
	return p
}

// Refused handles a proposal that the controller has refused because of one of its members. The proposal's members stay
// in the maximal ISR until a change with a later partition epoch is committed, because until then a controller may
// accept a copy of the proposal. The leader therefore proposes the current ISR next, which bumps the partition epoch.
func (t *Tracker) Refused(p *Proposal) {
	if t.Proposal == p {
		t.Proposal, t.unresolved = nil, append(t.unresolved, p.ISR...)
	}
}
