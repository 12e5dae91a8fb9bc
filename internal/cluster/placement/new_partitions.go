package placement

import (
	"math/rand/v2"
	"slices"
)

// Load is what a broker has of all topics.
type Load struct {
	Replicas, Leaders int
	Bytes             int64
	// Heavy is set if it has more than its fair share of the bytes.
	Heavy bool
}

// Loads returns the planned load of each broker.
func (s *Plan) Loads() map[int32]Load {
	loads := map[int32]Load{}
	for _, b := range s.brokers {
		loads[b.ID] = Load{b.replicas, b.leaders, b.occupied, b.bytes.steps() > 0}
	}
	return loads
}

// NewPartitions is a request to place partitions that do not exist yet. It has only a summary of the other topics, so that
// creating a topic takes no longer in a large cluster.
type NewPartitions struct {
	// Brokers must have at least Replicas entries, none of them cordoned or drained. Those that are down or full get
	// replicas only if there are too few others.
	Brokers  []Broker
	Loads    map[int32]Load // may lack entries
	Existing [][]int32      // the replicas of the topic's partitions
	Count    int
	Replicas int
}

// Place returns the replicas of the new partitions.
//
// Their future sizes are unknown, but a topic's partitions tend to be alike. So within the racks and the room, the topic is
// spread evenly, and the remainder goes to the brokers with the least load. Chance decides the rest, so that the partitions of
// a leader that fails go to many brokers.
func (n NewPartitions) Place(chance *rand.Rand) [][]int32 {
	c := Cluster{Brokers: n.Brokers, Partitions: make([]Partition, len(n.Existing)+n.Count)}
	for i := range c.Partitions {
		c.Partitions[i].Number = int32(i)
		if i < len(n.Existing) {
			c.Partitions[i].Replicas = n.Existing[i]
		}
	}
	onlyNew := Scope{Only: func(p *Partition) bool { return len(p.Replicas) == 0 }}
	s := New(c).step(ForReplicas, onlyNew)
	var candidates []*broker
	for _, given := range n.Brokers {
		b := s.broker(given.ID)
		b.occupied = n.Loads[b.ID].Bytes
		candidates = append(candidates, b)
	}
	added := s.partitions[len(n.Existing):]
	for place := range n.Replicas {
		for i := range added {
			p := &added[i]
			isRemainder := len(added)-i < len(candidates)
			s.assign(p, append(slices.Clone(p.on), n.choose(p, candidates, place, isRemainder, chance)))
		}
	}
	// The last partitions have had little choice.
	for _, b := range s.pool {
		b.Full = !b.holds(0, Comfortable)
	}
	s.choosePool()
	s.evenReplicas(nil)
	s.evenLeaders(nil)
	placed := make([][]int32, len(added))
	for i := range added {
		placed[i] = added[i].planned()
	}
	return placed
}

func (n NewPartitions) choose(p *partition, candidates []*broker, place int, isRemainder bool, chance *rand.Rand) (best *broker) {
	var least newRank
	ties := 0
	for _, b := range candidates {
		if slices.Contains(p.on, b) {
			continue
		}
		var load Load
		if isRemainder {
			load = n.Loads[b.ID]
		}
		ofTopic, ofAll := b.replicas, load.Replicas
		if place == 0 {
			ofTopic, ofAll = b.leaders, load.Leaders
		}
		rank := newRank{
			down:        oneIf(b.Down),
			tight:       oneIf(!b.holds(0, Tight)),
			crowding:    p.crowding(nil, b),
			maintenance: oneIf(b.Maintenance),
			fillsDisk:   oneIf(!b.holds(0, Comfortable)),
			ofTopic:     ofTopic,
			heavy:       oneIf(load.Heavy),
			ofAll:       ofAll,
		}
		if best == nil || rank.compare(least) < 0 {
			least, ties = rank, 0
		}
		if rank == least {
			ties++
			if ties == 1 || chance.IntN(ties) == 0 {
				best = b
			}
		}
	}
	return best
}
