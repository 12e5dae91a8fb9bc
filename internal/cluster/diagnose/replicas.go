package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// This file has the rules about the data on the nodes' disks.

// maxFaultEvidence is how many replicas a problem describes one by one.
const maxFaultEvidence = 5

// maxRepairedTopics is how many topics a remedy names. The problem stays until the rest has been repaired too.
const maxRepairedTopics = 20

// dataProblems returns the problems with damaged replicas, strays and topics that only grow.
func (s *Snapshot) dataProblems() (all []*Problem) {
	for i := range s.Nodes {
		n := &s.Nodes[i]
		all = append(all, s.onlyCopyDamaged(n), s.copyDamaged(n), s.unopened(n), s.caseCollision(n), s.metadataLost(n))
	}
	all = append(all, s.strays())
	for i := range s.Topics {
		all = append(all, s.growsForEver(&s.Topics[i]))
	}
	return all
}

// faultsWhere returns some of a node's faults, and the partitions that they affect.
func faultsWhere(n *Node, holds func(wire.ReplicaFault) bool) (faults []wire.ReplicaFault, names []string) {
	for _, f := range n.Health.Faults {
		if holds(f) {
			faults, names = append(faults, f), append(names, fmt.Sprintf("%s:%d", f.Topic, f.Partition))
		}
	}
	return faults, names
}

// explain sets the problem's cause to the reason for the first fault, and lists the reasons as evidence.
func (p *Problem) explain(faults []wire.ReplicaFault, effect string) {
	for _, f := range faults[:min(len(faults), maxFaultEvidence)] {
		p.fact("%s-%d: %s", f.Topic, f.Partition, sentence(f.Reason))
	}
	p.Cause = p.Evidence[0].Text + " " + effect
}

func (s *Snapshot) onlyCopyDamaged(n *Node) *Problem {
	faults, names := faultsWhere(n, func(f wire.ReplicaFault) bool { return f.OnlyCopy && f.Kind != wire.Unopened })
	if len(faults) == 0 {
		return nil
	}
	p := s.nodeProblem("replica_damaged", Critical, n, "has", "corrupt records", " in "+Names(names))
	switch {
	case slices.ContainsFunc(faults, wire.ReplicaFault.Offline):
		p.explain(faults, "No other replica has all records. Clients can neither read nor write there.")
	case faults[0].Kind == wire.Cut:
		p.explain(faults, "Unless the power has failed, these records were acknowledged. The node has kept a copy of them.")
	default:
		p.explain(faults, "No other replica has all records. Producers can write, but consumers stop at the corruption.")
	}
	partitions := partitionArguments(faults)
	p.remedy(Remedy{Text: "If you have a backup of the corrupt files, stop the node and restore them. " +
		"Otherwise, see which offsets are lost.", Command: commandForAll("partition repair", partitions),
		Label: "See the partitions", Link: "/topics/" + faults[0].Topic + "/partitions"})
	for _, other := range s.Nodes {
		if i := slices.IndexFunc(other.Health.Strays, func(log wire.StrayLog) bool {
			return log.Replaced && slices.Contains(names, fmt.Sprintf("%s:%d", log.Topic, log.Partition))
		}); i >= 0 {
			log := other.Health.Strays[i]
			p.remedy(Remedy{Text: fmt.Sprintf("Node %d has a copy that may be corrupt elsewhere. Make it a topic, to read the offsets there.", other.ID),
				Command: CommandFor("topic adopt --as="+log.Topic+"-damaged", log.TopicID)})
			break
		}
	}
	p.remedy(Remedy{Text: "Give up these offsets, and keep all other records.",
		Command: commandForAll("partition repair --accept-loss", partitions)})
	return p
}

// partitionArguments names the partitions of faults as commands expect them, with one argument for each topic: "t:0,1".
func partitionArguments(faults []wire.ReplicaFault) (arguments []string) {
	places := map[string]int{}
	for _, f := range faults {
		if i, named := places[f.Topic]; named {
			arguments[i] += fmt.Sprintf(",%d", f.Partition)
		} else if len(arguments) < maxRepairedTopics {
			places[f.Topic] = len(arguments)
			arguments = append(arguments, fmt.Sprintf("%s:%d", f.Topic, f.Partition))
		}
	}
	return arguments
}

func (s *Snapshot) copyDamaged(n *Node) *Problem {
	faults, names := faultsWhere(n, func(f wire.ReplicaFault) bool { return !f.OnlyCopy && f.Kind != wire.Unopened })
	if len(faults) == 0 {
		return nil
	}
	p := s.nodeProblem("replica_replacing", Critical, n, "has a", "corrupt copy", " of "+Names(names))
	p.explain(faults, "The node replaces it as soon as another replica is the leader.")
	p.remedy(Remedy{Text: "Start any nodes that are down, and check this node's disk.",
		Command: Command("partition", "list", "--unhealthy"), Label: "See the nodes", Link: "/nodes"})
	return p
}

