package consumer

import (
	"time"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// rebalance starts a rebalance, or continues the current one.
func (g *classicGroup) rebalance(d *decision) {
	if g.state == preparingRebalance {
		g.completeIfAllJoined(d)
		return
	}
	g.prepareRebalance(d)
}

// prepareRebalance starts a rebalance. The group must not already be in the preparingRebalance state.
func (g *classicGroup) prepareRebalance(d *decision) {
	if g.state == completingRebalance {
		g.failSyncs(d, kafka.RebalanceInProgress)
	}
	g.stopTimers()
	clear(g.unsynced)
	g.initialDelay = g.state == empty
	g.setState(preparingRebalance)
	if g.initialDelay {
		delay := g.machine.config.Classic.InitialRebalanceDelay
		g.delayFirstGeneration(delay, max(g.rebalanceTimeout()-delay, 0))
		return
	}
	g.stopJoinTimer = g.machine.Host.After(g.rebalanceTimeout(), g.joinTimedOut)
	g.completeIfAllJoined(d)
}

// delayFirstGeneration waits for more members to join a group that was empty. Otherwise a hundred consumers that start
// together would cause a hundred rebalances (KIP-134). If more members join during the delay, the delay is extended.
// The argument named remaining caps the total length of these extensions.
func (g *classicGroup) delayFirstGeneration(delay, remaining time.Duration) {
	g.stopJoinTimer = g.machine.Host.After(delay, func(d *decision) {
		if g.joinedDuringDelay && remaining > 0 {
			g.joinedDuringDelay = false
			g.delayFirstGeneration(min(g.machine.config.Classic.InitialRebalanceDelay, remaining), max(remaining-delay, 0))
			return
		}
		g.joinTimedOut(d)
	})
}

// completeIfAllJoined starts the next generation if all members have joined.
func (g *classicGroup) completeIfAllJoined(d *decision) {
	if g.state == preparingRebalance && !g.initialDelay && len(g.pendingIDs) == 0 && g.joinedMembers() == len(g.members) {
		g.startGeneration(d)
	}
}

// minRejoinWait is the minimum time that a group without a leader waits for its static members.
const minRejoinWait = time.Second

// joinTimedOut starts the next generation without the members that have not joined. Static members stay until their
// sessions expire, because they may return.
func (g *classicGroup) joinTimedOut(d *decision) {
	g.stopJoinTimer = nil
	for _, m := range append([]*classicMember(nil), g.members...) {
		if m.replyJoin == nil && m.instanceID == nil {
			g.removeMember(d, m)
		}
	}
	if len(g.members) > 0 && !g.electLeader() {
		// Only static members are left, and none has joined, so there is no leader. Wait again, even if their
		// rebalance timeout is 0.
		g.stopJoinTimer = g.machine.Host.After(max(g.rebalanceTimeout(), minRejoinWait), g.joinTimedOut)
		return
	}
	g.startGeneration(d)
}

// electLeader chooses the leader from the members that have joined. It returns false if none has joined.
func (g *classicGroup) electLeader() bool {
	if leader := g.byID[g.leader]; leader != nil && leader.replyJoin != nil {
		return true
	}
	for _, m := range g.members {
		if m.replyJoin != nil {
			g.leader = m.id
			return true
		}
	}
	return false
}

// startGeneration starts the next generation and answers all JoinGroup requests.
func (g *classicGroup) startGeneration(d *decision) {
	g.stopTimers()
	g.initialDelay, g.joinedDuringDelay = false, false
	g.departures = departures{}
	if len(g.members) == 0 {
		d.Append(g.emptyRecord()) // the replay of this record sets the state to empty
		return
	}
	member.SetEpoch(g.Table, &g.generation, g.generation+1)
	g.protocol = g.vote()
	g.readTopics()
	g.setState(completingRebalance)
	clear(g.unsynced)
	for _, m := range g.members {
		m.finishJoin(d, g.joinResponse(m))
		m.isNew = false
		g.renewSession(m, m.sessionTimeout)
		g.unsynced[m.id] = true
	}
	g.stopSyncTimer = g.machine.Host.After(g.rebalanceTimeout(), g.syncTimedOut)
}

// syncTimedOut removes members that have joined the generation but not requested their assignment.
func (g *classicGroup) syncTimedOut(d *decision) {
	g.stopSyncTimer = nil
	if len(g.unsynced) == 0 || g.state != completingRebalance && g.state != stable {
		return
	}
	for _, m := range append([]*classicMember(nil), g.members...) {
		if g.unsynced[m.id] {
			g.removeMember(d, m)
		}
	}
	g.prepareRebalance(d)
}

// failSyncs answers all waiting SyncGroup requests with an error, because a new rebalance replaces the current one. It
// also discards the assignments of all members.
func (g *classicGroup) failSyncs(d *decision, code kafka.ErrorCode) {
	for _, m := range g.members {
		m.assignment = nil
		if m.replySync != nil {
			m.finishSync(d, syncFailed(code))
			g.renewSession(m, m.sessionTimeout)
		}
	}
}
