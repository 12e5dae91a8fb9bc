// Package placement plans which brokers should hold the replicas of existing partitions. It balances a cluster, fills
// new brokers, empties a broker, and changes the number of a topic's replicas. The controller and the commands carry
// out its plans.
//
// A plan copies as few replicas as possible, because copying is expensive. Changing the preferred leader costs
// nothing. A plan never puts two replicas of a partition on the same broker. It does not increase the number of a
// partition's replicas in a rack, unless there is no other way to empty a broker or to add replicas. The same cluster
// always yields the same plan. Plans count replicas and ignore their sizes.
package placement

import (
	"cmp"
	"slices"
)

// Broker is a broker that can hold replicas.
type Broker struct {
	ID   int32
	Rack string // empty for none
}

// Partition is a partition with its replicas. The first replica is the preferred leader.
type Partition struct {
	Topic    string
	Number   int32
	Replicas []int32
	// Fixed partitions do not move, for example because they are being reassigned. They still count towards the load of
	// their brokers.
	Fixed bool

	topic int // index in Plan.topics
}

// Move is a partition whose list of replicas should change.
type Move struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
}

// Plan is the planned state of a cluster.
//
// A plan counts each broker's replicas and preferred leaders, both cluster-wide and per topic. The cluster-wide counts
// decide which brokers a replica moves between, and the per-topic counts decide which replica moves. If only the
// cluster-wide counts were used, a new broker could get all replicas of one topic and none of the next.
type Plan struct {
	brokers    []Broker
	rack       map[int32]string
	partitions []Partition
	original   [][]int32 // the original replicas of each partition
	load                 // the cluster-wide counts
	topics     []load
	recipients []int32 // the brokers that may receive more replicas and leaders; nil for all
	leaving    []int32 // see Resize
}

// load counts the replicas and preferred leaders of each broker.
type load struct {
	replicas map[int32]int
	leaders  map[int32]int
}

func newLoad() load { return load{map[int32]int{}, map[int32]int{}} }

// count adjusts a broker's replica count by the given amount. place is the replica's index in the partition's replica
// list; if it is 0, count also adjusts the broker's preferred leader count.
func (l load) count(id int32, place, by int) {
	l.replicas[id] += by
	if place == 0 {
		l.leaders[id] += by
	}
}

