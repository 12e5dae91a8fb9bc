package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/placement"
)

// This file has the rules about what the loss of a rack would do.

// racksForQuorum is the least number of racks with which a quorum survives the loss of any one.
const racksForQuorum = 3

// rackSizes counts the nodes in each rack. As in the choice of voters, a node without a rack is a rack of its own. The result
// is nil unless there are at least two racks with a name.
func rackSizes(nodes []*Node) (sizes []int) {
	named := map[string]int{}
	for _, n := range nodes {
		if n.Rack == "" {
			sizes = append(sizes, 1)
		} else {
			named[n.Rack]++
		}
	}
	if len(named) < 2 {
		return nil
	}
	return append(sizes, slices.Sorted(maps.Values(named))...)
}

// fullestRack returns the rack that has the most of some nodes, and how many it has.
func (s *Snapshot) fullestRack(ids []int32) (rack string, most int) {
	counts := map[string]int{}
	for _, id := range ids {
		n := s.Node(id)
		if n == nil || n.Rack == "" {
			continue
		}
		counts[n.Rack]++
		if counts[n.Rack] > most {
			rack, most = n.Rack, counts[n.Rack]
		}
	}
	return rack, most
}

// missingRacks reports the nodes without a rack.
func (s *Snapshot) missingRacks() *Problem {
	ids := idsOf(s.nodesWhere(func(n *Node) bool { return n.Rack == "" && !n.Unlisted }))
	if len(ids) == 0 {
		return nil
	}
	if !slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Rack != "" }) {
		return s.noRacks(len(ids))
	}
	p := s.problem("rack_missing", Warning, Subject{"cluster", ""},
		Verb(len(ids), "Node ", "Nodes ")+Names(ids)+Verb(len(ids), " has ", " have "), "no rack", "")
	p.Cause = "Other nodes have one. A node without a rack may be in any of theirs, so the loss of a rack may stop more than it seems."
	p.addCause("No replica moves to another rack by itself until each node has one.")
	p.remedy(Remedy{Text: "Restart " + Verb(len(ids), "it", "each of them") + " with --set broker.rack=NAME, and then rebalance the replicas.",
		Command: Command("cluster", "spread")})
	return p
}

// noRacks reports a cluster whose nodes all lack a rack. Up to three nodes have a replica of each partition anyway, and nodes on
// one machine fail together whatever their racks are.
func (s *Snapshot) noRacks(nodes int) *Problem {
	isElsewhere := func(n Node) bool { return !n.Unlisted && !isLoopback(n.Address) }
	if nodes <= racksForQuorum || !slices.ContainsFunc(s.Nodes, isElsewhere) {
		return nil
	}
	p := s.problem("no_racks", Warning, Subject{"cluster", ""}, "The "+Count(nodes, "node")+" have ", "no racks", "")
	p.Cause = "The cluster cannot tell which nodes fail together. The loss of one zone may take two replicas of a partition, " +
		"or most voters, and stop writes."
	p.remedy(Remedy{Text: "Restart the nodes one at a time, each with its zone or rack in --set broker.rack=NAME. " +
		"The cluster then rebalances the replicas."})
	p.remedy(Remedy{Text: "If all nodes are in one zone, give them all the same name."})
	return p
}

func isLoopback(address string) bool {
	at, err := netip.ParseAddrPort(address)
	return err == nil && at.Addr().IsLoopback() || strings.HasPrefix(address, "localhost:")
}

