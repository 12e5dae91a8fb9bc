package replica

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// leadership is what the leader of a partition knows about its followers in one leader epoch, and the ISR that it has
// proposed to the controller. It does no I/O: the partition calls it with its lock held, and acts on the results.
//
// The high watermark depends on the maximal ISR: the members of the ISR in the metadata, plus the members of any
// proposals that the controller may still accept. If all of these members have a record on disk, then every replica
// that the controller may elect has it, whatever happens to the proposals (KIP-497, KIP-966).
type leadership struct {
	self           kafka.NodeID
	epoch          int32 // leader epoch
	partitionEpoch int32
	epochStart     int64          // the end of the log when the epoch began
	acknowledged   int64          // no record from here on has been acknowledged with acks=1
	handingOver    bool           // a follower must also have those records to join the ISR; see handover.go
	deletedTo      int64          // records below it were deleted durably; a replica that still has them must not lead
	isr            []kafka.NodeID // the ISR in the metadata
	recovering     bool           // this node was elected although it may lack committed records
	proposal       *proposal      // pending at the controller; nil for none
	// unresolved contains the members of refused proposals. Until a change to the partition is committed, a delayed
	// copy of such a proposal may still reach another controller, which may accept it.
	unresolved []kafka.NodeID
	followers  []follower // the other replicas, in assignment order
}

// follower is another replica, as the leader sees it.
type follower struct {
	id          kafka.NodeID
	brokerEpoch int64 // the broker epoch of the process that last fetched; -1 for none
	fetched     bool  // it has fetched in this leader epoch, so its log matches the leader's up to validated
	validated   int64 // its log matches the leader's up to here, once it has appended the last response
	end         int64 // the end of its log at its last fetch
	durable     int64 // the offset up to which its log is on its disk
	logStart    int64 // the durable start of its log; -1 if unknown
	localStart  int64 // the first offset on its disk, if that is above logStart

	caughtUp  time.Time // when it last had all records
	lastEnd   int64     // the end of the leader's log when the follower last fetched
	lastFetch time.Time

	sentFrom int64 // the first offset in the last response; -1 for none
	repeats  int   // how many times it has refetched that offset
	pace     pace

	blocking      time.Time // when it became the only follower holding back the high watermark; else zero
	rejoinBackoff time.Duration
	rejoinAfter   time.Time // it must not rejoin the ISR before this time
}

// proposal is an ISR that the leader has proposed to the controller. It is resent unchanged, with the same broker
// epochs, until the controller accepts or refuses it.
type proposal struct {
	isr            []kafka.NodeID
	brokerEpochs   []int64 // the broker epoch of each member
	leaderEpoch    int32
	partitionEpoch int32
}

// registrations provides the registrations of other brokers in the metadata.
type registrations interface {
	// eligible reports whether a broker is active and its registration has the given epoch.
	eligible(id kafka.NodeID, brokerEpoch int64) bool
	// brokerEpoch returns the epoch of a broker's registration, or -1.
	brokerEpoch(id kafka.NodeID) int64
}

// newLeadership starts a leader epoch. The log covers offsets [logStart, epochStart), and nothing is known about the
// followers.
func newLeadership(self kafka.NodeID, state *metadata.Partition, logStart, epochStart int64, now time.Time) *leadership {
	l := &leadership{self: self, epoch: state.LeaderEpoch, epochStart: epochStart, acknowledged: epochStart, deletedTo: logStart}
	l.adopt(state, now)
	return l
}

// adopt applies a change to the partition that keeps the same leader epoch. The change invalidates all older proposals.
func (l *leadership) adopt(state *metadata.Partition, now time.Time) {
	if l.isr != nil && state.PartitionEpoch <= l.partitionEpoch {
		return
	}
	l.partitionEpoch, l.isr = state.PartitionEpoch, state.ISR
	l.recovering = state.Recovery == metadata.Recovering
	l.proposal, l.unresolved = nil, nil
	old := l.followers
	l.followers = make([]follower, 0, len(state.Replicas))
	for _, id := range state.Replicas {
		if id == l.self {
			continue
		}
		if i := slices.IndexFunc(old, func(f follower) bool { return f.id == id }); i >= 0 {
			l.followers = append(l.followers, old[i])
		} else {
			l.followers = append(l.followers, follower{id: id, brokerEpoch: -1, logStart: -1, caughtUp: now})
		}
	}
}

func (l *leadership) follower(id kafka.NodeID) *follower {
	for i := range l.followers {
		if l.followers[i].id == id {
			return &l.followers[i]
		}
	}
	return nil
}

