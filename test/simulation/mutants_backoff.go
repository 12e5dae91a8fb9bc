package simulation

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// backoffBug is a leader's memory of the followers that it has removed, and of when they may return.
type backoffBug map[removedFollower]time.Time

type removedFollower struct {
	topic                  kafka.TopicID
	partition, leaderEpoch int32
	follower               kafka.NodeID
}

// holdOutFollowers makes the backoff of a removed follower apply even if the partition needs it. It takes the proposals that
// would add the follower out of a request, so that the leader has to send them again.
func (p *process) holdOutFollowers(request kmsg.Request) {
	r, ok := request.(*kmsg.AlterPartitionRequest)
	if !ok {
		return
	}
	if p.backoffs == nil {
		p.backoffs = backoffBug{}
	}
	for i := range r.Topics {
		t := &r.Topics[i]
		t.Partitions = slices.DeleteFunc(t.Partitions, func(proposal kmsg.AlterPartitionRequestTopicPartition) bool {
			return p.comesTooSoon(t.TopicID, &proposal)
		})
	}
}

// comesTooSoon notes whom a proposal removes, and reports whether it adds a follower that was removed in the last ten seconds.
func (p *process) comesTooSoon(topic kafka.TopicID, proposal *kmsg.AlterPartitionRequestTopicPartition) (tooSoon bool) {
	state := p.node.Image().TopicByID(topic).Partition(proposal.Partition)
	if state == nil {
		return false
	}
	for _, id := range state.Replicas {
		key, was := removedFollower{topic, proposal.Partition, proposal.LeaderEpoch, id}, slices.Contains(state.ISR, id)
		is := slices.ContainsFunc(proposal.NewEpochISR, func(m kmsg.AlterPartitionRequestTopicPartitionNewEpochISR) bool {
			return kafka.NodeID(m.BrokerID) == id
		})
		if was && !is {
			p.backoffs[key] = p.Now().Add(10 * time.Second)
		}
		tooSoon = tooSoon || is && !was && p.Now().Before(p.backoffs[key])
	}
	return tooSoon
}
