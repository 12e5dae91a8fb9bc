package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/placement"
)

// This file has the rules about nodes and racks that are down, and about their repair.

func (s *Snapshot) nodeDown(n *Node) *Problem {
	if n.Up() || s.lostRack(n.Rack) != nil {
		return nil
	}
	if n.Silent() {
		return s.explainSilence(s.nodeProblem("node_down", Critical, n, "does", "not answer", ""), []*Node{n})
	}
	if n.LoadsMetadata {
		p := s.nodeProblem("node_down", Critical, n, "is", "not in service yet", "")
		p.Cause = "It is running and answers the controller, but has yet to catch up with the metadata."
		p.remedy(Remedy{Text: "Wait. If this lasts, see its log and the controller's, and check its disk and network."})
		return p
	}
	if s.IsRemoved(n) {
		return s.removedWithReplicas(n)
	}
	if witnesses := s.witnesses(n); len(witnesses) > 0 {
		return s.runsOutOfService(n, witnesses)
	}
	p, nodes := s.nodeProblem("node_down", Critical, n, "is", "down", ""), []*Node{n}
	if n.State == "fenced" {
		p.fact("The controller has taken it out of service.")
	}
	s.explainEffects(p, nodes)
	if !s.explainAbsence(n, p) {
		p.remedy(Remedy{Text: "Start the node again. Its log says why it stopped.", Label: "See the nodes", Link: "/nodes"})
	}
	s.explainRepair(p, nodes)
	s.adviseRemoval(p, nodes)
	return p
}

// lostRack returns the nodes of a rack if there are several, and all are down. Nodes that cannot simply be started again
// need advice of their own, so their rack does not count as lost.
func (s *Snapshot) lostRack(rack string) []*Node {
	nodes := s.nodesWhere(func(n *Node) bool { return n.Rack == rack })
	differs := func(n *Node) bool { return n.Up() || n.Displaced || n.Outdated || n.LeftOut || len(s.witnesses(n)) > 0 }
	if rack == "" || len(nodes) < 2 || slices.ContainsFunc(nodes, differs) {
		return nil
	}
	return nodes
}

// rackDown reports a lost rack once, for the first of its nodes.
func (s *Snapshot) rackDown(n *Node) *Problem {
	nodes := s.lostRack(n.Rack)
	if nodes == nil || nodes[0] != n {
		return nil
	}
	p := s.problem("rack_down/"+n.Rack, Critical, Subject{"cluster", ""}, "Rack "+n.Rack+" is ", "down", "")
	p.Kind = "rack_down"
	if slices.ContainsFunc(nodes, (*Node).Silent) {
		p.Sentence, p.Highlight = "Rack "+n.Rack+" does not answer", "not answer"
		return s.explainSilence(p, nodes)
	}
	p.Cause = "Nodes " + Names(idsOf(nodes)) + " are down."
	s.explainEffects(p, nodes)
	p.remedy(Remedy{Text: "Check the rack's power and network, and start its nodes again.", Label: "See the nodes", Link: "/nodes"})
	s.explainRepair(p, nodes)
	s.adviseRemoval(p, nodes)
	return p
}

func (s *Snapshot) removedWithReplicas(n *Node) *Problem {
	p, nodes := s.nodeProblem("node_down", Critical, n, "was removed, but", "still has replicas", ""), []*Node{n}
	offline := s.explainEffects(p, nodes)
	s.explainRepair(p, nodes)
	drain := Command("cluster", "drain", p.Subject.Name)
	switch {
	case offline.partitions > 0:
		p.remedy(Remedy{Text: "If it still has its data, start it, and move its replicas to other nodes.", Command: drain})
		s.adviseGivingUp(p, offline, n)
	case s.withoutSpareNode(nodes).partitions > 0:
		p.remedy(Remedy{Text: "Add a node, and then move the replicas there.", Command: drain})
	default:
		p.remedy(Remedy{Text: "Replace its replicas now.", Command: drain})
	}
	return p
}

// adviseGivingUp adds the ways to make the offline partitions available without the records on a removed node.
func (s *Snapshot) adviseGivingUp(p *Problem, offline affected, n *Node) {
	isAlone := func(_ *Topic, q *Partition) bool { return s.isOffline(q) && slices.Equal(q.Replicas, []int32{n.ID}) }
	alone := s.partitionsWhere(isAlone)
	if alone.partitions < offline.partitions {
		shared := s.partitionsWhere(func(t *Topic, q *Partition) bool {
			return s.isOffline(q) && slices.Contains(q.Replicas, n.ID) && !isAlone(t, q)
		})
		p.remedy(Remedy{Text: "Otherwise, elect a replica that is behind. This loses the newest records.", Command: electUnclean(shared.topics)})
	}
	if alone.partitions > 0 {
		p.remedy(Remedy{Command: electUnclean(alone.topics), Text: fmt.Sprintf(
			"Otherwise, join an empty node with --node-id %d, and elect it. This gives up the records that only the old one had.", n.ID)})
	}
}

