package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Other clients finish after the last fault, and a cluster without writes recovers easily. This writer goes on, and does not
// wait for its answers. Its rate is under 100 KB/s, where the farthest host with the slowest disk can copy 4 MB/s.

const (
	// maxBusyWrites limits the unanswered writes. Only a fault makes the writer reach it.
	maxBusyWrites = 300
	// aftermath is how long after its end a fault can still fence a node, or remove a follower.
	aftermath = 4 * time.Second
	// steadyTime is how long a cluster that has recovered must stay so.
	steadyTime = 4 * time.Second
)

var busyPartition = kafka.TopicPartition{Topic: "busy"}

// busyWriter keeps one partition busy with overlapping writes.
type busyWriter struct {
	*producer
	interval time.Duration
	stopped  bool
	state    *metadata.Partition // at the last write
	stall    stall
}

func newBusyWriter(s *simulation, interval time.Duration) *busyWriter {
	return &busyWriter{producer: newProducer(s, "busy-writer", false, -1, busyPartition), interval: interval}
}

func (w *busyWriter) start() {
	name := busyPartition.Topic
	w.createTopic(name, 1, map[string]string{"segment.bytes": "1048576"}, func(id kafka.TopicID) {
		w.sim.model.topics[name] = &topic{name: name, id: id, partitions: 1}
		w.write()
	})
}

func (w *busyWriter) idle() bool {
	if w.stopped {
		return w.producer.idle()
	}
	return w.state != nil
}

func (w *busyWriter) write() {
	if w.stopped {
		return
	}
	w.checkJoins()
	w.checkLiveness()
	if q := w.queues[0]; len(q.unacked) < maxBusyWrites {
		b := w.newBatch(q)
		w.sendTo(w.sim.leader(busyPartition), []*batch{b})
	}
	w.sim.after(w.interval, w.write)
}

// checkJoins checks that a replica that has just joined the ISR has all acknowledged records on its disk.
func (w *busyWriter) checkJoins() {
	s, before := w.sim, w.state
	w.state = s.latestImage().Partition(busyPartition.Topic, 0)
	if before == nil || before.LeaderEpoch != w.state.LeaderEpoch {
		return
	}
	for _, id := range w.state.ISR {
		h := s.hosts[id]
		if slices.Contains(before.ISR, id) || !h.serves() || h.faults.occurred {
			continue
		}
		durable := h.process.node.Replicas.TopicNamed(busyPartition.Topic).Partition(0).Log().Durable()
		acknowledged := s.model.partition(busyPartition).end()
		s.expect(durable >= acknowledged, "host %d has joined the ISR of %s with %d of %d acknowledged records",
			h.number, busyPartition, durable, acknowledged)
		s.count("joins under load", 1)
	}
}

// checkRecovery checks that, while the writes go on, all ISRs become full and stay so, and all nodes are ready. It then
// ends the writes.
func (w *busyWriter) checkRecovery() {
	s := w.sim
	s.runFor(aftermath)
	w.awaitRecovery("the last fault")
	w.slowestFollower().restart() // it may have joined while a fault held up the others
	w.awaitRecovery("a restart")
	before := s.model.partition(busyPartition).end()
	for range steadyTime / (20 * ms) {
		s.runFor(20 * ms)
		s.expect(s.unsteady() == "", "the cluster has recovered, but under load %s", s.unsteady())
	}
	for _, h := range s.hosts {
		current := s.runUntil(time.Second, func() bool { return !h.process.node.VoteIsBehind() })
		s.expect(current, "host %d is not ready under load: its metadata log is behind", h.number)
	}
	written := s.model.partition(busyPartition).end() - before
	s.expect(written >= int64(steadyTime/w.interval), "only %d records were written to %s in %v", written, busyPartition, steadyTime)
	s.count("recoveries under load", 1)
	w.stopped = true
}

func (w *busyWriter) awaitRecovery(since string) {
	s := w.sim
	recovered := func() bool { return s.converged() && s.unsteady() == "" }
	// Far from its coordinator, a share group with ordered keys works off its backlog slowly. It has time while it gets on.
	for finished := 0; finished < s.counts[sharedFinished]; {
		finished = s.counts[sharedFinished]
		s.runUntil(2*time.Second, recovered)
	}
	s.waitUntil(recovered, since+", under load", func() string { return s.unfinished() + "; " + s.unsteady() })
}

func (w *busyWriter) slowestFollower() *host {
	l := w.sim.layout
	state := w.sim.latestImage().Partition(busyPartition.Topic, 0)
	delay := func(id kafka.NodeID) time.Duration {
		if id == state.Leader {
			return 0
		}
		return l.roundTrips[l.sites[state.Leader]][l.sites[id]] + l.syncs[id]
	}
	slowest := slices.MaxFunc(state.Replicas, func(a, b kafka.NodeID) int { return cmp.Compare(delay(a), delay(b)) })
	return w.sim.hosts[slowest]
}

// unsteady describes a node that is not ready, or returns "". As for the readiness probe, replicas that a move adds do not count.
func (s *simulation) unsteady() (what string) {
	for _, h := range s.hosts {
		if !h.serves() || !h.process.node.InService() || len(h.process.node.HungDisks()) > 0 {
			return fmt.Sprintf("host %d is not in service", h.number)
		}
	}
	s.latestImage().Topics(func(topic *metadata.Topic) bool {
		for _, p := range topic.Partitions {
			for _, id := range p.Replicas {
				if !slices.Contains(p.ISR, id) && !slices.Contains(p.Adding, id) {
					what = fmt.Sprintf("host %d is out of the ISR of %s-%d", id, topic.Name, p.Number)
				}
			}
		}
		return what == ""
	})
	return what
}
