package simulation

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A cluster that recovers after the last fault may still have stood still for no reason. So the busy writer also checks this,
// in the midst of the faults: while enough replicas are connected and caught up, a write with acks=all succeeds within the
// time that it takes to detect a failure. The rule does not ask who is in the ISR, because that is the nodes' own opinion.

// detectionTime covers the longest of broker.session.timeout.ms and replica.lag.time.max.ms, and the change of the ISR.
const detectionTime = aftermath

// stall is a time in which no write has succeeded, although the same processes could have committed one.
type stall struct {
	since        time.Time
	acknowledged int64
	able         []*process // see ableToCommit
}

// checkLiveness must be called before each write.
func (w *busyWriter) checkLiveness() {
	s := w.sim
	now, acknowledged, able := s.world.Now(), s.model.partition(busyPartition).end(), w.ableToCommit()
	if able == nil || acknowledged != w.stall.acknowledged || !slices.Equal(able, w.stall.able) {
		w.stall = stall{since: now, acknowledged: acknowledged, able: able}
		return
	}
	if now.Sub(w.stall.since) > detectionTime {
		s.logPartition(busyPartition)
		s.expect(false, "no write to %s has succeeded for %v, although %d replicas are connected and caught up; the ISR is %v",
			busyPartition, detectionTime, len(able)-1, w.state.ISR)
	}
}

// ableToCommit returns the active controller, the leader, and the followers that work and have all acknowledged records. It
// returns nil if they are not enough, or if the writer itself waits for another node.
func (w *busyWriter) ableToCommit() []*process {
	s, controller := w.sim, w.sim.workingController()
	if controller == nil || w.state == nil || w.state.Leader == kafka.NoNode {
		return nil
	}
	leader := s.hosts[w.state.Leader]
	if !leader.worksWith(controller) || w.waitsForOtherThan(leader) {
		return nil
	}
	able := []*process{controller.process, leader.process}
	for _, id := range w.state.Replicas {
		if h := s.hosts[id]; h != leader && h.worksWith(leader) && h.worksWith(controller) && w.isCaughtUp(h) {
			able = append(able, h.process)
		}
	}
	required, _ := strconv.Atoi(cmp.Or(leader.config["min.insync.replicas"], "2"))
	if len(able)-1 < required {
		return nil
	}
	return able
}

func (w *busyWriter) isCaughtUp(h *host) bool {
	p := h.process.node.Replicas.TopicNamed(busyPartition.Topic).Partition(0)
	return p != nil && p.Log() != nil && p.Log().Durable() >= w.sim.model.partition(busyPartition).end()
}

// waitsForOtherThan reports whether the writer may send nothing until another host has answered.
func (w *busyWriter) waitsForOtherThan(leader *host) bool {
	return len(w.queues[0].unacked) >= maxBusyWrites && slices.ContainsFunc(w.sim.hosts, func(h *host) bool {
		return h != leader && w.conns[h] != nil && len(w.conns[h].pending) > 0
	})
}

// workingController returns the host of the active controller, if it works with most voters. Otherwise, it returns nil.
func (s *simulation) workingController() *host {
	for _, h := range s.hosts {
		if !h.works() {
			continue
		}
		quorum, lead := h.process.node.Quorum(), 0 // of the working voters over the others
		for _, m := range quorum.Members {
			switch {
			case !m.Voter:
			case m.Node != kafka.NoNode && s.hosts[m.Node].worksWith(h):
				lead++
			default:
				lead--
			}
		}
		if quorum.Leads && lead > 0 {
			return h
		}
	}
	return nil
}

// works reports whether no fault affects the host's node, its disk or its name.
func (h *host) works() bool {
	if !h.serves() || h.process.Paused() || h.sim.network.IsStale(h.address()) {
		return false
	}
	return h.slowdown == 1 && h.hung == nil && h.faults.fullDir == "" && !h.faults.occurred
}

// worksWith reports whether both hosts work, and no fault affects the network between them.
func (h *host) worksWith(other *host) bool {
	s, a, b := h.sim, h.address().Host, other.address().Host
	isClear := func(from, to string) bool { return !s.network.IsCut(from, to) && s.delayed[[2]string{from, to}] == 0 }
	return h.works() && other.works() && isClear(a, b) && isClear(b, a)
}

// loseFollowersInTurn pauses one follower of the busy partition until it has left the ISR. Soon after its return, the other one
// dies or hangs for longer than it takes to detect that. No new fault begins meanwhile.
func (i *injector) loseFollowersInTurn() {
	s := i.sim
	followers := s.inSyncFollowers(s.busy.state)
	if len(followers) < 2 || !followers[0].worksWith(followers[1]) {
		return
	}
	order := s.rand.Perm(2)
	first, second := followers[order[0]], followers[order[1]]
	s.fault("followers in turn", "hosts %d and %d", first.number, second.number)
	i.inTrial = true
	pause := s.between(1200*ms, 2*time.Second)
	first.process.pause(pause)
	next := pause + s.between(100*ms, time.Second)
	outage := detectionTime + s.between(time.Second, 3*time.Second)
	s.after(next, func() {
		if second.works() && !i.stopped && s.corrupted == nil {
			i.loseFor(second, outage)
		}
	})
	s.after(next+outage, func() { i.inTrial = false })
}

func (i *injector) loseFor(h *host, d time.Duration) {
	if i.sim.rand.IntN(2) == 0 {
		i.sim.fault("pause", "host %d", h.number)
		h.process.pause(d)
		return
	}
	i.sim.fault("kill", "host %d, for %v", h.number, d)
	h.process.exit()
	h.startAfter(d)
}

func (s *simulation) inSyncFollowers(p *metadata.Partition) (followers []*host) {
	if p == nil {
		return nil
	}
	for _, id := range p.ISR {
		if id != p.Leader {
			followers = append(followers, s.hosts[id])
		}
	}
	return followers
}