func electUnclean(topics []string) string {
	return commandForAll("partition elect --unclean", topics)
}

// adviseElection adds the election of other nodes' replicas, for the partitions that need one of the given nodes.
func (s *Snapshot) adviseElection(p *Problem, nodes []*Node, needsThem func(*Topic, *Partition) bool) {
	isDown := among(nodes)
	var others []*Node
	electable := s.partitionsWhere(func(t *Topic, q *Partition) (found bool) {
		if !needsThem(t, q) {
			return false
		}
		for _, id := range q.Replicas {
			n := s.Node(id)
			if n == nil || isDown(id) || s.IsRemoved(n) {
				continue
			}
			found = true
			if !slices.Contains(others, n) {
				others = append(others, n)
			}
		}
		return found
	})
	if electable.partitions == 0 {
		return
	}
	where := Verb(len(others), "node ", "nodes ") + Names(idsOf(others))
	if slices.ContainsFunc(others, (*Node).isDown) {
		where += ", which you have to start first"
	}
	p.remedy(Remedy{Command: electUnclean(electable.topics), Text: fmt.Sprintf(
		"If its disk is gone for good, first elect the replicas on %s. For %v, that loses only records that they had not copied.",
		where, electable)})
}

// areEmpty reports whether the nodes are known to have no replicas, not even of topics that the user may not see.
func (s *Snapshot) areEmpty(nodes []*Node) bool {
	for _, n := range nodes {
		if b, known := s.NodeBalance(n.ID); !known || b.Replicas > 0 {
			return false
		}
	}
	// The controller's report can be older than the snapshot's topics.
	isOne := among(nodes)
	return s.partitionsWhere(func(_ *Topic, p *Partition) bool { return slices.ContainsFunc(p.Replicas, isOne) }).partitions == 0
}

// explainEffects adds what the absence of some nodes means for clients. It returns their partitions without a leader.
func (s *Snapshot) explainEffects(p *Problem, nodes []*Node) (offline affected) {
	if s.areEmpty(nodes) {
		p.addCause("It has no replicas left: any that it had were replaced, so it can be removed.")
		return offline
	}
	isDown := among(nodes)
	here := func(q *Partition) bool {
		return slices.ContainsFunc(q.Replicas, func(id int32) bool { return isDown(id) && !slices.Contains(q.Adding, id) })
	}
	offline = s.partitionsWhere(func(_ *Topic, q *Partition) bool { return here(q) && s.isOffline(q) })
	refusing := s.partitionsWhere(func(t *Topic, q *Partition) bool { return here(q) && t.refusesWrites(q) && !s.isInDoubt(q) })
	doubtful := s.partitionsWhere(func(_ *Topic, q *Partition) bool { return here(q) && s.isInDoubt(q) })
	all := s.partitionsWhere(func(_ *Topic, q *Partition) bool { return here(q) })
	if offline.partitions > 0 {
		p.addCause(fmt.Sprintf("%v can be neither read nor written.", offline))
	}
	if refusing.partitions > 0 {
		p.addCause(fmt.Sprintf("%v %s writes with acks=all, because too few replicas are in sync.",
			refusing, Verb(refusing.partitions, "rejects", "reject")))
	}
	switch {
	case all.partitions == 0:
		// Brokers leave out the topics that a user may not describe, without saying that they do.
		p.addCause("None of the topics that you may see has a replica on it.")
	case doubtful.partitions > 0:
		p.addCause(fmt.Sprintf("%v also %s a replica on a node that does not answer.", doubtful, Verb(doubtful.partitions, "has", "have")))
	case offline.partitions+refusing.partitions == 0:
		p.addCause(fmt.Sprintf("%s %s %s. Other nodes lead them, so clients can still read and write.",
			Count(all.partitions, "partition"), Verb(all.partitions, "has", "have"),
			Verb(len(nodes), "one replica fewer", "fewer replicas")))
	}
	if s.Partial {
		p.addCause("Topics that you may not see can be affected.")
	}
	return offline
}

