package placement

import "math"

// gauge is a broker's bytes or traffic. Within the tolerance of its fair share, one value is as good as another.
type gauge struct{ value, share, tolerance int64 }

func (g gauge) excess() int64 { return g.value - g.share }

// steps returns the excess in whole tolerances, so that small differences leave a choice to the counts.
func (g gauge) steps() int { return int(g.excess() / max(g.tolerance, 1)) }

// cost returns how bad the value is after a change.
func (g gauge) cost(change int64) float64 {
	outside := max(math.Abs(float64(g.excess()+change))-float64(g.tolerance), 0)
	return outside * outside
}

// pair is the gauges of two brokers, of which the first may give load to the second.
type pair struct{ from, to gauge }

func (p pair) gap() int64 { return p.from.excess() - p.to.excess() }

// uneven reports whether the difference is worth a move.
func (p pair) uneven() bool {
	return p.gap() > min(p.from.tolerance, p.to.tolerance) && p.costAfter(0) > 0
}

func (p pair) costAfter(amount int64) float64 { return p.from.cost(-amount) + p.to.cost(amount) }

// harmedBy reports whether moving an amount makes things worse.
func (p pair) harmedBy(amount int64) bool { return p.costAfter(amount) > p.costAfter(0) }

// helpedBy reports whether moving an amount makes things better, by more than making the brokers trade places.
func (p pair) helpedBy(amount int64) bool {
	return p.costAfter(amount) < p.costAfter(0) && amount+amount/10 < p.gap()
}

// ideal returns the amount that brings one of the brokers to its share. More would have to move on to a third.
func (p pair) ideal() int64 {
	needed := min(p.from.excess(), -p.to.excess())
	return min(max(needed, p.from.tolerance), p.gap()/2)
}

const (
	// A broker's bytes may differ from its share by a twentieth, and its traffic by a tenth.
	bytesTolerance   = 20
	trafficTolerance = 10
	// bytesFloor is a difference that is never worth a copy, except on a disk of under a thousand times that size.
	bytesFloor = 1 << 20
)

func (s *Plan) shareTraffic(floor int64) {
	var total int64
	for _, b := range s.pool {
		total += b.traffic.value
	}
	for _, b := range s.pool {
		b.traffic.share = total / int64(len(s.pool))
		b.traffic.tolerance = max(b.traffic.share/trafficTolerance, floor, 1)
	}
}

// rackShare is what a rack can hold.
type rackShare struct {
	brokers     []*broker
	least, most int64 // if each partition is spread as well as it can be
}

// shareBytes computes each broker's fair share. Shares are equal, with two exceptions. A small disk gets only what it holds
// comfortably. And racks come first: with three racks and three replicas, each rack has a third, however many brokers it has.
func (s *Plan) shareBytes() {
	racks, total, oneCopy := s.rackShares()
	shareAt := func(b *broker, level int64) int64 {
		if len(b.Disks) > 0 {
			level = min(level, Comfortable.of(b.capacity))
		}
		return min(level, oneCopy)
	}
	sumAt := func(r *rackShare, level int64) (sum int64) {
		for _, b := range r.brokers {
			sum += shareAt(b, level)
		}
		return sum
	}
	boundedAt := func(r *rackShare, level int64) int64 { return min(max(sumAt(r, level), r.least), r.most) }
	common := levelFor(total, func(level int64) (sum int64) {
		for _, r := range racks {
			sum += boundedAt(r, level)
		}
		return sum
	})
	for _, r := range racks {
		level := levelFor(boundedAt(r, common), func(level int64) int64 { return sumAt(r, level) })
		for _, b := range r.brokers {
			floor := int64(bytesFloor)
			if len(b.Disks) > 0 {
				floor = min(floor, b.capacity/1000)
			}
			b.bytes.share = shareAt(b, level)
			b.bytes.tolerance = max(b.bytes.share/bytesTolerance, floor, 1)
		}
	}
}

// levelFor returns the lowest level at which a sum that grows with it reaches the total, or else the total.
func levelFor(total int64, sumAt func(level int64) int64) int64 {
	low, high := int64(0), total
	for low < high {
		middle := low + (high-low)/2
		if sumAt(middle) >= total {
			high = middle
		} else {
			low = middle + 1
		}
	}
	return low
}

// rackShares returns the racks of the pool, the bytes in the pool, and the bytes of one replica of each of its partitions.
func (s *Plan) rackShares() (racks []*rackShare, total, oneCopy int64) {
	byRack := map[int]*rackShare{}
	for _, b := range s.pool {
		if byRack[b.rack] == nil {
			byRack[b.rack] = &rackShare{}
			racks = append(racks, byRack[b.rack])
		}
		byRack[b.rack].brokers = append(byRack[b.rack].brokers, b)
	}
	sizes := make([]int, len(racks))
	for i, r := range racks {
		sizes[i] = len(r.brokers)
	}
	weights := make([]int64, len(s.pool)+1) // by the number of replicas in the pool
	for i := range s.partitions {
		replicas := 0
		for _, b := range s.partitions[i].on {
			replicas += oneIf(b.pooled())
		}
		weights[replicas] += s.partitions[i].weight
	}
	for replicas, weight := range weights {
		if replicas == 0 || weight == 0 {
			continue
		}
		oneCopy += weight
		total += int64(replicas) * weight
		most := PerRack(replicas, sizes)
		least := most - oneIf(placesUpTo(most, sizes) > replicas)
		for _, r := range racks {
			r.least += int64(min(least, len(r.brokers))) * weight
			r.most += int64(min(most, len(r.brokers))) * weight
		}
	}
	return racks, total, oneCopy
}
