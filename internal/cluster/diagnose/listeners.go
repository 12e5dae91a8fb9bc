package diagnose

import "slices"

// missingListener reports the nodes that have replicas and run, but lack the listener through which the snapshot was taken.
// Its clients cannot reach them. All other rules would take them for dead, and advise giving up their data.
func (s *Snapshot) missingListener() *Problem {
	ids := idsOf(s.nodesWhere(func(n *Node) bool { return slices.Contains(s.OnOtherListeners, n.ID) }))
	if len(ids) == 0 {
		return nil
	}
	p := s.problem("listener_missing", Critical, Subject{"cluster", ""},
		Verb(len(ids), "Node ", "Nodes ")+Names(ids)+Verb(len(ids), " runs, but ", " run, but "),
		Verb(len(ids), "lacks", "lack")+" this listener", "")
	p.Cause = "Clients of this listener cannot reach all partitions. Nothing else was checked."
	p.remedy(Remedy{Text: "If you are adding the listener node by node, continue. Otherwise, start all nodes with it. " +
		"To check the cluster now, use the address of a listener that all nodes have."})
	return p
}
