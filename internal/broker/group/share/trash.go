package share

import (
	"fmt"

	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// While the trash has a deleted topic, the share coordinator keeps its states, and each group keeps its list of the topic's
// partitions. A restore copies the states to the new topic id and lists them as initialized, before any member sees the topic.

// RestoreStates starts those copies for the groups that lack them. It returns the groups that have them, and a phrase for each
// of the others.
func (m *Machine) RestoreStates(d *decision, from, to kafka.TopicID, ends []int64) (restored, pending []string) {
	for _, id := range m.GroupIDs() {
		g, ok := m.Group(id).(*shareGroup)
		switch {
		case !ok || len(g.partitions.initialized[from]) == 0:
		case len(g.partitions.initialized[to]) > 0:
			restored = append(restored, id)
		default:
			phrase := fmt.Sprintf("the progress of the share group %s is not copied yet", id)
			if g.copyError != kafka.None {
				phrase = fmt.Sprintf("%s: %v", phrase, g.copyError)
			}
			pending = append(pending, phrase)
			if m.changingState[id] == nil {
				g.copyStates(d, from, to, ends)
			}
		}
	}
	return restored, pending
}

func (g *shareGroup) copyStates(d *decision, from, to kafka.TopicID, ends []int64) {
	m, epoch, numbers := g.machine, g.epoch, g.partitions.initialized[from]
	sources := g.keys(g.partitions.initialized.partitions(from))
	m.changeState(d, g.id, func(done func([]kafka.ErrorCode)) {
		m.config.States.Copy(sources, to, ends, epoch, done)
	}, func(d *decision, g *shareGroup, codes []kafka.ErrorCode) kafka.ErrorCode {
		if g.copyError = member.FirstError(codes...); g.copyError != kafka.None {
			return g.copyError
		}
		next := g.partitions.clone()
		next.initialized[to] = numbers
		next.remember(m.nameOf, topicSet{to: numbers})
		d.Append(g.partitionsRecord(next))
		return kafka.None
	}, func(kafka.ErrorCode) {})
}

// nameOf returns the name of a topic whose states the share coordinator keeps.
func (m *Machine) nameOf(id kafka.TopicID) (name string, ok bool) {
	if m.config.Kept != nil {
		return m.config.Kept(id)
	}
	return m.Topics.NameOf(id)
}
