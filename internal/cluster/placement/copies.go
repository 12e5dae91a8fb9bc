package placement

import (
	"cmp"
	"slices"
)

// Evacuate moves all replicas off some brokers, first those of the partitions with the fewest copies in sync. A copy matters
// more than a rack, so it puts replicas into one rack if it must. Later steps may bring replicas back, unless the
// brokers are down or drained.
func (s *Plan) Evacuate(ids []int32, reason Reason, scope Scope) (stuck []Stuck) {
	type replica struct {
		*partition
		from *broker
	}
	step := s.step(reason, scope)
	step.avoided = ids
	var replicas []replica
	for _, b := range s.brokers {
		if !slices.Contains(ids, b.ID) {
			continue
		}
		for _, p := range b.held {
			replicas = append(replicas, replica{p, b})
		}
	}
	// Large replicas go first, because small ones can fill the gaps that they leave.
	slices.SortStableFunc(replicas, func(a, b replica) int { return cmp.Or(len(a.InSync)-len(b.InSync), b.rank-a.rank) })
	for _, r := range replicas {
		to, obstacle := step.bestBroker(r.partition, r.from, Tight)
		switch {
		case to == nil:
			stuck = append(stuck, Stuck{r.Topic, r.Number, r.from.ID, obstacle})
		case step.movable(r.partition):
			step.move(r.partition, r.from, to)
		}
	}
	return append(stuck, s.stuckOnTheirWay(ids)...)
}

// stuckOnTheirWay returns the replicas that have begun to leave some brokers, and have lost their leader since.
func (s *Plan) stuckOnTheirWay(ids []int32) (stuck []Stuck) {
	for i := range s.partitions {
		p := &s.partitions[i]
		for _, id := range p.Removing {
			if p.Leader < 0 && slices.Contains(ids, id) {
				stuck = append(stuck, Stuck{p.Topic, p.Number, id, NoLeader})
			}
		}
	}
	return stuck
}

// TooManyDown reports whether over a third of the brokers are down. That is more likely the network than the machines, and
// copying all their replicas would overload the rest. Brokers that are drained, or down with nothing to copy, do not count.
func (c Cluster) TooManyDown() bool {
	needed := map[int32]bool{}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		for _, id := range slices.Concat(p.Replicas, p.Removing) {
			needed[id] = needed[id] || p.Leader >= 0
		}
	}
	up, down := 0, 0
	for _, b := range c.Brokers {
		up += oneIf(!b.Drained && !b.Down)
		down += oneIf(!b.Drained && b.Down && needed[b.ID])
	}
	return 3*down > up+down
}

// bestBroker returns the best broker for a replica among those that it fills to at most the given level, or else the
// obstacle. from is the broker that has the replica, or nil if it is an additional one.
func (s *step) bestBroker(p *partition, from *broker, level Fill) (best *broker, obstacle Obstacle) {
	if p.Leader < 0 {
		return nil, NoLeader
	}
	obstacle = TooFewNodes
	var least targetRank
	for _, b := range s.brokers {
		if !b.open() || slices.Contains(p.on, b) || slices.Contains(s.avoided, b.ID) {
			continue
		}
		obstacle = NoRoom
		if !b.fits(p, level) {
			continue
		}
		if rank := p.targetRank(from, b); best == nil || rank.compare(least) < 0 {
			best, least = b, rank
		}
	}
	return best, obstacle
}

func (p *partition) targetRank(from, to *broker) targetRank {
	return targetRank{
		crowding:  p.crowding(from, to),
		fillsDisk: oneIf(!to.fits(p, Comfortable)),
		goesAway:  oneIf(to.Maintenance || to.leaving),
		needsCopy: oneIf(!p.IsOn(to.ID)),
		bytes:     oneIf(p.weight > 0) * to.bytes.steps(),
		replicas:  to.replicas,
		leaders:   oneIf(p.on[0] == from) * to.leaders,
		ofTopic:   p.ofTopic[to.ID].replicas,
	}
}

// topic returns the partitions of a topic.
func (s *Plan) topic(name string) []partition {
	first, _ := slices.BinarySearchFunc(s.partitions, name, func(p partition, name string) int { return cmp.Compare(p.Topic, name) })
	end := first
	for end < len(s.partitions) && s.partitions[end].Topic == name {
		end++
	}
	return s.partitions[first:end]
}

// AddReplicas adds replicas to the partitions of a topic that have fewer than the given number.
func (s *Plan) AddReplicas(topic string, replicas int, scope Scope) (stuck []Stuck) {
	step := s.step(ForReplicas, scope)
	partitions := s.topic(topic)
	for i := range partitions {
		p := &partitions[i]
		if step.Budget.exhausted() || !step.allows(p.Partition) {
			continue
		}
		for len(p.on) < replicas {
			to, obstacle := step.bestBroker(p, nil, Tight)
			if to == nil {
				stuck = append(stuck, Stuck{p.Topic, p.Number, -1, obstacle})
				break
			}
			step.assign(p, append(slices.Clone(p.on), to))
		}
	}
	return stuck
}

// Resize gives each partition of a topic the given number of replicas. A partition that grows keeps all its replicas, in
// their order. A partition that shrinks first drops the replicas that are not in sync, and keeps its leader.
func (s *Plan) Resize(topic string, replicas int, scope Scope) []Stuck {
	stuck := s.AddReplicas(topic, replicas, scope)
	step := s.step(ForReplicas, scope)
	partitions := s.topic(topic)
	for i := range partitions {
		p := &partitions[i]
		if len(p.on) > replicas && p.Leader < 0 {
			stuck = append(stuck, Stuck{p.Topic, p.Number, -1, NoLeader})
		}
		for len(p.on) > replicas && step.movable(p) {
			worst := p.worstReplica()
			step.assign(p, slices.Delete(slices.Clone(p.on), worst, worst+1))
		}
	}
	return stuck
}

// worstReplica returns the place of the replica that a partition needs least.
func (p *partition) worstReplica() (worst int) {
	var most replicaRank
	for place, b := range p.on {
		rank := replicaRank{
			outOfSync:    oneIf(b.Down || !slices.Contains(p.InSync, b.ID)),
			follows:      oneIf(b.ID != p.Leader),
			closed:       oneIf(!b.open()),
			neighbours:   p.neighbours(b, b),
			unwanted:     oneIf(b.leaving || !b.holds(0, Filling)),
			notPreferred: oneIf(place > 0),
			bytes:        oneIf(p.weight > 0) * b.bytes.steps(),
			replicas:     b.replicas,
		}
		if place == 0 || rank.compare(most) >= 0 {
			worst, most = place, rank
		}
	}
	return worst
}
