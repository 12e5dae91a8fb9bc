package placement

import "slices"

// neighbours returns how many of a partition's replicas are in the rack of a broker, without the replica on except.
func (p *partition) neighbours(except, b *broker) (n int) {
	for _, other := range p.on {
		if other != except && other.rack == b.rack {
			n++
		}
	}
	return n
}

func (s *Plan) markUnknownRacks() {
	named := map[string]bool{}
	for _, b := range s.brokers {
		if b.Rack != "" {
			named[b.Rack] = true
		}
	}
	for _, b := range s.brokers {
		b.rackUnknown = b.Rack == "" && len(named) > 1
	}
}

// crowding ranks a broker for a replica by its rack. An unknown rack is worse than one without a replica, and better than one
// that is known to have some.
func (p *partition) crowding(except, b *broker) int {
	return 2*p.neighbours(except, b) + oneIf(b.rackUnknown)
}

// keepsRacks reports whether a move is known to leave the replicas spread at least as well.
func (p *partition) keepsRacks(from, to *broker) bool {
	givesUpKnownRack := to.rackUnknown && !from.rackUnknown
	return !givesUpKnownRack && p.neighbours(from, to) <= p.neighbours(from, from)
}

// MendRacks moves replicas that share a rack to racks that have fewer of them.
func (s *Plan) MendRacks(scope Scope) {
	step := s.step(ForRacks, scope)
	for i := range s.partitions {
		p := &s.partitions[i]
		for from := p.mostCrowded(); from != nil && step.movable(p); from = p.mostCrowded() {
			to, _ := step.bestBroker(p, from, Filling)
			if to == nil || to.rackUnknown || p.neighbours(from, to) >= p.neighbours(from, from) {
				break
			}
			step.move(p, from, to)
		}
	}
}

// mostCrowded returns the broker whose replica should leave its rack first, or nil if no two replicas share one.
func (p *partition) mostCrowded() (found *broker) {
	var most crowdedRank
	for place, b := range p.on {
		neighbours := p.neighbours(b, b)
		if neighbours == 0 {
			continue
		}
		rank := crowdedRank{
			neighbours:   neighbours,
			outOfSync:    oneIf(!slices.Contains(p.InSync, b.ID)),
			notPreferred: oneIf(place > 0),
			bytes:        b.bytes.steps(),
			replicas:     b.replicas,
		}
		if rank.compare(most) > 0 {
			found, most = b, rank
		}
	}
	return found
}

// PerRack returns how many of some replicas or voters the fullest rack has if they are spread as evenly as possible. racks
// has the number of brokers in each rack. With too few brokers, the result is the number itself.
func PerRack(number int, racks []int) int {
	for most := 1; most < number; most++ {
		if placesUpTo(most, racks) >= number {
			return most
		}
	}
	return number
}

func placesUpTo(perRack int, racks []int) (places int) {
	for _, brokers := range racks {
		places += min(brokers, perRack)
	}
	return places
}