// fetched handles a fetch from a follower whose log is a prefix of the leader's up to offset. durable is the follower's
// durable end, or -1 if the request does not contain it, and logStart is its log start offset. The end argument is the
// leader's log end offset.
func (l *leadership) fetched(id kafka.NodeID, brokerEpoch, offset, durable, logStart, end int64, now time.Time) {
	f := l.follower(id)
	if f == nil || brokerEpoch < f.brokerEpoch {
		return // a stale request from an earlier process
	}
	if brokerEpoch > f.brokerEpoch || !f.fetched {
		*f = follower{id: id, brokerEpoch: brokerEpoch, fetched: true, logStart: -1, sentFrom: -1, caughtUp: f.caughtUp, rejoinBackoff: f.rejoinBackoff, rejoinAfter: f.rejoinAfter}
	}
	f.validated, f.end, f.logStart = offset, offset, logStart
	f.durable = min(max(f.durable, durable), offset)
	switch {
	case offset >= end:
		f.caughtUp = now
	case f.lastEnd > 0 && offset >= f.lastEnd:
		f.caughtUp = f.lastFetch
	}
	f.lastEnd, f.lastFetch = end, now
}

// sent remembers the end offset of the records in a response. The follower may report those records as durable before
// it fetches again.
func (l *leadership) sent(id kafka.NodeID, end int64) {
	if f := l.follower(id); f != nil && f.fetched {
		f.validated = max(f.validated, end)
	}
}

// sentToAll reports whether every follower in the maximal ISR has the record at an offset, or has been sent it.
func (l *leadership) sentToAll(offset int64) bool {
	all := true
	l.maximal(func(f *follower) { all = all && f.validated > offset })
	return all
}

// repeatsFetch is called when a follower fetches from an offset. It reports whether the follower has fetched that
// offset too many times for lost responses to explain it, which suggests that the follower cannot append the records.
func (l *leadership) repeatsFetch(id kafka.NodeID, offset int64) bool {
	f := l.follower(id)
	if f == nil || f.sentFrom != offset {
		if f != nil {
			f.sentFrom, f.repeats = offset, 0
		}
		return false
	}
	f.repeats++
	return f.repeats%maxRepeats == 0
}

// progress records how much of a follower's log is durable, and reports whether the durable offset advanced.
func (l *leadership) progress(id kafka.NodeID, brokerEpoch, durable int64) bool {
	f := l.follower(id)
	if f == nil || !f.fetched || f.brokerEpoch != brokerEpoch {
		return false
	}
	durable = min(durable, f.validated)
	changed := durable > f.durable
	f.durable = max(f.durable, durable)
	return changed
}

// held returns the offset up to which records count as replicated to a follower. Normally, only the records on the
// follower's disk count. If the topic has ack.durability=memory, the records in its memory count too. Records that
// were only sent never count: the follower discards a response that arrives after a change of leader.
func (f *follower) held(memory bool) int64 {
	switch {
	case !f.fetched:
		return 0
	case memory:
		return f.end
	}
	return f.durable
}

// maximal visits the followers in the maximal ISR.
func (l *leadership) maximal(visit func(f *follower)) {
	for i := range l.followers {
		f := &l.followers[i]
		if slices.Contains(l.isr, f.id) || slices.Contains(l.unresolved, f.id) ||
			l.proposal != nil && slices.Contains(l.proposal.isr, f.id) {
			visit(f)
		}
	}
}

// committed returns the offset up to which every member of the maximal ISR has replicated the log. The "own" argument
// is the corresponding offset for this node.
func (l *leadership) committed(own int64, memory bool) int64 {
	l.maximal(func(f *follower) { own = min(own, f.held(memory)) })
	return own
}

// lag limits how far followers may fall behind.
type lag struct {
	max  time.Duration // replica.lag.time.max.ms
	slow time.Duration // replica.slow.evict.ms: how long a single follower may hold the high watermark back
}

// maxRepeats is how many times a follower repeats a fetch before the leader verifies the records.
const maxRepeats = 3

// A follower that was removed from the ISR for being slow may rejoin only after a backoff. The backoff starts at
// minRejoinBackoff and doubles each time, up to maxRejoinBackoff.
const (
	minRejoinBackoff = 10 * time.Second
	maxRejoinBackoff = 20 * time.Second
)