// explainRepair adds what the controller does about the replicas of nodes that are down.
func (s *Snapshot) explainRepair(p *Problem, nodes []*Node) {
	if stalls := s.stallsOf(nodes, placement.ForRepair, placement.ForDrain); len(stalls) > 0 {
		p.addCause("The repair has stalled.")
		s.explainStalls(p, stalls)
		return
	}
	var first *Node // the one whose repair begins first
	var firstAt int64
	replicas := 0
	for _, n := range nodes {
		b, _ := s.NodeBalance(n.ID)
		replicas += b.Replicas
		if b.Replicas > 0 && (first == nil || b.RepairAtMs < firstAt) {
			first, firstAt = n, b.RepairAtMs
		}
	}
	if first == nil {
		return
	}
	p.addCause(s.repairState(first, replicas))
	isDown := among(nodes)
	isOffline := func(_ *Topic, q *Partition) bool { return s.isOffline(q) && slices.ContainsFunc(q.Replicas, isDown) }
	if s.partitionsWhere(isOffline).partitions > 0 {
		p.addCause("A partition without a leader cannot be repaired.")
	}
	if crowded := s.withoutSpareNode(nodes); crowded.partitions > 0 {
		p.addCause(fmt.Sprintf("A repair of %v needs another node.", crowded))
	}
}

func (s *Snapshot) repairState(n *Node, replicas int) string {
	b, _ := s.NodeBalance(n.ID)
	wait := time.UnixMilli(b.RepairAtMs).Sub(s.controllerTime())
	switch {
	case b.Drained:
		return "Its drain is running, with " + Count(replicas, "replica") + " left."
	case !s.Balance().Automatic:
		return "The repair is off, because auto.replica.rebalance.enable is false."
	case b.RepairAtMs == 0 && (b.Measured || n.State != "fenced"):
		return "" // the controller still took the node for running when it made its report
	case b.RepairAtMs == 0:
		return "The repair is off, because replica.repair.delay.ms is negative."
	case wait <= 0:
		return "The repair is running, with " + Count(replicas, "replica") + " left to replace."
	case b.MaintenanceUntilMs >= b.RepairAtMs:
		return "Its maintenance holds the repair for another " + Duration(wait) + "."
	}
	return "Unless it returns, the repair begins in " + Duration(wait) + "."
}

// adviseRemoval adds the remedy for nodes that are gone for good.
//
// It also lowers the severity if an operator has retired them, and the cluster needs nothing of them. Any other node that
// is down stays critical, even in maintenance, so that a rolling restart waits for it.
func (s *Snapshot) adviseRemoval(p *Problem, nodes []*Node) {
	ids := idsOf(nodes)
	remove := Command("cluster", "remove", ids[0])
	for _, id := range ids[1:] {
		remove += " && " + Command("cluster", "remove", id)
	}
	if s.areEmpty(nodes) {
		p.remedy(Remedy{Text: "If it is gone for good, remove it.", Command: remove})
		isNeeded := func(n *Node) bool { return !s.isDrained(n) || slices.Contains(s.Voters, n.ID) }
		if !slices.ContainsFunc(nodes, isNeeded) {
			p.Severity = Warning
		}
		return
	}
	isDown := among(nodes)
	isStranded := func(_ *Topic, q *Partition) bool { return s.isOffline(q) && slices.ContainsFunc(q.Replicas, isDown) }
	needsThem := func(t *Topic, q *Partition) bool {
		hasOtherCopy := slices.ContainsFunc(q.Eligible, func(id int32) bool { return !isDown(id) })
		return isStranded(t, q) && !hasOtherCopy
	}
	if needed := s.partitionsWhere(needsThem); needed.partitions > 0 { // a drain would have nothing to copy from
		s.adviseElection(p, nodes, needsThem)
		p.remedy(Remedy{Text: fmt.Sprintf("If its disk is gone for good, remove it. That gives up the records that only it has, of %v.", needed),
			Command: strings.ReplaceAll(remove, " &&", " --discard-data &&") + " --discard-data"})
		return
	}
	if stranded := s.partitionsWhere(isStranded); stranded.partitions > 0 {
		p.remedy(Remedy{Command: remove, Text: fmt.Sprintf(
			"If it is gone for good, remove it. Other nodes that are down have all records of %v: start them first.", stranded)})
		return
	}
	text := "If it is gone for good, move its replicas to other nodes, and then remove it."
	if s.withoutSpareNode(nodes).partitions > 0 {
		text = "If it is gone for good, add a node, move its replicas to other nodes, and then remove it."
	}
	p.remedy(Remedy{Text: text, Command: Command(append([]string{"cluster", "drain"}, ids...)...) + " && " + remove})
}