// New returns a plan without moves. Replicas can only move to the given brokers.
func New(brokers []Broker, partitions []Partition) *Plan {
	s := &Plan{brokers: slices.Clone(brokers), rack: map[int32]string{}, partitions: slices.Clone(partitions), load: newLoad()}
	slices.SortFunc(s.brokers, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	for _, b := range s.brokers {
		s.rack[b.ID] = b.Rack
	}
	slices.SortFunc(s.partitions, func(a, b Partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	})
	for i := range s.partitions {
		p := &s.partitions[i]
		if i == 0 || p.Topic != s.partitions[i-1].Topic {
			s.topics = append(s.topics, newLoad())
		}
		p.topic = len(s.topics) - 1
		s.original = append(s.original, p.Replicas)
		p.Replicas = slices.Clone(p.Replicas)
		for n, id := range p.Replicas {
			s.count(p, id, n, 1)
		}
	}
	return s
}

func (s *Plan) count(p *Partition, id int32, place, by int) {
	s.load.count(id, place, by)
	s.topics[p.topic].count(id, place, by)
}

// replace assigns a replica to another broker. place is the replica's index in the partition's replica list.
func (s *Plan) replace(p *Partition, place int, id int32) {
	s.count(p, p.Replicas[place], place, -1)
	p.Replicas[place] = id
	s.count(p, id, place, 1)
}

// replicasInRack returns how many replicas of a partition are in the same rack as broker id, not counting the replica
// at index place. A broker without a rack does not share one with any other broker.
func (s *Plan) replicasInRack(p *Partition, place int, id int32) (n int) {
	for i, other := range p.Replicas {
		if i != place && s.rack[id] != "" && s.rack[other] == s.rack[id] {
			n++
		}
	}
	return n
}

// Drain moves all replicas off a broker, except those of fixed partitions. It returns the partitions whose replica
// cannot move, because every other broker already has a replica of the same partition.
func (s *Plan) Drain(id int32) (stuck []Partition) {
	s.brokers = slices.DeleteFunc(s.brokers, func(b Broker) bool { return b.ID == id })
	for i := range s.partitions {
		p := &s.partitions[i]
		place := slices.Index(p.Replicas, id)
		if place < 0 || p.Fixed {
			continue
		}
		best, found := s.bestBroker(p, place)
		if !found {
			stuck = append(stuck, *p)
			continue
		}
		s.replace(p, place, best)
	}
	return stuck
}

// bestBroker returns the best broker for the given position in the replica list. It returns false if every broker
// already has a replica.
func (s *Plan) bestBroker(p *Partition, place int) (best int32, found bool) {
	for _, b := range s.brokers {
		if !slices.Contains(p.Replicas, b.ID) && (!found || s.better(p, place, b.ID, best)) {
			best, found = b.ID, true
		}
	}
	return best, found
}

// mayReceive reports whether a broker may receive more replicas and leaders.
func (s *Plan) mayReceive(id int32) bool {
	return s.recipients == nil || slices.Contains(s.recipients, id)
}

// better reports whether broker a is a better choice than b for the given position in the replica list. It prefers the
// broker whose rack holds fewer of the partition's other replicas, and breaks ties by load.
func (s *Plan) better(p *Partition, place int, a, b int32) bool {
	leaders := 0
	if place == 0 {
		leaders = cmp.Compare(s.leaders[a], s.leaders[b])
	}
	return cmp.Or(cmp.Compare(s.replicasInRack(p, place, a), s.replicasInRack(p, place, b)), s.compareLeaving(a, b),
		cmp.Compare(s.replicas[a], s.replicas[b]), leaders) < 0
}

// HasBroker reports whether a broker can hold replicas, or already does.
func (s *Plan) HasBroker(id int32) bool {
	_, may := s.rack[id]
	return may || s.replicas[id] > 0
}

// Spread moves replicas until the brokers' replica counts differ by at most one, as far as the racks allow. Then it
// balances the preferred leaders.
func (s *Plan) Spread() {
	for s.moveReplica() {
	}
	for s.moveLeader() {
	}
}

// SpreadTo moves replicas and preferred leaders to the recipients until they have their fair share. It never moves
// anything between the other brokers, and makes at most limit changes.
func (s *Plan) SpreadTo(recipients []int32, limit int) {
	s.recipients = recipients
	for limit > 0 && (s.moveReplica() || s.moveLeader()) {
		limit--
	}
	s.recipients = nil
}

// AddReplicas adds replicas to the partitions of a topic that have fewer than the given number, as far as the number of
// brokers allows. It changes at most limit partitions and returns the number changed.
func (s *Plan) AddReplicas(topic string, replicas, limit int) (changed int) {
	for i := range s.partitions {
		p := &s.partitions[i]
		if changed == limit {
			break
		}
		if p.Topic != topic || p.Fixed {
			continue
		}
		before := len(p.Replicas)
		for len(p.Replicas) < replicas {
			best, found := s.bestBroker(p, len(p.Replicas))
			if !found {
				break
			}
			s.count(p, best, len(p.Replicas), 1)
			p.Replicas = append(p.Replicas, best)
		}
		if len(p.Replicas) > before {
			changed++
		}
	}
	return changed
}

// moveReplica moves one replica from a broker with many replicas to one with few. It returns false if no move improves
// the plan.
func (s *Plan) moveReplica() bool {
	byLoad := slices.Clone(s.brokers)
	slices.SortStableFunc(byLoad, func(a, b Broker) int { return cmp.Compare(s.replicas[b.ID], s.replicas[a.ID]) })
	for _, full := range byLoad {
		for n := len(byLoad) - 1; n >= 0; n-- {
			empty := byLoad[n]
			if s.replicas[full.ID]-s.replicas[empty.ID] < 2 {
				break
			}
			if !s.mayReceive(empty.ID) {
				continue
			}
			if p, place := s.findReplica(full.ID, empty.ID); p != nil {
				s.replace(p, place, empty.ID)
				return true
			}
		}
	}
	return false
}

// findReplica finds a replica that can move from one broker to another without putting more replicas of its partition
// into the same rack. If the receiving broker has too few preferred leaders, findReplica looks for a preferred leader
// first; otherwise, it looks for a follower first. Among the candidates, it picks one from the topic that is spread
// most unevenly over the two brokers.
func (s *Plan) findReplica(from, to int32) (found *Partition, at int) {
	lead, most, fits := s.leaders[from]-s.leaders[to] >= 2, 0, false
	for i := range s.partitions {
		p := &s.partitions[i]
		place := slices.Index(p.Replicas, from)
		if place < 0 || p.Fixed || slices.Contains(p.Replicas, to) {
			continue
		}
		fitsToo, more := (place == 0) == lead, s.topics[p.topic].excess(from, to, lead)
		if found != nil && (fits && !fitsToo || fits == fitsToo && more <= most) || s.replicasInRack(p, place, to) > s.replicasInRack(p, place, from) {
			continue
		}
		found, at, most, fits = p, place, more, fitsToo
	}
	return found, at
}

// excess returns how many more replicas broker a has than b, or how many more preferred leaders if lead is set.
func (l load) excess(a, b int32, lead bool) int {
	if lead {
		return l.leaders[a] - l.leaders[b]
	}
	return l.replicas[a] - l.replicas[b]
}

// moveLeader changes the preferred leader of one partition, from a broker that leads many partitions to one that
// leads few. It prefers the topic whose leaders are spread most unevenly over the two brokers. It returns false if no
// change improves the plan.
func (s *Plan) moveLeader() bool {
	var found *Partition
	at, most := 0, 0
	for i := range s.partitions {
		p := &s.partitions[i]
		for place := 1; place < len(p.Replicas) && !p.Fixed; place++ {
			first, other := p.Replicas[0], p.Replicas[place]
			if _, known := s.rack[other]; !known || !s.mayReceive(other) || s.leaders[first]-s.leaders[other] < 2 {
				continue
			}
			if more := s.topics[p.topic].excess(first, other, true); found == nil || more > most {
				found, at, most = p, place, more
			}
		}
	}
	if found == nil {
		return false
	}
	first, other := found.Replicas[0], found.Replicas[at]
	s.count(found, first, 0, -1)
	s.count(found, other, at, -1)
	found.Replicas[0], found.Replicas[at] = other, first
	s.count(found, other, 0, 1)
	s.count(found, first, at, 1)
	return true
}

// Moves returns the partitions whose replicas differ from the original ones.
func (s *Plan) Moves() []Move {
	moves := []Move{}
	for i, p := range s.partitions {
		if !slices.Equal(p.Replicas, s.original[i]) {
			moves = append(moves, Move{p.Topic, p.Number, s.original[i], p.Replicas})
		}
	}
	return moves
}
