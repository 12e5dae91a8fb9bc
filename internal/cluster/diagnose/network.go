package diagnose

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file has the rules about the network between the nodes.

const (
	// maxRoundTrip is the longest supported round trip between two nodes.
	maxRoundTrip = 200 * time.Millisecond
	// roundTripMargin allows for the time that the nodes themselves add to a measurement.
	roundTripMargin = 10 * time.Millisecond
)

// contactWith returns what n reports of another node. It is zero if that is nothing.
func (n *Node) contactWith(other *Node) wire.Contact {
	if a := n.Health.Agreement; a != nil {
		for _, c := range a.Contacts {
			if c.Node == other.ID {
				return c
			}
		}
	}
	return wire.Contact{}
}

// roundTrip returns the shorter of two nodes' measurements of each other, or 0 if there is none.
func roundTrip(a, b *Node) time.Duration {
	there, back := a.contactWith(b).RoundTrip(), b.contactWith(a).RoundTrip()
	if there == 0 || back == 0 {
		return max(there, back)
	}
	return min(there, back)
}

// tooFarFrom returns the round trips from n that exceed the limit, by node.
func (s *Snapshot) tooFarFrom(n *Node) map[int32]time.Duration {
	far := map[int32]time.Duration{}
	for i := range s.Nodes {
		if took := roundTrip(n, &s.Nodes[i]); took >= maxRoundTrip+roundTripMargin {
			far[s.Nodes[i].ID] = took
		}
	}
	return far
}

// distant reports a node that is too far from others. Of two such nodes, it names the one that is too far from more nodes, or
// else the one with the higher id.
func (s *Snapshot) distant(n *Node) *Problem {
	far := s.tooFarFrom(n)
	others := slices.Sorted(maps.Keys(far))
	isMoreCentral := func(id int32) bool {
		count := len(s.tooFarFrom(s.Node(id)))
		return count < len(far) || count == len(far) && id < n.ID
	}
	if !slices.ContainsFunc(others, isMoreCentral) {
		return nil
	}
	p := s.nodeProblem("node_distant", Warning, n, "is", "too far", " from "+nodeList(others))
	p.Cause = fmt.Sprintf("A cluster works with round trips of up to %d ms between its nodes. "+
		"Beyond that, elections and requests can time out.", maxRoundTrip.Milliseconds())
	for _, id := range others {
		p.fact("A round trip to node %d takes %d ms.", id, far[id].Milliseconds())
	}
	p.remedy(Remedy{Text: "Check the network between them, or move the node closer. For a distant region, use a standby cluster."})
	return p
}

// cutOff reports a node that cannot reach others, although all of them reach the controller and so stay in service.
func (s *Snapshot) cutOff(n *Node) *Problem {
	if !n.Up() || n.Health.Agreement == nil {
		return nil
	}
	others := slices.DeleteFunc(slices.Clone(n.Health.Agreement.Unreachable), func(id int32) bool {
		other := s.Node(id)
		return other == nil || !other.Up()
	})
	if len(others) == 0 {
		return nil
	}
	p := s.nodeProblem("node_cut_off", Critical, n, "is", "cut off", " from "+nodeList(others))
	p.Cause = "They are all running, but cannot copy records from each other. Writes with acks=all can wait or fail."
	p.remedy(Remedy{Text: "Check the network between them, in both directions.", Label: "See the nodes", Link: "/nodes"})
	return p
}

// witnesses returns the nodes that get answers from n although it is fenced. A node with a known reason to be out of service
// has none, because that reason has its own advice.
func (s *Snapshot) witnesses(n *Node) (ids []int32) {
	if n.State != "fenced" || n.Displaced || n.Outdated || n.LeftOut {
		return nil
	}
	for i := range s.Nodes {
		if other := &s.Nodes[i]; other.Health.Agreement.HearsFenced(n.ID) {
			ids = append(ids, other.ID)
		}
	}
	return ids
}

// runsOutOfService returns the problem of a fenced node that has witnesses. Starting or removing it would not help.
func (s *Snapshot) runsOutOfService(n *Node, witnesses []int32) *Problem {
	p := s.nodeProblem("node_down", Critical, n, "is running, but", "out of service", "")
	controller := "the controller"
	if s.Controller >= 0 {
		controller = fmt.Sprintf("node %d, the controller", s.Controller)
	}
	p.Cause = fmt.Sprintf("It answers %s. Unless it is still starting, it is cut off from %s.", nodeList(witnesses), controller)
	nodes := []*Node{n}
	if !s.areEmpty(nodes) {
		s.explainEffects(p, nodes)
		s.explainRepair(p, nodes)
	}
	p.remedy(Remedy{Text: fmt.Sprintf("See its log, and check the network in both directions between it and %s.", controller),
		Label: "See the nodes", Link: "/nodes"})
	return p
}
