package simulation

import (
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A real client sends a Metadata or FindCoordinator request when a node returns NOT_LEADER_OR_FOLLOWER or
// NOT_COORDINATOR. The simulated clients skip these requests and read a random node's metadata image instead, which can
// be just as stale as a response.

// anyHost returns a random host. It prefers hosts that serve clients.
func (s *simulation) anyHost() *host {
	first := 0
	if len(s.hosts) > 1 {
		first = s.rand.IntN(len(s.hosts))
	}
	for n := range s.hosts {
		if h := s.hosts[(first+n)%len(s.hosts)]; h.serves() {
			return h
		}
	}
	return s.hosts[first]
}

// anyImage returns the metadata of a random node, or nil if no node serves clients.
func (s *simulation) anyImage() *metadata.Image {
	if h := s.anyHost(); h.serves() {
		return h.process.node.Image()
	}
	return nil
}

// leader returns the host that leads a partition, according to the metadata of a random node. Sometimes it returns the
// wrong host on purpose.
func (s *simulation) leader(tp kafka.TopicPartition) *host {
	if len(s.hosts) == 1 || s.rand.IntN(50) == 0 {
		return s.anyHost()
	}
	if image := s.anyImage(); image != nil {
		if p := image.Partition(tp.Topic, tp.Partition); p != nil && p.Leader != kafka.NoNode {
			return s.hosts[p.Leader]
		}
	}
	return s.anyHost()
}

// coordinator returns the host that coordinates a group, according to the metadata of a random node.
func (s *simulation) coordinator(group string) *host {
	h := s.anyHost()
	if !h.serves() {
		return h
	}
	return s.leader(coordinatorPartition(h.process, group))
}

// transactionCoordinator returns the host that coordinates the producer's transactions, according to a random node.
func (c *client) transactionCoordinator() *host {
	h := c.sim.anyHost()
	if !h.serves() {
		return h
	}
	return c.sim.leader(kafka.TopicPartition{Topic: kafka.TransactionStateTopic, Partition: h.process.node.Transactions.PartitionFor(c.name)})
}

// coordinatorPartition returns the partition of __consumer_offsets whose leader coordinates a group.
func coordinatorPartition(p *process, group string) kafka.TopicPartition {
	return kafka.TopicPartition{Topic: kafka.GroupMetadataTopic, Partition: p.node.Groups.PartitionFor(group)}
}

// isLeader reports whether a process leads a partition according to the newest committed metadata. A node that is cut
// off can still believe that it is the leader. The offsets that it then returns may be stale, so the model must not
// rely on them.
func (s *simulation) isLeader(p *process, tp kafka.TopicPartition) bool {
	if !s.multiNode() {
		return true
	}
	if s.latestImage() == nil || p.Dead() {
		return false
	}
	committed := s.latest.Partition(tp.Topic, tp.Partition)
	own := p.node.Image().Partition(tp.Topic, tp.Partition)
	return committed != nil && own != nil && int(committed.Leader) == p.host.number && committed.LeaderEpoch == own.LeaderEpoch
}

// isCoordinator reports whether a process coordinates a group. See isLeader.
func (s *simulation) isCoordinator(p *process, group string) bool {
	return !p.Dead() && s.isLeader(p, coordinatorPartition(p, group))
}

// latestImage returns the newest metadata that any node has applied, or nil.
func (s *simulation) latestImage() *metadata.Image {
	for _, h := range s.hosts {
		if h.running() {
			s.observe(h.process.node.Image())
		}
	}
	return s.latest
}

// observe remembers the newest metadata that any node has applied. That metadata remains committed even if the node
// dies.
func (s *simulation) observe(image *metadata.Image) {
	if s.latest == nil || image.Offset() > s.latest.Offset() {
		s.latest = image
	}
}

// logPartition logs the state of a partition on every node, to explain a failure.
func (s *simulation) logPartition(tp kafka.TopicPartition) {
	for _, h := range s.hosts {
		if !h.running() {
			s.logf("host %d: down", h.number)
			continue
		}
		p := h.process.node.Replicas.TopicNamed(tp.Topic).Partition(tp.Partition)
		if p == nil || p.Log() == nil {
			s.logf("host %d: no log for %s", h.number, tp)
			continue
		}
		log := p.Log()
		s.logf("host %d: %s start=%d end=%d durable=%d high_watermark=%d offline=%v state=%+v metadata=%+v", h.number, tp,
			log.LogStart(), log.End(), log.Durable(), p.HighWatermark(), log.Offline(), p.State(),
			h.process.node.Image().Partition(tp.Topic, tp.Partition))
		for _, producer := range log.Producers() {
			s.logf("  producer %+v", producer)
		}
	}
}
