package diagnose

import "cmp"

// hostProblems returns the problems that a node's process has found and described itself.
func (s *Snapshot) hostProblems(n *Node) (all []*Problem) {
	for _, found := range n.Health.Problems {
		severity := Warning
		if found.Critical {
			severity = Critical
		}
		before, after := "Node "+NodeSubject(n.ID).Name+" ", ""
		if found.Detail != "" {
			after = " " + found.Detail
		}
		p := s.problem(found.Kind, severity, NodeSubject(n.ID), before, found.State, after)
		if found.Name != "" {
			p.ID += "/" + found.Name
			p.Since = cmp.Or(s.FirstSeen[p.ID], s.Time)
		}
		p.Cause = found.Cause
		p.remedy(Remedy{Text: found.Remedy})
		all = append(all, p)
	}
	return all
}
