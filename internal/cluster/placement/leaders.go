package placement

import "slices"

// evenLeaders evens out the traffic and the counts of preferred leaders, as evenReplicas does for bytes and replicas. With
// recipients, each change involves one of them.
func (s *step) evenLeaders(recipients []int32) {
	involved := func(from, to *broker) bool {
		return recipients == nil || slices.Contains(recipients, to.ID) || slices.Contains(recipients, from.ID)
	}
	byCount := func(b *broker) int64 { return int64(b.leaders) }
	for changed := true; changed; {
		changed = s.level(byCount, involved, s.leadForCount)
		changed = s.level(byTraffic, involved, s.leadForTraffic) || changed
	}
}

func byTraffic(b *broker) int64 { return b.traffic.value }

func anyPair(_, _ *broker) bool { return true }

// TrafficIsSkewed reports whether a broker's leaders have too much traffic. The limit is twice that of FollowTraffic, so
// that noise does not set it off again.
func (s *Plan) TrafficIsSkewed() bool {
	return slices.ContainsFunc(s.pool, func(b *broker) bool { return b.traffic.excess() > 2*b.traffic.tolerance })
}

// FollowTraffic changes preferred leaders until their traffic is even.
func (s *Plan) FollowTraffic(scope Scope) {
	step := s.step(ForLeaders, scope)
	for step.level(byTraffic, anyPair, step.leadForTraffic) {
	}
}

func (s *step) canLead(p *partition, from, to *broker) bool {
	return p.on[0] == from && slices.Contains(p.on, to) && s.movable(p)
}

// lead makes a replica the preferred leader. It does nothing, and returns false, if p is nil.
func (s *step) lead(p *partition, b *broker) bool {
	if p == nil {
		return false
	}
	on := slices.Clone(p.on)
	on[slices.Index(on, b)], on[0] = on[0], b
	s.assign(p, on)
	return true
}

func (s *step) leadForCount(from, to *broker) bool {
	if from.leaders-to.leaders < 2 {
		return false
	}
	traffic := pair{from.traffic, to.traffic}
	return s.lead(from.sample(func(p *partition) (evenRank, bool) {
		if !s.canLead(p, from, to) || traffic.harmedBy(p.heat) {
			return evenRank{}, false
		}
		return p.unevenness(from, to), true
	}), to)
}

func (s *step) leadForTraffic(from, to *broker) bool {
	traffic := pair{from.traffic, to.traffic}
	if !traffic.uneven() {
		return false
	}
	return s.lead(from.sample(func(p *partition) (evenRank, bool) {
		if !s.canLead(p, from, to) || !traffic.helpedBy(p.heat) {
			return evenRank{}, false
		}
		miss := int(p.heat - traffic.ideal())
		return evenRank{miss: max(miss, -miss)}, true
	}), to)
}
