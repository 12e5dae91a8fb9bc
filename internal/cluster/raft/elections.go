package raft

import (
	"slices"
	"time"

	etcd "go.etcd.io/raft/v3"
)

const (
	tick = 50 * time.Millisecond
	// onlyMemberTick is the tick interval for a leader without followers.
	onlyMemberTick = 100 * time.Millisecond
	// electionTicks is the election timeout in ticks. A member campaigns when it has not heard from a leader for 0.5 to
	// 1 s. Kafka waits 2 s (controller.quorum.fetch.timeout.ms). Most elections start sooner; see
	// elections.disconnected.
	electionTicks = 10
	// maxSlowdown is the largest factor by which the election timeout may grow.
	maxSlowdown = 8
	// leaderGrace is how long a member waits for another message from the leader after their connection has broken.
	leaderGrace = 50 * time.Millisecond
	// campaignStep is the time between one voter's campaign and the next voter's, after they have lost the leader. A
	// successful campaign takes about that long, because it needs two syncs. A random delay of up to campaignJitter is
	// added.
	campaignStep   = 60 * time.Millisecond
	campaignJitter = 10 * time.Millisecond
)

// elections decides when this member campaigns. In three cases, it does not rely on raft's election timeout alone:
//
//   - When a sole voter starts, it campaigns immediately, because it need not wait for other candidates.
//   - When the leader's process ends, its connections break. The other voters then campaign before the timeout.
//   - When disks are slow, the timeout expires before the votes are on disk. This member therefore slows raft's clock
//     down further after each term that fails to elect a leader.
type elections struct {
	*env
	core  *core
	ticks int // ticks since raft's clock last advanced; used on the raft loop only
}

func (e *elections) start() {
	e.core.update(func(raw *etcd.RawNode, s state) {
		if len(s.members.voters) == 1 && s.members.voters[0] == e.core.id {
			_ = raw.Campaign() // cannot fail for a voter
		}
	})
}

// tick advances raft's clock, and returns the time until the next tick.
func (e *elections) tick() time.Duration {
	e.core.update(func(raw *etcd.RawNode, s state) {
		if e.ticks++; e.ticks >= slowdown(s.leaderless) {
			e.ticks = 0
			raw.Tick()
		}
	})
	if s := e.core.state(); s.leads && s.members.only(e.core.id) {
		return onlyMemberTick
	}
	return tick
}

// slowdown returns the number of ticks after which raft's clock advances by one. The number doubles with each term that
// fails to elect a leader. A vote counts only once both the voter and the candidate have it on disk. If that takes
// longer than the election timeout, the next election starts too early, and no candidate ever wins.
func slowdown(leaderlessTerms uint64) int {
	if leaderlessTerms <= 1 {
		return 1
	}
	return min(1<<min(leaderlessTerms-1, 10), maxSlowdown)
}

// disconnected handles a broken connection from a member. If that member leads and no other message from it arrives
// soon, its process has probably died. This member then forgets the leader, which allows it to vote for a new one
// immediately, and campaigns.
//
// The voters campaign one after another, in id order. If two campaigned at the same time, they could split the vote,
// and the next attempt would start only half a second later.
func (e *elections) disconnected(id uint64) {
	since := e.runtime.Now()
	e.raftLoop.After(leaderGrace, func() {
		e.core.update(func(raw *etcd.RawNode, s state) {
			if s.leader != id || s.leads || s.leaderHeard.After(since) {
				return
			}
			_ = raw.ForgetLeader()
			before := 0 // voters that campaign before this one
			for _, voter := range s.members.voters {
				if voter != id && voter < e.core.id {
					before++
				}
			}
			jitter := time.Duration(e.runtime.Rand().Int64N(int64(campaignJitter)))
			e.raftLoop.After(time.Duration(before)*campaignStep+jitter, func() { e.campaign(s.term) })
		})
	})
}

// campaign starts an election, unless the quorum has a leader again or another election has started since the given
// term. In the latter case, this member may have voted for a candidate that is about to win.
func (e *elections) campaign(term uint64) {
	e.core.update(func(raw *etcd.RawNode, s state) {
		if s.leader == 0 && s.term == term && slices.Contains(s.members.voters, e.core.id) {
			_ = raw.Campaign()
		}
	})
}
