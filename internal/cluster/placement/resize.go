package placement

import (
	"cmp"
	"slices"
)

// Copies says which replicas of a partition have its records.
type Copies struct {
	Leader int32
	InSync []int32
}

// Resize gives each partition of a topic the given number of replicas, as far as the number of brokers allows. copies
// has an entry for each partition, by number. leaving lists brokers that are giving up replicas. They receive a replica
// only if no other broker is as good for the racks.
//
// A partition that grows keeps all its replicas, in their order. A partition that shrinks first drops the replicas that
// are not in sync, and keeps its leader.
func (s *Plan) Resize(topic string, replicas int, copies map[int32]Copies, leaving []int32) {
	s.leaving = leaving
	s.AddReplicas(topic, replicas, len(s.partitions))
	for i := range s.partitions {
		p := &s.partitions[i]
		for p.Topic == topic && !p.Fixed && len(p.Replicas) > replicas {
			s.drop(p, s.worstReplica(p, copies[p.Number]))
		}
	}
	s.leaving = nil
}

// worstReplica returns the index of the replica that a partition needs least.
func (s *Plan) worstReplica(p *Partition, c Copies) (worst int) {
	faults := func(place int) []int {
		id := p.Replicas[place]
		_, usable := s.rack[id]
		return []int{oneIf(!slices.Contains(c.InSync, id)), oneIf(id != c.Leader), oneIf(!usable),
			s.replicasInRack(p, place, id), oneIf(slices.Contains(s.leaving, id)), oneIf(place > 0), s.replicas[id]}
	}
	for place := range p.Replicas {
		if slices.Compare(faults(place), faults(worst)) >= 0 {
			worst = place
		}
	}
	return worst
}

// drop removes the replica at the given index.
func (s *Plan) drop(p *Partition, place int) {
	for n, id := range p.Replicas {
		s.count(p, id, n, -1)
	}
	p.Replicas = slices.Delete(p.Replicas, place, place+1)
	for n, id := range p.Replicas {
		s.count(p, id, n, 1)
	}
}

// compareLeaving orders a broker that stays before one that is giving up replicas.
func (s *Plan) compareLeaving(a, b int32) int {
	return cmp.Compare(oneIf(slices.Contains(s.leaving, a)), oneIf(slices.Contains(s.leaving, b)))
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
