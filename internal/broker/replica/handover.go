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
// No message ends a handover whose election does not take place, for example because the controller has failed. It expires.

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
	// handoverLifetime covers the wait for the followers, and the commit of the election.
	handoverLifetime = wire.MaxHandoverWait + 2*time.Second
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
		m.after(handoverLifetime, call.expire)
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

func (c *handoverCall) expire() {
	c.all = slices.DeleteFunc(c.all, func(p *Partition) bool { return p.expireHandover(c) })
	if len(c.all) > 0 {
		c.manager.after(wire.MaxHandoverWait, c.expire)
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

// expireHandover ends the handover, unless a later call has renewed it. It returns false if that has to wait, because the node
// is applying the election, which takes a while for many partitions.
func (p *Partition) expireHandover(call *handoverCall) bool {
	latest := p.manager.Image().TopicByID(p.TopicID).Partition(p.Partition)
	var done completions
	p.mu.Lock()
	steppingDown := p.role == roleLeader && latest != nil && latest.Leader != p.manager.node
	if p.handover != nil && p.handover.call == call && !steppingDown {
		p.endHandover(&done)
	}
	p.mu.Unlock()
	done.run()
	return !steppingDown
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
