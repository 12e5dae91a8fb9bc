package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file has the rules about replicas that the controller should move, and cannot.

// Balance returns the active controller's report on its moves, or nil if there is none.
func (s *Snapshot) Balance() *wire.BalanceStatus {
	if controller := s.Node(s.Controller); controller != nil {
		return controller.Health.Balance
	}
	return nil
}

// NodeBalance returns the active controller's report on a node, and whether there is one. Until a new controller has
// reported, the result only says whether the node is drained or in maintenance.
func (s *Snapshot) NodeBalance(id int32) (wire.NodeBalance, bool) {
	nodeOf := func(n *wire.NodeBalance) int32 { return n.Node }
	if b := s.Balance(); b != nil {
		if n := find(b.Nodes, id, nodeOf); n != nil {
			return *n, true
		}
	} else if controller := s.Node(s.Controller); controller != nil {
		if n := find(controller.Health.Intents, id, nodeOf); n != nil {
			return *n, false
		}
	}
	return wire.NodeBalance{}, false
}

// IsRemoved reports whether a node is in the snapshot only because it was removed while it had replicas.
func (s *Snapshot) IsRemoved(n *Node) bool { return n.Unlisted && s.Balance() != nil }

func (s *Snapshot) isDrained(n *Node) bool {
	b, _ := s.NodeBalance(n.ID)
	return b.Drained
}

// takesReplicas reports whether a node can get a replica now.
func (s *Snapshot) takesReplicas(n *Node) bool {
	b, _ := s.NodeBalance(n.ID)
	return n.Up() && !b.Drained && !b.Cordoned && !kafka.DiskFull(n.DiskTotal, n.DiskFree)
}

// StayingNodes counts the nodes that are neither drained nor removed.
func (s *Snapshot) StayingNodes() int { return len(s.nodesWhere(s.stays)) }

func (s *Snapshot) stays(n *Node) bool { return !s.isDrained(n) && !s.IsRemoved(n) }

func (s *Snapshot) nodesWhere(holds func(*Node) bool) (nodes []*Node) {
	for i := range s.Nodes {
		if holds(&s.Nodes[i]) {
			nodes = append(nodes, &s.Nodes[i])
		}
	}
	return nodes
}

func idsOf(nodes []*Node) (ids []string) {
	for _, n := range nodes {
		ids = append(ids, strconv.Itoa(int(n.ID)))
	}
	return ids
}

func among(nodes []*Node) func(int32) bool {
	ids := map[int32]bool{}
	for _, n := range nodes {
		ids[n.ID] = true
	}
	return func(id int32) bool { return ids[id] }
}

// stallsOf returns one stall for each obstacle that keeps replicas on the nodes.
func (s *Snapshot) stallsOf(nodes []*Node, reasons ...placement.Reason) (stalls []wire.Stall) {
	b, concerns := s.Balance(), among(nodes)
	if b == nil {
		return nil
	}
	for _, stall := range b.Stalls {
		if !concerns(stall.Node) || !slices.Contains(reasons, placement.Reason(stall.Reason)) {
			continue
		}
		if at := slices.IndexFunc(stalls, func(other wire.Stall) bool { return other.Obstacle == stall.Obstacle }); at >= 0 {
			stalls[at].Partitions += stall.Partitions
		} else {
			stalls = append(stalls, stall)
		}
	}
	return stalls
}

var obstacleTexts = map[placement.Obstacle]struct{ cause, remedy string }{
	placement.NoLeader: {cause: "there is no leader to copy from"},
	placement.TooFewNodes: {"every node that could take one has the partition already",
		"Add a node, or lower the number of replicas. Each replica of a partition needs a node of its own."},
	placement.NoRoom: {"no other node has room", "Add a node, or enlarge the disks of the others."},
	placement.Pinned: {"a user or an older version has chosen the nodes", "Let the cluster move these replicas."},
	placement.TooManyDown: {"over a third of the nodes are down",
		"Check the network. So many nodes rarely fail at once."},
}

// ObstacleText says why a replica cannot move, in words that follow "because".
func ObstacleText(o placement.Obstacle) string {
	return cmp.Or(obstacleTexts[o].cause, "the controller reports "+string(o))
}

// explainStalls adds the causes and the remedies of stalls to a problem.
func (s *Snapshot) explainStalls(p *Problem, stalls []wire.Stall) {
	for _, stall := range stalls {
		obstacle := placement.Obstacle(stall.Obstacle)
		example, topic := "", "TOPIC"
		if s.Topic(stall.Topic) != nil { // the user may not be allowed to see it
			example = fmt.Sprintf(" (%s%s-%d)", Verb(stall.Partitions, "", "such as "), stall.Topic, stall.Partition)
			topic = stall.Topic
		}
		p.addCause(fmt.Sprintf("%s%s cannot move, because %s.", Count(stall.Partitions, "replica"), example, ObstacleText(obstacle)))
		remedy := Remedy{Text: obstacleTexts[obstacle].remedy}
		if obstacle == placement.Pinned {
			remedy.Command = CommandFor("partition release", topic)
		}
		if remedy.Text != "" {
			p.remedy(remedy)
		}
	}
}

func (p *Problem) addCause(text string) { p.Cause = strings.TrimSpace(p.Cause + " " + text) }

// stalledDrain leaves a node that is down to nodeDown.
func (s *Snapshot) stalledDrain(n *Node) *Problem {
	stalls := s.stallsOf([]*Node{n}, placement.ForDrain)
	if !n.Up() || len(stalls) == 0 {
		return nil
	}
	p := s.nodeProblem("drain_stalled", Warning, n, "has a", "stalled drain", "")
	s.explainStalls(p, stalls)
	p.remedy(Remedy{Text: "The drain continues as soon as it can. To keep the node instead, undo it.",
		Command: Command("cluster", "undrain", p.Subject.Name), Label: "See the node", Link: "/nodes/" + p.Subject.Name})
	return p
}

// adviseMoreRoom adds the remedies for a filling disk that lose no records.
func (s *Snapshot) adviseMoreRoom(n *Node, p *Problem) {
	nodes := []*Node{n}
	stalls := s.stallsOf(nodes, placement.ForDisk)
	s.explainStalls(p, stalls)
	noTarget := slices.ContainsFunc(stalls, func(stall wire.Stall) bool { return stall.Obstacle != string(placement.Pinned) })
	drain := Command("cluster", "drain", p.Subject.Name)
	if noTarget || s.withoutSpareNode(nodes).partitions > 0 {
		p.remedy(Remedy{Text: "Enlarge the disk, or add a larger node and then move the replicas there.", Command: drain})
	} else {
		p.remedy(Remedy{Text: "Enlarge the disk, or move the node's replicas to the others.", Command: drain})
	}
	p.remedy(Remedy{Text: "Or add a node and rebalance the replicas.", Command: Command("cluster", "spread")})
}

// withoutSpareNode returns the partitions on some nodes that have more replicas than the rest of the cluster has nodes.
func (s *Snapshot) withoutSpareNode(nodes []*Node) affected {
	leaves := among(nodes)
	others := len(s.nodesWhere(func(n *Node) bool { return s.stays(n) && !leaves(n.ID) }))
	return s.partitionsWhere(func(_ *Topic, p *Partition) bool {
		return !p.Moving && len(p.Replicas) > others && slices.ContainsFunc(p.Replicas, leaves)
	})
}
