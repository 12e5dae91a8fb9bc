package simulation

import (
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// convergenceTimeout is how long the cluster and its clients may take to recover after the last fault.
const convergenceTimeout = 30 * time.Second

// waitUntil runs events until done returns true, and fails the run if that takes longer than convergenceTimeout. The
// since argument names the event that the cluster is recovering from. That name appears in the failure message, along
// with the result of calling unfinished.
func (s *simulation) waitUntil(done func() bool, since string, unfinished func() string) {
	if s.runUntil(convergenceTimeout, done) {
		return
	}
	for _, name := range sortedKeys(s.model.topics) {
		for _, tp := range partitionsOf(name, int(s.model.topics[name].partitions)) {
			s.logPartition(tp)
		}
	}
	for n := range 4 {
		s.logPartition(kafka.TopicPartition{Topic: kafka.GroupMetadataTopic, Partition: int32(n)})
	}
	s.expect(false, "no recovery within %s after %s: %s", convergenceTimeout, since, unfinished())
}

// heal ends all faults and lets the clients finish what they have started.
func (s *simulation) heal() {
	s.logf("healing")
	s.healing = true
	s.network.RestoreAll()
	s.network.Bandwidth = 0
	clear(s.delayed)
	for _, h := range s.hosts {
		h.slowdown = 1
		h.endHang()
		if h.process != nil && h.process.Paused() {
			h.process.resume()
		}
		h.faults.clear()
		if h.faults.unheard {
			h.kill("before it hears of a failed writeback") // or else the node could fail at any later time
		}
		if h.faults.readFailed && !s.multiNode() {
			h.restart() // there is no other node from which it could copy the partition
		}
	}
	s.after(convergenceTimeout/2, s.restartOfflineHosts)
	if s.injector != nil {
		s.injector.stop()
	}
}

// restartOfflineHosts restarts the nodes on which a partition is still offline after a read error. A node normally
// repairs such a replica by copying it from another node, but that is impossible if no other replica has all committed
// records.
func (s *simulation) restartOfflineHosts() {
	for _, h := range s.hosts {
		if h.faults.readFailed && h.serves() && h.hasOfflineLog() {
			s.count("restarts for offline replicas", 1)
			h.restart()
		}
	}
}

func (h *host) hasOfflineLog() (offline bool) {
	h.process.node.Replicas.Partitions(func(p *replica.Partition) {
		offline = offline || p.Log() != nil && p.Log().Offline()
	})
	return offline
}

// converged reports whether all nodes serve clients, all replicas are in sync, and all clients have finished.
func (s *simulation) converged() bool {
	if !s.serving() || s.corrupted != nil || s.outOfSync() != "" || s.awaitingReplicas() != "" {
		return false
	}
	for _, w := range s.workloads {
		if !w.idle() {
			return false
		}
	}
	return true
}

// unfinished lists what keeps converged from returning true.
func (s *simulation) unfinished() string {
	var all []string
	for n, h := range s.hosts {
		if !h.serves() {
			all = append(all, fmt.Sprintf("node %d does not serve clients", n))
		}
	}
	if partition := s.outOfSync(); partition != "" {
		all = append(all, "the replicas of "+partition+" are not in sync")
	}
	if s.corrupted != nil {
		all = append(all, fmt.Sprintf("host %d still has corrupt files", s.corrupted.number))
	}
	if node := s.awaitingReplicas(); node != "" {
		all = append(all, node+" has joined but has no replicas yet")
	}
	for _, w := range s.workloads {
		if !w.idle() {
			all = append(all, w.String()+" has not finished")
		}
	}
	return strings.Join(all, "; ")
}

// serving reports whether every node serves clients.
func (s *simulation) serving() bool {
	for _, h := range s.hosts {
		if !h.serves() {
			return false
		}
	}
	return true
}

// outOfSync returns a partition that has no leader, or whose replicas are not all in sync, according to the metadata of
// at least one node. It returns "" if there is no such partition, or if the cluster has only one node.
func (s *simulation) outOfSync() (partition string) {
	if !s.multiNode() {
		return ""
	}
	for _, h := range s.hosts {
		if !h.serves() {
			continue
		}
		h.process.node.Image().Topics(func(topic *metadata.Topic) bool {
			for _, p := range topic.Partitions {
				if p.Leader == kafka.NoNode || len(p.ISR) < len(p.Replicas) {
					partition = fmt.Sprintf("%s-%d on host %d", topic.Name, p.Number, h.number)
				}
			}
			return partition == ""
		})
	}
	return partition
}

// awaitingReplicas returns a newly joined node that is still waiting for the controller to move replicas to it,
// according to the metadata of at least one node. It returns "" if there is no such node.
func (s *simulation) awaitingReplicas() (node string) {
	for _, h := range s.hosts {
		if !h.serves() {
			continue
		}
		h.process.node.Image().Brokers(func(b *metadata.Broker) bool {
			if b.AwaitingReplicas {
				node = fmt.Sprint("node ", b.ID)
			}
			return node == ""
		})
	}
	return node
}