// propose returns the next proposal for the controller. It returns nil if none is needed, or if one is pending. The end
// and watermark arguments are the log end offset and the high watermark.
func (l *leadership) propose(lag lag, end, watermark int64, minISR int, memory bool, brokers registrations, now time.Time) *proposal {
	if l.proposal != nil {
		return nil
	}
	if l.unresolved != nil {
		return l.createProposal(l.isr, brokers)
	}
	isr := l.shrunk(lag, end, watermark, minISR, memory, now)
	for i := range l.followers {
		f := &l.followers[i]
		if slices.Contains(isr, f.id) || slices.Contains(l.isr, f.id) || !l.mayJoin(f, watermark, memory, brokers, now) {
			continue
		}
		isr = append(slices.Clip(isr), f.id)
	}
	if slices.Equal(isr, l.isr) && !l.recovering {
		return nil
	}
	return l.createProposal(isr, brokers)
}

// mayJoin reports whether a follower may join the ISR. It must be active, its backoff must be over, and its log must
// have all committed records, all records from before this epoch, and no records that were deleted durably.
func (l *leadership) mayJoin(f *follower, watermark int64, memory bool, brokers registrations, now time.Time) bool {
	held := f.held(memory)
	if l.handingOver && held < l.acknowledged {
		return false
	}
	return f.fetched && held >= watermark && held >= l.epochStart && f.logStart >= l.deletedTo && !now.Before(f.rejoinAfter) && brokers.eligible(f.id, f.brokerEpoch)
}

// shrunk returns the ISR without the followers that have fallen behind. If it evicts the follower chosen by l.slowest,
// it also starts that follower's rejoin backoff.
func (l *leadership) shrunk(lag lag, end, watermark int64, minISR int, memory bool, now time.Time) []kafka.NodeID {
	slow := l.slowest(lag, end, watermark, minISR, memory, now)
	return slices.DeleteFunc(slices.Clone(l.isr), func(id kafka.NodeID) bool {
		f := l.follower(id)
		if f == nil {
			return false
		}
		if id == slow {
			f.rejoinBackoff = min(max(minRejoinBackoff, f.rejoinBackoff*2), maxRejoinBackoff)
			f.rejoinAfter = now.Add(f.rejoinBackoff)
			return true
		}
		return f.behind(end, memory) && now.Sub(f.caughtUp) > lag.max
	})
}

// behind reports whether a follower lacks records. A follower that has all records is in sync, no matter how long ago
// it last fetched.
func (f *follower) behind(end int64, memory bool) bool { return f.held(memory) < end }

// slowest returns a follower that has been the only one holding back the high watermark for too long. It returns NoNode
// if there is no such follower, or if the ISR would be too small without it. Kafka removes such a follower only after
// replica.lag.time.max.ms, and producers have to wait until then.
func (l *leadership) slowest(lag lag, end, watermark int64, minISR int, memory bool, now time.Time) kafka.NodeID {
	var laggard *follower
	laggards := 0
	l.maximal(func(f *follower) {
		if f.held(memory) > watermark || watermark >= end {
			f.blocking = time.Time{}
			return
		}
		laggards++
		laggard = f
	})
	if laggards != 1 {
		for i := range l.followers {
			l.followers[i].blocking = time.Time{}
		}
		return kafka.NoNode
	}
	if laggard.blocking.IsZero() {
		laggard.blocking = now
	}
	// An ISR of two members is not shrunk, because only one copy would remain.
	if now.Sub(laggard.blocking) < lag.slow || len(l.isr)-1 < max(minISR, 2) || !slices.Contains(l.isr, laggard.id) {
		return kafka.NoNode
	}
	return laggard.id
}

func (l *leadership) createProposal(isr []kafka.NodeID, brokers registrations) *proposal {
	p := &proposal{isr: isr, leaderEpoch: l.epoch, partitionEpoch: l.partitionEpoch}
	for _, id := range isr {
		epoch := brokers.brokerEpoch(id)
		if f := l.follower(id); f != nil && f.fetched {
			epoch = f.brokerEpoch
		}
		p.brokerEpochs = append(p.brokerEpochs, epoch)
	}
	l.proposal = p
	return p
}

// refused handles a proposal that the controller has refused because of one of its members. The proposal's members stay
// in the maximal ISR until a change with a later partition epoch is committed, because until then a controller may
// accept a copy of the proposal. The leader therefore proposes the current ISR next, which bumps the partition epoch.
func (l *leadership) refused(p *proposal) {
	if l.proposal == p {
		l.proposal, l.unresolved = nil, append(l.unresolved, p.isr...)
	}
}
