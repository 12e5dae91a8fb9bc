package simulation

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// replace does what an operator does after a disk has failed: it starts a node with its old id and an empty disk.
//
// The cluster has to keep all acknowledged records, even though the replicas on the old disk are lost. That is only
// possible if the other disks have all of these records. So replace stops a host only when all replicas are in sync,
// handles one host at a time, and replaces the disk only once the other nodes no longer need that host. Other faults
// still occur in the meantime.
func (i *injector) replace() {
	s, h := i.sim, i.randomHost()
	if s.replacing != nil || s.healing || !s.serving() || s.outOfSync() != "" || !s.allVotersRegistered() {
		return
	}
	s.replacing = h
	h.kill("for replacement")
	s.after(100*time.Millisecond, func() { i.replaceWhenDispensable(h, 60) })
}

// replaceWhenDispensable replaces the host's disk as soon as the other nodes no longer need the host. After the given
// number of tries, or when the simulation ends all faults, it starts the host with its old disk instead.
func (i *injector) replaceWhenDispensable(h *host, tries int) {
	s := i.sim
	if !s.healing && tries > 0 {
		if !s.dispensable(h) {
			s.after(100*time.Millisecond, func() { i.replaceWhenDispensable(h, tries-1) })
			return
		}
		h.replaceDisk()
	}
	s.replacing = nil
	h.start()
}

// allVotersRegistered reports whether all metadata quorum voters are registered brokers. A voter without a
// registration is left over from a replaced disk.
func (s *simulation) allVotersRegistered() bool {
	for _, h := range s.hosts {
		if !h.serves() {
			continue
		}
		if q := h.process.node.Quorum(); q.Leads {
			return !slices.ContainsFunc(q.Members, func(m raft.Member) bool { return m.Voter && m.Node == kafka.NoNode })
		}
	}
	return false
}

// dispensable reports whether the cluster works without the given host and will never need that host's data. That is
// the case when all other nodes serve clients, one of them is the active controller, every partition has a leader, and
// the controller cannot elect the host as the leader of any partition. The controller must also have fenced the host.
// Otherwise, the controller could still place replicas of new topics on the host.
func (s *simulation) dispensable(down *host) bool {
	id, dispensable, hasController := kafka.NodeID(down.number), true, false
	for _, h := range s.hosts {
		if h == down {
			continue
		}
		if !h.serves() {
			return false
		}
		hasController = hasController || h.process.node.Quorum().Leads
		if broker := h.process.node.Image().Broker(id); broker != nil && !broker.Fenced {
			return false
		}
		h.process.node.Image().Topics(func(topic *metadata.Topic) bool {
			for _, p := range topic.Partitions {
				for _, electable := range [][]kafka.NodeID{p.ISR, p.ELR, p.LastKnownELR} {
					dispensable = dispensable && !slices.Contains(electable, id)
				}
				dispensable = dispensable && p.Leader != kafka.NoNode
			}
			return dispensable
		})
	}
	return dispensable && hasController
}
