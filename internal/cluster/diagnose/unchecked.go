package diagnose

import (
	"cmp"
	"slices"
	"strconv"
)

// Part is a part of a cluster's state that can be missing from an answer.
type Part string

// The parts. Scripts see these names.
const (
	PartCluster      Part = "cluster"
	PartHealth       Part = "health"
	PartQuorum       Part = "quorum"
	PartCertificates Part = "certificates"
	PartFeatures     Part = "features"
	PartTopics       Part = "topics"
	PartOffsets      Part = "offsets"
	PartSizes        Part = "sizes"
	PartConfigs      Part = "configs"
	PartDamage       Part = "damage"
	PartStrays       Part = "strays"
	PartDelayed      Part = "delayed"
	PartTiered       Part = "tiered"
	PartLinks        Part = "links"
	PartMoves        Part = "moves"
	PartGroups       Part = "groups"
	PartTransactions Part = "transactions"
	PartConnectors   Part = "connectors"
	PartSchemas      Part = "schemas"
	PartStats        Part = "stats"
	PartAudit        Part = "audit"
	PartDenials      Part = "denials"
)

// partTexts describes the parts whose names do not say enough.
var partTexts = map[Part]string{
	PartCluster: "the current state",
	PartHealth:  "disks, corrupt replicas, certificates, the backup and links",
	PartQuorum:  "the controller",
	PartDamage:  "corrupt replicas",
	PartStrays:  "logs that the metadata does not know",
	PartDelayed: "delayed records",
	PartTiered:  "records in the bucket",
	PartStats:   "traffic, clients and clocks",
	PartAudit:   "audit logs",
	PartDenials: "denied requests",
}

// NeedsDescribe is the reason for everything that only users with Describe on the cluster see.
const NeedsDescribe = "that needs the permission to describe the cluster"

// Unchecked is something that an answer leaves out, wholly or partly, because a request was denied or has failed.
type Unchecked struct {
	Part Part   `json:"part"` // such as health, quorum, groups or configs
	What string `json:"what"` // the same, for people
	Why  string `json:"why"`  // such as "node 2 is down"
}

func (u Unchecked) String() string { return u.What + ": " + u.Why }

// NotChecked lists what an answer leaves out. It is sorted, and has no duplicates.
type NotChecked []Unchecked

// Add notes that a part is missing. It does not change copies of the list.
func (n *NotChecked) Add(part Part, why string) {
	u := Unchecked{Part: part, What: cmp.Or(partTexts[part], string(part)), Why: why}
	i, found := slices.BinarySearchFunc(*n, u, func(a, b Unchecked) int {
		return cmp.Or(cmp.Compare(a.Part, b.Part), cmp.Compare(a.Why, b.Why))
	})
	if !found {
		*n = slices.Insert(slices.Clip(*n), i, u)
	}
}

// Merge adds the entries of another list.
func (n *NotChecked) Merge(other NotChecked) {
	for _, u := range other {
		n.Add(u.Part, u.Why)
	}
}

// Of returns the entries about some parts.
func (n NotChecked) Of(parts ...Part) (found NotChecked) {
	for _, u := range n {
		if slices.Contains(parts, u.Part) {
			found = append(found, u)
		}
	}
	return found
}

// Has reports whether any of the parts is missing.
func (n NotChecked) Has(parts ...Part) bool { return len(n.Of(parts...)) > 0 }

// NodesAreDown returns the reason for what some nodes cannot report.
func NodesAreDown(ids []int32) string { return nodesThat(ids, " is down", " are down") }

// NodesDoNotAnswer is like NodesAreDown, for nodes that may be running.
func NodesDoNotAnswer(ids []int32) string {
	return nodesThat(ids, " does not answer", " do not answer")
}

// NodesAreOutOfService is like NodesAreDown, if one of the nodes is known to run.
func NodesAreOutOfService(ids []int32) string {
	return nodesThat(ids, " is out of service", " are out of service")
}

func nodesThat(ids []int32, one, many string) string {
	var names []string
	for _, id := range ids {
		names = append(names, strconv.Itoa(int(id)))
	}
	return Verb(len(ids), "node ", "nodes ") + Names(names) + Verb(len(ids), one, many)
}

// Inconclusive reports whether the quorum or a running node was not examined. A snapshot without problems then does not
// show that the cluster is healthy.
func (s *Snapshot) Inconclusive() bool {
	return s.NotChecked.Has(PartQuorum) || slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Up() && n.Unexamined })
}

// CouldMiss reports whether the snapshot lacks the answers that would show an earlier critical problem. The absence of
// that problem then does not mean that it has ended.
func (s *Snapshot) CouldMiss(p Problem) bool {
	isUnexamined := func(n Node) bool { return n.Unexamined }
	fromMetadata := []string{"cluster_unreachable", "node_down", "rack_down", "partitions_offline", "out_of_sync"}
	switch {
	case s.Failure != "":
		return true
	case slices.Contains(fromMetadata, p.Kind):
		return false
	case p.Kind == "no_controller":
		return s.NotChecked.Has(PartQuorum)
	case p.Subject.Kind == "connector":
		return s.NotChecked.Has(PartConnectors)
	case p.Subject.Kind == "link":
		return !s.ControllerReported()
	case p.Subject.Kind == "node":
		return slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Unexamined && NodeSubject(n.ID) == p.Subject })
	}
	return slices.ContainsFunc(s.Nodes, isUnexamined)
}

// ControllerReported reports whether the snapshot has what only the active controller knows, such as the links.
func (s *Snapshot) ControllerReported() bool {
	n := s.Node(s.Controller)
	return n.Up() && !n.Unexamined && !s.NotChecked.Has(PartQuorum)
}
