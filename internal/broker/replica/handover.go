package replica

// A leader acknowledges a batch with acks=1 before any follower has it. If another replica is elected at that moment, the
// former leader truncates the batch. After a failure, nothing can prevent that. But most changes of leader are planned, and
// are announced to the leader with a call of HandOver. The leader then stops appending such batches, and answers when every
// replica that could succeed it has those that it has acknowledged. Followers take no part, so they may run any version.
//
// The batches that arrive meanwhile are refused, but their responses wait for the next leader epoch. An earlier response
// could not name the new leader, and clients would back off for up to seconds. Appending the batches and delaying their
// acknowledgement would be safe too, but a producer's retry would then often write them twice.
//
// Other batches are appended as usual. Those with acks=all are safe anyway, and those with acks=0 would not be sent again.
//
// No message ends a handover whose election does not take place, for example because the controller has failed. But time
// alone proves nothing: the election may wait for its commit, or behind other metadata that this node is slow to apply. So after
// wire.HandoverLifetime, the leader catches up with all that the controller has decided. If its epoch has not ended then, it goes
// on. If it cannot catch up, it goes on too, as any leader does without a controller, but it counts and logs the risk.

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/broker/isr"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// handoverPoll is how often a handover looks at the followers' progress.
	handoverPoll = 2 * time.Millisecond
	// outcomePatience is how long a leader tries to learn the outcome. It covers the election of another controller.
	outcomePatience = 10 * time.Second
)

// handover is a partition's state between HandOver and the next leader epoch. The partition's lock guards it.
type handover struct {
	epoch   int32         // the last leader epoch that it applies to; this node may not have reached it yet
	call    *handoverCall // the latest, whose expiry ends the handover
	refused []*Staged     // their responses wait for the end of the handover
}

// handoverCall is one call of HandOver. It is used on the manager's loop for delayed work.
type handoverCall struct {
	manager   *Manager
	all       []*Partition
	behind    []*Partition // those whose followers lack records
	overdue   bool
	stopTimer func()
	done      func()
}

// HandOver prepares partitions that this node leads for the election of another leader. It calls done when their followers
// have all acknowledged records, or after wire.MaxHandoverWait.
func (m *Manager) HandOver(ending []wire.Leadership, done func()) {
	m.delayed.Do(func() {
		call := &handoverCall{manager: m, done: done}
		call.stopTimer = m.after(wire.MaxHandoverWait, func() { call.overdue = true })
		for _, l := range ending {
			if p := m.TopicByID(l.Topic).Partition(l.Partition); p != nil {
				p.beginHandover(call, l.Epoch)
				call.all = append(call.all, p)
			}
		}
		m.after(wire.HandoverLifetime, call.askForOutcome)
		call.behind = slices.Clone(call.all)
		call.poll()
	})
}

func (c *handoverCall) poll() {
	c.behind = slices.DeleteFunc(c.behind, (*Partition).isHandedOver)
	switch {
	case len(c.behind) == 0:
		c.stopTimer()
		c.done()
	case c.overdue:
		c.giveUp()
		c.done()
	default:
		c.manager.after(handoverPoll, c.poll)
	}
}

func (c *handoverCall) giveUp() {
	c.manager.Stats.HandoverTimeouts.Add(int64(len(c.behind)))
	c.manager.logger.Warn("followers did not catch up before a change of leader: records with acks=1 may be lost",
		"partitions", len(c.behind), "first", c.behind[0].TopicPartition.String())
}

// forEachPending calls f, under the partition's lock, for each handover that has neither ended nor been renewed by a later call.
// It removes the other partitions from c.all.
func (c *handoverCall) forEachPending(f func(*Partition, *completions)) {
	c.all = slices.DeleteFunc(c.all, func(p *Partition) bool {
		var done completions
		defer done.run()
		p.mu.Lock()
		defer p.mu.Unlock()
		isPending := p.handover != nil && p.handover.call == c && p.role != roleDeleted
		if isPending {
			f(p, &done)
		}
		return !isPending
	})
}

func (c *handoverCall) askForOutcome() {
	c.keepAnswering()
	if len(c.all) == 0 {
		return
	}
	m := c.manager
	m.logger.Info("refusing records with acks=1 until the outcome of a handover is known",
		"partitions", len(c.all), "first", c.all[0].TopicPartition.String())
	m.awaitDecisions(outcomePatience, func(known bool) {
		m.delayed.Do(func() { c.expire(known) })
	})
}

// keepAnswering releases the refusals of a long handover from time to time. They hold up the later responses on their
// connections, and another node may already name the new leader.
func (c *handoverCall) keepAnswering() {
	c.forEachPending(func(p *Partition, done *completions) { p.handover.answer(done) })
	if len(c.all) > 0 && !c.manager.stopped.Load() {
		c.manager.after(wire.MaxHandoverWait, c.keepAnswering)
	}
}

// expire ends the handovers that no election has ended.
func (c *handoverCall) expire(isOutcomeKnown bool) {
	m := c.manager
	var resumed []*Partition
	c.forEachPending(func(p *Partition, done *completions) {
		if p.handover.epoch == wire.AllEpochs {
			return
		}
		p.endHandover(done)
		if p.role == roleLeader {
			resumed = append(resumed, p)
		}
	})
	if !isOutcomeKnown && len(resumed) > 0 {
		m.Stats.HandoverTimeouts.Add(int64(len(resumed)))
		m.logger.Warn("leader goes on without knowing the outcome of its handover: records with acks=1 may be lost",
			"partitions", len(resumed), "first", resumed[0].TopicPartition.String())
	}
}

func (p *Partition) beginHandover(call *handoverCall, epoch int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if epoch < p.leaderEpoch {
		return
	}
	if p.handover == nil {
		p.handover = new(handover)
	}
	p.handover.epoch = max(p.handover.epoch, epoch)
	p.handover.call = call
}

// isHandedOver reports whether the election has nothing to wait for.
func (p *Partition) isHandedOver() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.handover == nil || p.leads(-1) != kafka.None {
		return true
	}
	return p.watermark.Load() >= p.lead.Acknowledged || p.successorsHave(p.lead.Acknowledged)
}

// successorsHave reports whether all followers that the controller may elect have the records below an offset. The
// partition's lock is held.
func (p *Partition) successorsHave(end int64) bool {
	all := true
	check := func(f *isr.Follower) { all = all && max(f.End, f.Durable) >= end }
	p.lead.Maximal(check)
	for _, id := range p.state.ELR {
		if f := p.lead.Follower(id); f != nil && p.manager.Image().Broker(id).Active() {
			check(f)
		}
	}
	return all
}

// endHandover lets the partition append all batches again, if it still leads. The partition's lock is held.
func (p *Partition) endHandover(done *completions) {
	p.handover.answer(done)
	p.handover = nil
}

// answer releases the responses to the refused batches. h may be nil.
func (h *handover) answer(done *completions) {
	if h != nil {
		done.batches = append(done.batches, h.refused...)
		h.refused = nil
	}
}

// refuseAcksOne refuses the batches with acks=1 during a handover, and returns the others. The partition's lock is held.
func (p *Partition) refuseAcksOne(batches []*Staged, appends []*storage.Append) ([]*Staged, []*storage.Append) {
	kept, keptAppends := batches[:0], appends[:0]
	later := completions{batches: p.handover.refused}
	for _, s := range batches {
		if s.request.Acks == 1 {
			p.refuse(s, kafka.NotLeaderOrFollower, &later)
			continue
		}
		kept, keptAppends = append(kept, s), append(keptAppends, &s.Append)
	}
	p.handover.refused = later.batches
	return kept, keptAppends
}
