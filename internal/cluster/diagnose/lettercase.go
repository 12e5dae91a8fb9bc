package diagnose

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// caseCollision reports logs that a node cannot open because its disk ignores case. It offers a deletion only for a
// user's topic that no other node has in sync.
func (s *Snapshot) caseCollision(n *Node) *Problem {
	faults, names := faultsWhere(n, func(f wire.ReplicaFault) bool { return f.CaseCollision })
	if len(faults) == 0 {
		return nil
	}
	p := s.nodeProblem("topic_names_collide", Critical, n, "cannot open", "the log", " of "+Names(names))
	p.explain(faults, "The other topic's records are safe.")
	arriving, _ := faultsWhere(n, func(f wire.ReplicaFault) bool {
		partition := s.Partition(f.Topic, f.Partition)
		return f.CaseCollision && partition != nil && slices.Contains(partition.Adding, n.ID)
	})
	isInSyncElsewhere := func(partition Partition) bool {
		return slices.ContainsFunc(partition.InSync, func(id int32) bool { return id != n.ID })
	}
	topic := faults[0].Topic
	first := s.Partition(topic, faults[0].Partition)
	switch {
	case len(arriving) > 0:
		p.remedy(Remedy{Text: "Cancel the move to this node. The partitions keep their records and their previous replicas.",
			Command: commandForAll("partition cancel", partitionArguments(arriving))})
	case first != nil && isInSyncElsewhere(*first):
		p.remedy(s.moveAway(n, first, names[0]))
	}
	p.remedy(Remedy{Text: "To keep both topics on this node, stop it, and move its data to a case-sensitive volume."})
	isOnlyHere := first != nil && len(arriving) == 0 && !slices.ContainsFunc(s.Topic(topic).Partitions, isInSyncElsewhere)
	if isOnlyHere && !kafka.IsInternal(topic) && !kafka.IsServiceTopic(topic) {
		p.remedy(Remedy{Text: "Or delete " + topic + ", with any records in its other partitions and replicas, and use another name.",
			Command: CommandFor("topic delete", topic)})
	}
	return p
}

// moveAway returns the remedy that takes a partition off a node. Another node takes its place, if there is one.
func (s *Snapshot) moveAway(from *Node, p *Partition, name string) Remedy {
	var targets []string
	for _, id := range p.Replicas {
		if id != from.ID {
			targets = append(targets, fmt.Sprint(id))
		}
	}
	text := "Take " + name + " off this node. It keeps its records, but has one replica less."
	isSpare := func(n Node) bool {
		return n.ID != from.ID && n.State == "serving" && !slices.Contains(p.Replicas, n.ID)
	}
	if at := slices.IndexFunc(s.Nodes, isSpare); at >= 0 {
		targets = append(targets, fmt.Sprint(s.Nodes[at].ID))
		text = "Move this replica of " + name + " to another node. It keeps its records."
	}
	return Remedy{Text: text, Command: CommandFor("partition move --to="+strings.Join(targets, ","), name)}
}
