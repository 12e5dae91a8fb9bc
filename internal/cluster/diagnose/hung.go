package diagnose

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// HungDisks returns a node's hung disks, as the node itself or the active controller reports them.
func (s *Snapshot) HungDisks(id int32) (disks []wire.HungDisk) {
	for i := range s.Nodes {
		for _, d := range s.Nodes[i].Health.Hung {
			listed := slices.ContainsFunc(disks, func(other wire.HungDisk) bool { return other.Directory == d.Directory })
			if d.Node == id && !listed {
				disks = append(disks, d)
			}
		}
	}
	return disks
}

// hungDisk reports a node whose disk hangs. That also explains why the node is out of service or behind.
func (s *Snapshot) hungDisk(n *Node) *Problem {
	disks := s.HungDisks(n.ID)
	if len(disks) == 0 {
		return nil
	}
	p := s.nodeProblem("disk_hung", Critical, n, "has a", "hung disk", "")
	for _, d := range disks {
		if d.WaitedMs > 0 {
			p.addCause(fmt.Sprintf("A call in %s has not returned for %s.", d.Directory, Duration(time.Duration(d.WaitedMs)*time.Millisecond)))
		} else {
			p.addCause(d.Directory + " answers again, and counts as hung until it has been fast for a while.")
		}
	}
	if !n.isDown() {
		s.explainWaiting(p, n)
	} else {
		p.addCause("The controller has taken the node out of service.")
		s.explainEffects(p, []*Node{n})
		s.explainRepair(p, []*Node{n})
	}
	p.remedy(Remedy{Text: "Check the disk or its volume, and the kernel's log. The node resumes by itself when the disk works again.",
		Label: "See the nodes", Link: "/nodes"})
	if len(s.Nodes) > 1 {
		p.remedy(Remedy{Text: "If the disk is lost, kill the node, replace the disk, and start the node again. " +
			"It copies the records that other nodes have."})
	}
	return p
}

// explainWaiting adds what a hung disk means while its node is still in service.
func (s *Snapshot) explainWaiting(p *Problem, n *Node) {
	if led := s.partitionsWhere(func(_ *Topic, q *Partition) bool { return q.Leader == n.ID }); led.partitions > 0 {
		p.addCause(fmt.Sprintf("The node still leads %v, which may take no writes.", led))
	}
	// The node may have been fenced between the answers about the nodes and about the topics.
	isOffline := func(_ *Topic, q *Partition) bool { return s.isOffline(q) && slices.Contains(q.Replicas, n.ID) }
	if offline := s.partitionsWhere(isOffline); offline.partitions > 0 {
		p.addCause(fmt.Sprintf("%v can be neither read nor written.", offline))
	}
	if len(s.Nodes) == 1 {
		p.addCause("There is no other replica.")
		return
	}
	p.addCause("Other nodes take over only if the metadata quorum works, and at least half of the nodes have fast disks.")
}
