package replica

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/isr"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// alterPartitionVersion is the version of AlterPartition that leaders send. It carries topic ids and the broker epoch
// of each ISR member (KIP-903).
const alterPartitionVersion = 3

// proposalRetryDelay is the delay before an unanswered proposal is resent.
const proposalRetryDelay = 50 * time.Millisecond

// proposed is one partition's proposal.
type proposed struct {
	partition *Partition
	proposal  *isr.Proposal
}

// proposals sends proposed ISRs to the controller. A request contains all current proposals, and only one request is in
// flight at a time.
//
// An unanswered proposal is retried, unless the partition has withdrawn it. The retry carries the proposal's original
// broker epochs. With newer epochs, the ISR could include a broker that has restarted since the leader checked that
// broker's log.
type proposals struct {
	manager *Manager
	loop    loop.Loop
	queue   []proposed
	sending bool // a request is in flight, or a retry is pending
	closed  bool
}

// add sends a proposal as soon as possible.
func (s *proposals) add(p proposed) {
	s.loop.Do(func() {
		s.queue = append(s.queue, p)
		s.send()
	})
}

func (s *proposals) send() {
	if s.sending || s.closed || s.manager.alterPartition == nil {
		return
	}
	var batch []proposed
	for _, p := range s.queue {
		if p.partition.isCurrent(p.proposal) {
			batch = append(batch, p)
		}
	}
	s.queue = nil
	if len(batch) == 0 {
		return
	}
	s.sending = true
	s.manager.alterPartition(s.manager.alterRequest(batch), func(r *kmsg.AlterPartitionResponse, err error) {
		s.loop.Do(func() { s.answered(batch, r, err) })
	})
}

// alterRequest returns the request for a batch of proposals.
func (m *Manager) alterRequest(batch []proposed) *kmsg.AlterPartitionRequest {
	r := kmsg.NewPtrAlterPartitionRequest()
	r.Version = alterPartitionVersion
	r.BrokerID, r.BrokerEpoch = int32(m.node), m.ownEpoch()
	topics := map[kafka.TopicID]int{}
	for _, p := range batch {
		at, ok := topics[p.partition.TopicID]
		if !ok {
			at = len(r.Topics)
			topics[p.partition.TopicID] = at
			t := kmsg.NewAlterPartitionRequestTopic()
			t.TopicID = p.partition.TopicID
			r.Topics = append(r.Topics, t)
		}
		q := kmsg.NewAlterPartitionRequestTopicPartition()
		q.Partition, q.LeaderEpoch, q.PartitionEpoch = p.partition.TopicPartition.Partition, p.proposal.LeaderEpoch, p.proposal.PartitionEpoch
		for i, id := range p.proposal.ISR {
			member := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
			member.BrokerID, member.BrokerEpoch = int32(id), p.proposal.BrokerEpochs[i]
			q.NewEpochISR = append(q.NewEpochISR, member)
		}
		r.Topics[at].Partitions = append(r.Topics[at].Partitions, q)
	}
	return r
}

// answered handles refused proposals, and resends those that the controller has neither accepted nor refused. An
// accepted proposal is cleared when the new ISR arrives in the metadata.
func (s *proposals) answered(batch []proposed, r *kmsg.AlterPartitionResponse, err error) {
	s.sending = false
	if err != nil || r.ErrorCode != 0 {
		s.retry(batch)
		return
	}
	codes := map[kafka.TopicID]map[int32]kafka.ErrorCode{}
	for _, t := range r.Topics {
		of := map[int32]kafka.ErrorCode{}
		codes[t.TopidID] = of
		for _, p := range t.Partitions {
			of[p.Partition] = kafka.ErrorCode(p.ErrorCode)
		}
	}
	var left []proposed
	for _, p := range batch {
		code, ok := codes[p.partition.TopicID][p.partition.TopicPartition.Partition]
		switch {
		case !ok, code == kafka.NotController, code == kafka.RequestTimedOut, code == kafka.UnknownServerError, code == kafka.OperationNotAttempted:
			left = append(left, p)
		case code == kafka.IneligibleReplica:
			p.partition.refuseProposal(p.proposal)
		}
		// All other errors mean that the controller has newer metadata, which will reach this node.
	}
	if len(left) > 0 {
		s.retry(left)
		return
	}
	s.send()
}

// retry resends a batch after a delay.
func (s *proposals) retry(batch []proposed) {
	s.sending = true
	s.loop.After(proposalRetryDelay, func() {
		s.sending = false
		s.queue = append(batch, s.queue...)
		s.send()
	})
}

func (s *proposals) close() { s.loop.Do(func() { s.closed = true }) }

// isCurrent reports whether a proposal is still the partition's current one.
func (p *Partition) isCurrent(proposal *isr.Proposal) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lead != nil && p.lead.Proposal == proposal
}

func (p *Partition) refuseProposal(proposal *isr.Proposal) {
	var done completions
	p.mu.Lock()
	if p.lead != nil {
		p.lead.Refused(proposal)
		p.propose(&done)
	}
	p.mu.Unlock()
	done.run()
}

// CheckReplicas proposes new ISRs that drop followers that have fallen behind and add those that have caught up. It
// also looks for damaged replicas on this node.
func (m *Manager) CheckReplicas() {
	m.checkDamage()
	m.checkStrays()
	m.Partitions(m.proposals.check)
	m.followerNews.log(m.logger, m.lag)
}

// check applies the time limits to a partition's followers.
func (s *proposals) check(p *Partition) {
	var done completions
	p.mu.Lock()
	p.propose(&done)
	s.manager.followerNews.collect(p)
	p.mu.Unlock()
	done.run()
}

// checkAt calls check at a deadline, unless an earlier call is due. The partition's lock is held.
func (s *proposals) checkAt(p *Partition, deadline, now time.Time) {
	if due := p.lead.nextCheck; due.After(now) && !due.After(deadline) {
		return
	}
	p.lead.nextCheck = deadline
	s.loop.After(deadline.Sub(now), func() { s.check(p) })
}
