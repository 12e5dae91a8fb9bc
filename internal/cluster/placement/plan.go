package placement

import (
	"cmp"
	"slices"
)

// Plan is a cluster as it is going to be. Its steps pursue goals, each within a Scope, and Moves returns the difference.
type Plan struct {
	brokers []*broker // sorted by id
	byID    map[int32]*broker
	// pool has the brokers between which the load is evened out.
	pool       []*broker
	partitions []partition // sorted by topic and number
}

// broker is a Broker with its planned load.
type broker struct {
	Broker
	rack int // equal for the brokers of one rack
	// rackUnknown is set if the broker has no rack although the cluster has several. It may be in any of them, so it gets
	// replicas only where no other rack can take them.
	rackUnknown bool
	counts
	held   []*partition // sorted by rank
	cursor int          // where the next sample of held begins

	bytes, traffic gauge
	// occupied also counts replicas that are leaving, because they take their space until their moves end.
	occupied int64
	capacity int64
	leaving  bool // moves in progress take replicas from it, and bring none
}

// counts is the number of replicas and preferred leaders of a broker.
type counts struct{ replicas, leaders int }

// partition is a Partition with its planned replicas.
type partition struct {
	*Partition
	on      []*broker
	ofTopic map[int32]counts // by broker; shared by the partitions of a topic
	rank    int              // its position among all partitions, from small to large
	// weight and heat are Size and Traffic, or 0 where those are negligible.
	weight, heat int64
	changedFor   Reason // empty until it changes
}

// New returns a plan without moves.
func New(c Cluster) *Plan {
	s := &Plan{byID: map[int32]*broker{}}
	for _, b := range c.Brokers {
		s.addBroker(b)
	}
	s.addPartitions(c.Partitions)
	slices.SortFunc(s.brokers, func(a, b *broker) int { return cmp.Compare(a.ID, b.ID) })
	s.markUnknownRacks()
	s.choosePool()
	s.markLeaving()
	s.shareBytes()
	s.shareTraffic(c.TrafficFloor)
	return s
}

func (s *Plan) choosePool() {
	s.pool = slices.DeleteFunc(slices.Clone(s.brokers), func(b *broker) bool { return !b.pooled() })
}

func (s *Plan) addBroker(given Broker) *broker {
	b := &broker{Broker: given, rack: len(s.brokers)}
	for _, other := range s.brokers {
		if b.Rack != "" && other.Rack == b.Rack {
			b.rack = other.rack
		}
	}
	for _, d := range b.Disks {
		b.capacity += d.Capacity()
		b.occupied += d.Deleting
		if d.Cordoned {
			b.capacity -= d.Free
		}
	}
	s.brokers = append(s.brokers, b)
	s.byID[b.ID] = b
	return b
}

func (s *Plan) broker(id int32) *broker {
	if b := s.byID[id]; b != nil {
		return b
	}
	return s.addBroker(Broker{ID: id, Down: true})
}

// negligible is the part of the average below which a size or a traffic counts as none. Such partitions can even out
// counts freely, and all of them together make no more than this part of the whole.
const negligible = 0.01

func (s *Plan) addPartitions(given []Partition) {
	var size, traffic float64
	s.partitions = make([]partition, len(given))
	for i := range given {
		s.partitions[i].Partition = &given[i]
		size += float64(given[i].Size) / float64(len(given))
		traffic += float64(given[i].Traffic) / float64(len(given))
	}
	slices.SortFunc(s.partitions, func(a, b partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
	})
	var ofTopic map[int32]counts
	for i := range s.partitions {
		p := &s.partitions[i]
		if i == 0 || p.Topic != s.partitions[i-1].Topic {
			ofTopic = map[int32]counts{}
		}
		p.ofTopic = ofTopic
		if float64(p.Size) > size*negligible {
			p.weight = p.Size
		}
		if float64(p.Traffic) > traffic*negligible {
			p.heat = p.Traffic
		}
		p.on = make([]*broker, len(p.Replicas))
		for place, id := range p.Replicas {
			p.on[place] = s.broker(id)
			p.on[place].occupied += p.Size
			p.count(place, 1)
		}
		for _, id := range p.Removing {
			s.broker(id).occupied += p.Size
		}
	}
	s.rankPartitions()
}

