package placement

// The simple way to even out brokers is to find the best of all possible moves, make it, and begin again. That takes time
// for each replica times each move. It also never ends if two measures disagree: a move that evens out bytes upsets the
// counts, and the move back upsets the bytes.
//
// So each step looks at one pair of brokers, and at a sample of their replicas. And the measures have a strict order. A step
// for bytes lowers the cost of the gauges. A step for counts lowers the difference of the counts, and never raises that cost.
// Neither can fall forever, so the steps end, and a plan for their result is empty. Counts go first although they matter
// less: their steps take replicas from all topics alike, which leaves little to do for bytes.

import (
	"cmp"
	"slices"
)

const (
	// sampleSize is how many of a broker's replicas a step compares.
	sampleSize = 128
	// similarSizes is how many replicas of about the ideal size a step compares.
	similarSizes = 16
)

// evenReplicas evens out bytes and counts. With recipients, replicas move only to those.
func (s *step) evenReplicas(recipients []int32) {
	s.shareBytes()
	receives := func(_, to *broker) bool { return recipients == nil || slices.Contains(recipients, to.ID) }
	byCount := func(b *broker) int64 { return int64(b.replicas) }
	byBytes := func(b *broker) int64 { return b.bytes.excess() }
	for changed := true; changed; {
		changed = s.level(byCount, receives, s.moveForCount)
		changed = s.level(byBytes, receives, s.moveForBytes) || changed
		if !changed && recipients == nil {
			changed = s.level(byBytes, receives, s.swapForBytes)
		}
	}
}

// level makes steps from brokers with much load to brokers with little, the most unequal ones first, until a step has failed
// for each pair. It reports whether any has succeeded.
func (s *step) level(load func(*broker) int64, permitted, step func(from, to *broker) bool) (changed bool) {
	n := len(s.pool)
	order := make([]int, n) // indexes into the pool
	for i := range order {
		order[i] = i
	}
	failed := make([]bool, n*n)
	next := func() bool {
		slices.SortFunc(order, func(a, b int) int { return cmp.Or(cmp.Compare(load(s.pool[b]), load(s.pool[a])), a-b) })
		for at, from := range order {
			for _, to := range slices.Backward(order[at+1:]) {
				if failed[from*n+to] {
					continue
				}
				if permitted(s.pool[from], s.pool[to]) && step(s.pool[from], s.pool[to]) {
					return true
				}
				failed[from*n+to] = true
			}
		}
		return false
	}
	for !s.Budget.exhausted() && next() {
		changed = true
	}
	return changed
}

// sample returns the best of some of a broker's partitions that rate accepts, or nil if it accepts none at all. The next
// call looks at other partitions.
func (b *broker) sample(rate func(*partition) (evenRank, bool)) (best *partition) {
	var least evenRank
	for seen := range len(b.held) {
		if best != nil && seen >= sampleSize {
			b.cursor += seen
			break
		}
		p := b.held[(b.cursor+seen)%len(b.held)]
		if rank, ok := rate(p); ok && (best == nil || rank.compare(least) < 0) {
			best, least = p, rank
		}
	}
	return best
}

// canEven reports whether a replica may move only to even out the load.
func (s *step) canEven(p *partition, from, to *broker) bool {
	return p.keepsRacks(from, to) && !slices.Contains(p.on, to) && to.fits(p, Comfortable) && s.movable(p)
}

// unevenness prefers a leader if the receiving broker has too few, and otherwise a follower. Among those, it prefers the
// topic that is spread most unevenly over the two brokers. Without that, a new broker could get all replicas of one topic.
func (p *partition) unevenness(from, to *broker) evenRank {
	wantsLeader := from.leaders-to.leaders >= 2
	there, here := p.ofTopic[from.ID], p.ofTopic[to.ID]
	excess := there.replicas - here.replicas
	if wantsLeader {
		excess = there.leaders - here.leaders
	}
	return evenRank{wrongRole: oneIf((p.on[0] == from) != wantsLeader), topicEven: -excess}
}

func (s *step) moveForCount(from, to *broker) bool {
	if from.replicas-to.replicas < 2 {
		return false
	}
	bytes := pair{from.bytes, to.bytes}
	best := from.sample(func(p *partition) (evenRank, bool) {
		if bytes.harmedBy(p.weight) || !s.canEven(p, from, to) {
			return evenRank{}, false
		}
		return p.unevenness(from, to), true
	})
	if best != nil {
		s.move(best, from, to)
	}
	return best != nil
}

// nearest yields a broker's partitions by how close their weight is to the given one.
func (b *broker) nearest(weight int64) func(yield func(*partition) bool) {
	return func(yield func(*partition) bool) {
		above, _ := slices.BinarySearchFunc(b.held, weight, func(p *partition, w int64) int { return cmp.Compare(p.weight, w) })
		below := above - 1
		for below >= 0 || above < len(b.held) {
			takeBelow := above == len(b.held) || below >= 0 && weight-b.held[below].weight <= b.held[above].weight-weight
			next := above
			if takeBelow {
				next = below
				below--
			} else {
				above++
			}
			if !yield(b.held[next]) {
				return
			}
		}
	}
}

func (s *step) moveForBytes(from, to *broker) bool {
	bytes := pair{from.bytes, to.bytes}
	if !bytes.uneven() {
		return false
	}
	var similar []*partition
	for p := range from.nearest(bytes.ideal()) {
		differs := len(similar) > 0 && (p.weight < similar[0].weight*3/4 || p.weight > similar[0].weight*4/3)
		if differs || len(similar) == similarSizes {
			break
		}
		if bytes.helpedBy(p.weight) && s.canEven(p, from, to) {
			similar = append(similar, p)
		}
	}
	if len(similar) == 0 {
		return false
	}
	best := similar[0]
	for _, p := range similar {
		if p.unevenness(from, to).compare(best.unevenness(from, to)) < 0 {
			best = p
		}
	}
	s.move(best, from, to)
	return true
}

// swapForBytes trades a large replica for a smaller one, where each alone is too large to help.
func (s *step) swapForBytes(from, to *broker) bool {
	bytes := pair{from.bytes, to.bytes}
	if !bytes.uneven() {
		return false
	}
	for _, large := range from.held[max(len(from.held)-sampleSize, 0):] {
		if !s.canEven(large, from, to) {
			continue
		}
		seen := 0
		for small := range to.nearest(large.weight - bytes.gap()/2) {
			if seen++; seen > similarSizes {
				break
			}
			amount := large.weight - small.weight
			worthTwoCopies := amount > bytes.gap()/5
			if worthTwoCopies && bytes.helpedBy(amount) && s.canEven(small, to, from) {
				s.move(large, from, to)
				s.move(small, to, from)
				return true
			}
		}
	}
	return false
}