func (s *Snapshot) unopened(n *Node) *Problem {
	faults, names := faultsWhere(n, func(f wire.ReplicaFault) bool { return f.Kind == wire.Unopened && !f.CaseCollision })
	if len(faults) == 0 {
		return nil
	}
	p := s.nodeProblem("replica_offline", Critical, n, "cannot open", "the log", " of "+Names(names))
	p.explain(faults, "The node tries again every second.")
	p.remedy(Remedy{Text: "Remove the cause, such as a full disk or a low limit on open files.", Command: Command("doctor")})
	return p
}

func (s *Snapshot) metadataLost(n *Node) *Problem {
	if !n.Health.MetadataLost {
		return nil
	}
	p := s.nodeProblem("metadata_lost", Warning, n, "has seen", "newer metadata", " than the cluster has")
	p.Cause = "The metadata was restored from a backup or has lost its end. " +
		"Later changes to configs, users, ACLs and quotas are undone."
	p.remedy(Remedy{Text: "Check the topics' retention and the permissions, and repeat the changes. " +
		"This warning ends when the node restarts.", Command: Command("topic", "list")})
	return p
}

func (s *Snapshot) strays() *Problem {
	var names []string
	var taken *wire.StrayLog // its name belongs to another topic now
	seen, size := map[string]bool{}, int64(0)
	for _, n := range s.Nodes {
		for i, log := range n.Health.Strays {
			if log.Replaced {
				continue
			}
			if size += log.Size; seen[log.TopicID] {
				continue
			}
			if t := s.Topic(log.Topic); t != nil && t.ID != log.TopicID || slices.Contains(names, log.Topic) {
				taken = cmp.Or(taken, &n.Health.Strays[i])
			}
			seen[log.TopicID], names = true, append(names, log.Topic)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	p := s.problem("logs_unknown", Critical, Subject{"cluster", ""}, "The metadata ", "does not know the logs", " of "+Names(names))
	p.Cause = "It was probably restored from a backup or has lost changes. The nodes have kept the logs, with " + bytesize.Format(size) +
		", but clients cannot use them."
	if taken != nil {
		p.remedy(Remedy{Text: "Another topic has the name " + taken.Topic + " now. Adopt its logs under a new name.",
			Command: CommandFor("topic adopt --as="+taken.Topic+"-adopted", taken.TopicID)})
	} else {
		p.remedy(Remedy{Text: "Turn the logs into topics again.", Command: Command("topic", "adopt", "--all")})
	}
	p.remedy(Remedy{Text: "Or list them, and delete those that you do not need with --discard.", Command: Command("topic", "adopt")})
	return p
}

// freeSpace returns the ways to free the space that a topic takes, which is size bytes on a node with the given backlog.
func freeSpace(t *Topic, size, backlog int64) []Remedy {
	if policy := t.Config["cleanup.policy"]; t.Internal {
		return nil
	} else if policy != "" && !strings.Contains(policy, "delete") {
		return []Remedy{{Text: "The topic is compacted, so it can only be deleted as a whole.",
			Command: CommandFor("topic delete", t.Name)}}
	}
	kept := slices.MaxFunc(t.Partitions, func(a, b Partition) int { return cmp.Compare(a.Size, b.Size) }).Size / 2
	part := "the newer half"
	if 0 < backlog && backlog < size { // the backlog takes the first bytes that are freed
		kept = int64(float64(kept) * float64(size-backlog) / float64(size))
		part = "the newest " + bytesize.Format(kept) + " in each partition"
	}
	return []Remedy{{Text: "Keep only " + part + " of " + t.Name + ". Retention deletes whole segments, " +
		"which takes up to log.retention.check.interval.ms (five minutes by default).",
		Command: Command("config", "set", "--topic="+t.Name, fmt.Sprint("retention.bytes=", kept)),
		Label:   "Change retention", Link: "/topics/" + t.Name + "/config"},
		{Text: "Or delete all of its records.",
			Command: CommandFor("topic trim --before latest", t.Name)}}
}

// growsForEver reports a topic with timed delivery whose only cleanup policy is compaction, which it never gets. The
// topic's own configs cannot say that, but the brokers' default can.
func (s *Snapshot) growsForEver(t *Topic) *Problem {
	policy := t.Config["cleanup.policy"]
	if !strings.EqualFold(t.Config["timed.delivery.enable"], "true") || !strings.Contains(policy, "compact") || strings.Contains(policy, "delete") {
		return nil
	}
	p := s.problem("topic_grows_for_ever", Warning, Subject{"topic", t.Name}, t.Name+" ", "grows for ever", "")
	p.Cause = "It has cleanup.policy=compact from the brokers' default, but a topic with timed delivery is never compacted."
	p.remedy(Remedy{Text: "Let retention delete its old records.", Label: "Change the config", Link: "/topics/" + t.Name + "/config",
		Command: Command("config", "set", "--topic="+t.Name, "cleanup.policy=delete")})
	return p
}
