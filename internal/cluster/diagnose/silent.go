package diagnose

import (
	"cmp"
	"fmt"
	"slices"
)

// A node that does not answer this client may serve all others: a firewall, a wrong advertised address or the limit on
// connections is enough. A snapshot leaves such a node out of its partitions' leaders and in-sync replicas, so these can
// look offline while they take writes. Only the cluster can confirm that a node is down. Until it does, no remedy gives up
// the node, or the records of a partition that has a replica on it.

const connectionLimitHint = "A node that has reached max.connections rejects new clients, and says so in its log."

// Silent reports whether the node does not answer this client, although the cluster has not said that it is down.
func (n *Node) Silent() bool {
	return n != nil && n.State == "unreachable" && !n.Displaced && !n.Outdated && !n.LeftOut
}

// isDown reports whether the cluster confirms that the node is out of service.
func (n *Node) isDown() bool { return !n.Up() && !n.Silent() }

// isInDoubt reports whether a partition may be in a better state than the snapshot shows.
func (s *Snapshot) isInDoubt(p *Partition) bool {
	return slices.ContainsFunc(p.Replicas, func(id int32) bool { return s.Node(id).Silent() })
}

// isOffline reports whether the cluster confirms that a partition has no leader.
func (s *Snapshot) isOffline(p *Partition) bool { return p.Leader < 0 && !s.isInDoubt(p) }

// explainSilence completes the problem of nodes of which at least one is silent.
func (s *Snapshot) explainSilence(p *Problem, nodes []*Node) *Problem {
	var silent []int32
	for _, n := range nodes {
		if n.Silent() {
			silent = append(silent, n.ID)
			p.fact("Node %d does not answer at %s.", n.ID, cmp.Or(n.Address, "its address"))
		} else {
			p.addCause(fmt.Sprintf("Node %d is down.", n.ID))
		}
	}
	if s.Controller < 0 {
		p.addCause("Without a controller, the cluster cannot tell which nodes are down.")
	} else {
		p.addCause("The cluster still has " + nodeList(silent) + " in service, so other clients may not be affected.")
	}
	isOne := among(nodes)
	outOfReach := s.partitionsWhere(func(_ *Topic, q *Partition) bool { return q.Leader < 0 && slices.ContainsFunc(q.Replicas, isOne) })
	if outOfReach.partitions > 0 {
		p.addCause(fmt.Sprintf("%v cannot be reached from here.", outOfReach))
	}
	p.remedy(Remedy{Text: "Check the process, the network and the advertised address. " + connectionLimitHint,
		Label: "See the nodes", Link: "/nodes"})
	return p
}
