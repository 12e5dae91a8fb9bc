package simulation

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// addHostLater adds a host to the cluster in some runs, while clients are running and faults are being injected. The
// controller has to move replicas to the new host.
func (s *simulation) addHostLater() {
	if !s.multiNode() || s.options.Mutant != nil || s.rand.IntN(3) > 0 {
		return
	}
	s.noManualMoves = s.rand.IntN(2) == 0
	s.after(s.between(time.Second, 12*time.Second), func() {
		if s.healing {
			return
		}
		h := newHost(s, len(s.hosts))
		h.addedLater = len(s.model.topics) > 0 // replicas are moved to a new node only if topics already exist
		h.config = maps.Clone(s.hosts[0].config)
		h.config["node.id"] = fmt.Sprint(h.number)
		s.hosts = append(s.hosts, h)
		s.count("nodes added later", 1)
		s.logf("host %d is new", h.number)
		h.start()
	})
}

// joinedNodes returns the ids of the nodes that have joined the cluster.
func (s *simulation) joinedNodes() (ids []int32) {
	for _, h := range s.hosts {
		if h.joined {
			ids = append(ids, int32(h.number))
		}
	}
	return ids
}

// checkLaterHosts checks that a host that was added later has received replicas. There are always enough replicas for
// every host to get one: at least four partitions with three replicas each, on at most eight hosts. In runs with manual
// moves, the host may have none, because the operator may have moved them away again.
func (s *simulation) checkLaterHosts() {
	for _, h := range s.hosts {
		if !h.addedLater || !h.serves() {
			continue
		}
		replicas := 0
		h.process.node.Image().Topics(func(topic *metadata.Topic) bool {
			for _, p := range topic.Partitions {
				if slices.Contains(p.Replicas, kafka.NodeID(h.number)) {
					replicas++
				}
			}
			return true
		})
		s.expect(!s.noManualMoves || replicas > 0, "host %d was added later and has no replicas", h.number)
		s.counts["replicas on nodes added later"] += replicas
	}
}
