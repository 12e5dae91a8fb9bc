package raft

import (
	"cmp"
	"slices"
)

// The simple way to choose voters is to take the first nodes that join. But if most of them share a rack, the loss of
// that rack stops the cluster. So the racks take turns: each vote goes to a rack that has the fewest so far.
//
// More voters are not always safer. With racks of one, one and four nodes, three of five voters share a rack, while
// three voters survive the loss of any rack. The quorum then stays at three.
//
// The leader chooses again at every check, so no event needs a rule of its own. The choice is stable, because current
// voters win all ties, and a voter that is down still counts for its rack until deadVoterTimeout has passed.

// standing orders the candidates that are equally good for the racks. The lowest comes first.
type standing int

const (
	leadingVoter standing = iota
	readyVoter
	laggingVoter
	readyLearner
	laggingLearner
	nonMember
)

func (m members) standingOf(one candidate, self uint64) standing {
	votes := slices.Contains(m.voters, one.id)
	learns := slices.Contains(m.learners, one.id)
	switch {
	case one.id == self:
		return leadingVoter
	case votes && one.ready:
		return readyVoter
	case votes:
		return laggingVoter
	case learns && one.ready:
		return readyLearner
	case learns:
		return laggingLearner
	}
	return nonMember
}

// chooseVoters returns the candidates that should vote. Some may have yet to become learners, or to catch up.
func chooseVoters(m members, self uint64, all []candidate, maxVoters int) []candidate {
	usable := slices.DeleteFunc(slices.Clone(all), func(one candidate) bool {
		return !one.alive && !slices.Contains(m.voters, one.id)
	})
	slices.SortFunc(usable, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(m.standingOf(a, self), m.standingOf(b, self)), cmp.Compare(a.node, b.node))
	})
	chosen := spreadVoters(usable, maxVoters)
	shrinks := len(chosen) < len(m.voters)
	keepsLaggingVoter := slices.ContainsFunc(chosen, func(one candidate) bool { return m.standingOf(one, self) == laggingVoter })
	if shrinks && keepsLaggingVoter {
		// A smaller quorum has no vote to spare for a node that is down, so the racks have to wait.
		return usable[:voterCount(len(usable), min(maxVoters, len(m.voters)))]
	}
	return chosen
}

// spreadVoters returns the largest quorum that survives the loss of any rack, or else the largest quorum. Either is
// spread evenly over the racks. Earlier candidates win ties.
func spreadVoters(candidates []candidate, maxVoters int) []candidate {
	rest := slices.Clone(candidates)
	var chosen []candidate
	for range voterCount(len(candidates), maxVoters) {
		next := slices.MinFunc(rest, func(a, b candidate) int { return a.votesOfRack(chosen) - b.votesOfRack(chosen) })
		chosen = append(chosen, next)
		rest = slices.DeleteFunc(rest, func(one candidate) bool { return one.id == next.id })
	}
	for count := len(chosen); count > 1; count -= 2 {
		if survivesAnyRack(chosen[:count]) {
			return chosen[:count]
		}
	}
	return chosen
}

// votesOfRack counts the voters in the candidate's rack. A node without a rack is a rack of its own.
func (c candidate) votesOfRack(voters []candidate) (votes int) {
	for _, voter := range voters {
		if voter.id == c.id || c.rack != "" && voter.rack == c.rack {
			votes++
		}
	}
	return votes
}

func survivesAnyRack(voters []candidate) bool {
	return !slices.ContainsFunc(voters, func(one candidate) bool { return 2*one.votesOfRack(voters) > len(voters) })
}

// voterCount returns how many of the given number of nodes can vote.
func voterCount(nodes, maxVoters int) int { return max((min(nodes, maxVoters)+1)/2*2-1, 0) }