// rankPartitions fills each broker's list of partitions.
func (s *Plan) rankPartitions() {
	type sized struct {
		size  int64
		index int
	}
	order := make([]sized, len(s.partitions))
	for i := range order {
		order[i] = sized{s.partitions[i].Size, i}
	}
	slices.SortFunc(order, func(a, b sized) int { return cmp.Or(cmp.Compare(a.size, b.size), a.index-b.index) })
	for rank, entry := range order {
		p := &s.partitions[entry.index]
		p.rank = rank
		for _, b := range p.on {
			b.held = append(b.held, p)
		}
	}
}

func (s *Plan) markLeaving() {
	for i := range s.partitions {
		for _, id := range s.partitions[i].Removing {
			s.broker(id).leaving = true
		}
	}
	for i := range s.partitions {
		for _, id := range s.partitions[i].Adding {
			s.broker(id).leaving = false
		}
	}
}

// Spread pursues all goals but the first.
func (s *Plan) Spread(scope Scope) {
	s.MendRacks(scope)
	s.Relieve(scope)
	s.step(ForSpread, scope).evenReplicas(nil)
	s.step(ForLeaders, scope).evenLeaders(nil)
}

// SpreadTo gives some brokers their share of the replicas and leaders. Nothing moves between the other brokers.
func (s *Plan) SpreadTo(recipients []int32, scope Scope) {
	if len(recipients) > 0 {
		s.step(ForJoin, scope).evenReplicas(recipients)
		s.step(ForLeaders, scope).evenLeaders(recipients)
	}
}

// Moves returns the partitions whose replicas or preferred leader have changed, sorted by topic and number.
func (s *Plan) Moves() []Move {
	moves := []Move{}
	for i := range s.partitions {
		p := &s.partitions[i]
		if p.changedFor == "" {
			continue
		}
		move := Move{Topic: p.Topic, Partition: p.Number, From: p.Replicas, To: p.planned(), Reason: p.changedFor}
		differs := len(move.To) != len(move.From) || move.To[0] != move.From[0]
		for _, id := range move.To {
			differs = differs || !slices.Contains(move.From, id)
			if !p.IsOn(id) {
				move.Bytes += p.Size
			}
		}
		if differs {
			moves = append(moves, move)
		}
	}
	return moves
}

func (p *partition) planned() []int32 {
	ids := make([]int32, len(p.on))
	for place, b := range p.on {
		ids[place] = b.ID
	}
	return ids
}

// open reports whether a broker may get replicas, if it has room.
func (b *broker) open() bool { return !b.Down && !b.Cordoned && !b.Drained }

// pooled reports whether a broker belongs to Plan.pool.
func (b *broker) pooled() bool { return b.open() && !b.Full && !b.Maintenance }

// count adds a replica to the load of its broker, or subtracts it if sign is -1. A place is an index into p.on.
func (p *partition) count(place, sign int) {
	b := p.on[place]
	ofTopic := p.ofTopic[b.ID]
	b.replicas += sign
	ofTopic.replicas += sign
	b.bytes.value += int64(sign) * p.weight
	if place == 0 {
		b.leaders += sign
		ofTopic.leaders += sign
		b.traffic.value += int64(sign) * p.heat
	}
	p.ofTopic[b.ID] = ofTopic
}

func (b *broker) hold(p *partition) {
	b.held = slices.Insert(b.held, b.position(p), p)
	if !p.IsOn(b.ID) {
		b.occupied += p.Size
	}
}

func (b *broker) release(p *partition) {
	at := b.position(p)
	b.held = slices.Delete(b.held, at, at+1)
	if !p.IsOn(b.ID) {
		b.occupied -= p.Size
	}
}

func (b *broker) position(p *partition) int {
	at, _ := slices.BinarySearchFunc(b.held, p.rank, func(q *partition, rank int) int { return q.rank - rank })
	return at
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