func (s *Snapshot) votersInOneRack() *Problem {
	racks := len(rackSizes(s.nodesWhere((*Node).Up)))
	rack, most := s.fullestRack(s.Voters)
	survives := most == 0 || 2*most < len(s.Voters)
	rackIsDown := racks < len(rackSizes(s.nodesWhere(func(n *Node) bool { return !n.Unlisted })))
	hasOtherCause := s.Controller < 0 || s.joiningVoters() != nil || rackIsDown && racks < racksForQuorum
	if racks == 0 || survives || hasOtherCause {
		return nil
	}
	p := s.problem("voters_in_one_rack", Warning, Subject{"cluster", ""}, "Rack "+rack+" has ",
		fmt.Sprintf("%d of %s", most, Count(len(s.Voters), "voter")), "")
	p.Cause = "If that rack fails, the metadata quorum has no majority. No partition can get a new leader then, " +
		"and writes with acks=all stop."
	if racks < racksForQuorum {
		p.addCause("With two racks, no choice of voters avoids that.")
		p.remedy(Remedy{Text: "Add a node in a third rack. A small one is enough if you drain it, because it then only votes.",
			Label: "See the nodes", Link: "/nodes"})
		return p
	}
	if ids := idsOf(s.missingVoters()); len(ids) > 0 {
		var commands []string
		for _, id := range ids {
			commands = append(commands, Command("cluster", "add", id))
		}
		p.addCause("Fewer than three racks have a node that may vote, because nodes were removed from the quorum.")
		p.remedy(Remedy{Text: "Let " + Verb(len(ids), "node ", "nodes ") + Names(ids) + " vote again.",
			Command: strings.Join(commands, " && ")})
		return p
	}
	p.remedy(Remedy{Text: "Gregor normally chooses other voters by itself, if necessary three in place of five. " +
		"If this lasts, check that all nodes keep up with the quorum.", Command: Command("cluster", "describe")})
	return p
}

// missingVoters returns nodes that an operator has removed from the quorum, and that would give it enough racks.
func (s *Snapshot) missingVoters() (missing []*Node) {
	mayVote := func(n *Node) bool {
		b, _ := s.NodeBalance(n.ID)
		return !b.NoVote
	}
	racks := map[string]bool{}
	rackOf := func(n *Node) string { return cmp.Or(n.Rack, fmt.Sprint("node ", n.ID)) }
	for _, n := range s.nodesWhere(func(n *Node) bool { return n.Up() && mayVote(n) }) {
		racks[rackOf(n)] = true
	}
	for _, n := range s.nodesWhere((*Node).Up) {
		if len(racks) < racksForQuorum && !racks[rackOf(n)] {
			racks[rackOf(n)] = true
			missing = append(missing, n)
		}
	}
	return missing
}

func (s *Snapshot) replicasInOneRack() *Problem {
	// No spread moves a replica to an unknown rack.
	racks := rackSizes(s.nodesWhere(func(n *Node) bool { return n.Rack != "" && s.takesReplicas(n) }))
	if racks == nil {
		return nil
	}
	var offline, readOnly []string
	isDown := func(id int32) bool { return !s.Node(id).Up() }
	for _, t := range s.Topics {
		for number, p := range t.Partitions {
			if p.Moving || slices.ContainsFunc(p.Replicas, isDown) {
				continue
			}
			replicas := len(p.Replicas)
			rack, most := s.fullestRack(p.Replicas)
			left, leftAtBest := replicas-most, replicas-placement.PerRack(replicas, racks)
			switch {
			case left == 0 && leftAtBest > 0:
				offline = append(offline, fmt.Sprintf("%s-%d (rack %s)", t.Name, number, rack))
			case left < t.MinInSync && leftAtBest >= t.MinInSync:
				readOnly = append(readOnly, fmt.Sprintf("%s-%d (rack %s)", t.Name, number, rack))
			}
		}
	}
	n := len(offline) + len(readOnly)
	if n == 0 {
		return nil
	}
	p := s.problem("replicas_in_one_rack", Warning, Subject{"cluster", ""}, Count(n, "partition")+Verb(n, " has ", " have "),
		"too many replicas in one rack", "")
	if len(offline) > 0 {
		p.addCause("The loss of a rack stops reads and writes for " + Names(offline) + ".")
	}
	if len(readOnly) > 0 {
		p.addCause("The loss of a rack stops writes with acks=all for " + Names(readOnly) + ".")
	}
	p.remedy(Remedy{Text: "Rebalance the replicas across the racks.", Command: Command("cluster", "spread")})
	return p
}
