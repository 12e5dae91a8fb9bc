package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func except(ids, others []kafka.NodeID) []kafka.NodeID {
	return slices.DeleteFunc(slices.Clone(ids), func(id kafka.NodeID) bool { return slices.Contains(others, id) })
}

// watch checks what has changed in the metadata since its last call.
func (b *balanceRun) watch() {
	before, now := b.watched, b.latestImage()
	b.watched = now
	if before == now || before == nil || before.Topic("plain") == nil {
		return
	}
	for _, h := range b.hosts {
		if before.Broker(h.id()).Active() || now.Broker(h.id()).Active() {
			b.activeAt[h.id()] = b.world.Now()
		}
	}
	for i, old := range before.Topic("plain").Partitions {
		if p := b.partitions()[i]; p != old {
			b.checkCopiesKept(old, p)
			b.checkMove(old, p)
		}
	}
}

func (b *balanceRun) checkCopiesKept(old, p *metadata.Partition) {
	if slices.Equal(old.Replicas, p.Replicas) {
		return
	}
	had := countIf(except(old.ISR, old.Adding), func(id kafka.NodeID) bool { return b.latest.Broker(id).Active() })
	b.expect(len(p.ISR) >= min(had, b.replicationFactor()), "a move has lowered the copies in sync: from %+v to %+v", old, p)
}

func (b *balanceRun) checkMove(old, p *metadata.Partition) {
	from, to := except(old.Replicas, old.Removing), except(p.Replicas, p.Removing)
	if slices.Equal(from, to) {
		return
	}
	left := except(from, to)
	reason := cmp.Or(string(p.Origin.Reason), "unseen")
	if len(left) == 0 {
		reason = "leaders"
	} else if len(except(to, except(old.Replicas, old.Adding))) == 0 {
		reason = "cancelled"
	}
	move := fmt.Sprintf("plain-%d moves from %v to %v (%s)", p.Number, from, to, reason)
	b.logf("%s", move)
	b.count("moves: "+reason, 1)
	b.movedAt = b.world.Now()
	b.expect(b.noMoves == "", "%s %s", move, b.noMoves)
	if reason == "cancelled" {
		return
	}
	if b.chosen[kafka.TopicPartition{Topic: "plain", Partition: p.Number}] {
		mustLeave := func(id kafka.NodeID) bool { return b.drained[id] || !slices.Contains(old.ISR, id) }
		b.expect(len(left) > 0 && countIf(left, mustLeave) == len(left), "%s, but a user has placed it", move)
	}
	drains := slices.ContainsFunc(left, func(id kafka.NodeID) bool { return b.drained[id] })
	b.expect(drains || !b.overAThirdDown(), "%s while over a third of the nodes are down", move)
	inMaintenance := func(id kafka.NodeID) bool { return b.latest.Intent(id).InMaintenance(b.world.Now()) }
	b.expect(reason != "repair" || !slices.ContainsFunc(left, inMaintenance), "%s off a node in maintenance", move)
}

// overAThirdDown leaves out nodes that are drained, or down with nothing to copy. The controller has a second to notice.
func (b *balanceRun) overAThirdDown() bool {
	up, down := 0, 0
	for _, h := range b.hosts {
		needed := slices.ContainsFunc(b.partitions(), func(p *metadata.Partition) bool {
			return p.Leader != kafka.NoNode && slices.Contains(p.Replicas, h.id())
		})
		switch {
		case b.drained[h.id()]:
		case h.serves() || b.world.Now().Sub(b.activeAt[h.id()]) < time.Second:
			up++
		case needed:
			down++
		}
	}
	return 3*down > up+down
}

// awaitGoals waits until nothing has moved for calmPeriod, and then checks the goals.
func (b *balanceRun) awaitGoals() {
	b.movedAt = b.world.Now()
	b.await("the end of all moves", func() bool { return b.world.Now().Sub(b.movedAt) > calmPeriod })
	if b.overAThirdDown() {
		b.count("seeds that end with over a third down", 1)
		return
	}
	for _, p := range b.partitions() {
		b.checkReplicas(p)
	}
	b.checkVoters()
	b.checkTraffic()
	b.count("seeds with the goals checked", 1)
}

// rackMates returns how many of some nodes are in the rack of another.
func (b *balanceRun) rackMates(ids []kafka.NodeID, of kafka.NodeID) int {
	return countIf(ids, func(id kafka.NodeID) bool { return b.rackOf[id] == b.rackOf[of] })
}

// checkReplicas fails if moving one replica to a disk with plenty of room would serve a goal.
func (b *balanceRun) checkReplicas(p *metadata.Partition) {
	tp := b.loads[p.Number].TopicPartition
	b.expect(p.Leader != kafka.NoNode && !p.Reassigning() && len(p.Replicas) == b.replicationFactor(), "%s ends as %+v", tp, p)
	size := b.hosts[p.Leader].process.node.Replicas.TopicNamed(tp.Topic).Partition(tp.Partition).Log().Size()
	for _, to := range b.usable() {
		if slices.Contains(p.Replicas, to.id()) || to.segmentBytes()+size > to.capacity*65/100 {
			continue
		}
		for _, id := range p.Replicas {
			stays := fmt.Sprintf("%s %v stays on node %d although node %d has room", tp, p.Replicas, id, to.number)
			b.expect(!b.isDown(id) && slices.Contains(p.ISR, id), "a copy is missing: %s", stays)
			b.expect(!b.drained[id], "a drained node is not empty: %s", stays)
			if b.chosen[tp] {
				continue
			}
			from, others := b.hosts[id], except(p.Replicas, []kafka.NodeID{id})
			here, there := b.rackMates(others, id), b.rackMates(others, to.id())
			b.expect(here <= there, "replicas share a rack: %s", stays)
			fills := from.segmentBytes() > from.capacity*82/100 && size > from.capacity/20
			b.expect(!fills || there > here, "a disk is nearly full: %s", stays)
		}
	}
}

func (b *balanceRun) checkVoters() {
	voters := b.voters()
	if slices.ContainsFunc(voters, b.isDown) {
		return // the quorum waits five minutes for a voter, which is longer than a run
	}
	b.count("seeds with the voters checked", 1)
	for _, id := range voters {
		others := except(voters, []kafka.NodeID{id})
		for _, h := range b.usable() {
			better := !slices.Contains(voters, h.id()) && b.rackMates(others, h.id()) < b.rackMates(others, id)
			b.expect(!better, "the voters %v share a rack, although node %d could replace node %d", voters, h.number, id)
		}
	}
}

// checkTraffic fails if a node with far too much traffic could hand a partition to a follower with far less.
func (b *balanceRun) checkTraffic() {
	traffic, total := map[kafka.NodeID]int{}, 0
	for i, p := range b.partitions() {
		traffic[p.Leader] += b.loads[i].traffic
		total += b.loads[i].traffic
	}
	mean := total / len(b.usable())
	margin := max(mean/10, trafficFloor)
	for i, p := range b.partitions() {
		l := b.loads[i]
		if b.chosen[l.TopicPartition] || len(p.ISR) < len(p.Replicas) || l.traffic < margin || traffic[p.Leader] < mean+3*margin {
			continue
		}
		for _, id := range p.ISR {
			better := !b.drained[id] && traffic[id]+l.traffic+2*margin < traffic[p.Leader]
			b.expect(!better, "the traffic %v is skewed, although node %d could lead %s with %d", traffic, id, l, l.traffic)
		}
	}
}
