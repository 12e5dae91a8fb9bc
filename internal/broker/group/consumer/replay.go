package consumer

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregorhq/gregor/internal/broker/group/member"
)

// replayConsumer applies a consumer group record. A group's records can appear in any order, because the log is
// compacted.
func (m *Machine) replayConsumer(r member.Record) {
	key := &kbin.Reader{Src: r.Key[2:]}
	id := key.String()
	g, ok := m.Group(id).(*consumerGroup)
	switch {
	case !key.Ok(), r.Value != nil && len(r.Value) < 2:
		return
	case !ok && r.Value == nil:
		return // the group was deleted, or replaced by a classic group
	case !ok:
		m.DropGroup(id)
		g = newConsumerGroup(m, id)
		m.AddGroup(g)
	}
	g.replay(r)
}

func (g *consumerGroup) replay(r member.Record) {
	key := &kbin.Reader{Src: r.Key}
	kind, _, name := key.Int16(), key.String(), ""
	switch kind {
	case keyConsumerMember, keyMemberTarget, keyMemberAssignment, keyRegex:
		name = key.String()
	}
	value := &kbin.Reader{Src: r.Value}
	switch {
	case !key.Ok():
	case r.Value == nil:
		g.replayTombstone(kind, name)
	case value.Int16() == 0:
		g.replayValue(kind, name, value)
	}
}

// replayValue applies a record that is not a tombstone. name is the member id or the regular expression in its key.
func (g *consumerGroup) replayValue(kind int16, name string, value *kbin.Reader) {
	switch kind {
	case keyConsumerGroup:
		g.replayEpoch(value)
	case keyTarget:
		g.replayTarget(value)
	case keyRegex:
		g.replayRegex(name, value)
	case keyConsumerMember, keyMemberTarget, keyMemberAssignment:
		known := g.members[name] != nil
		m := g.addMember(name)
		g.replayMember(kind, m, value)
		switch {
		case !g.machine.Leading() || g.machine.Group(g.id) != g:
		case !known:
			g.startTimers(m)
		case kind == keyMemberAssignment:
			g.limitRevocation(m)
		}
	}
}

func (g *consumerGroup) replayMember(kind int16, m *consumerMember, value *kbin.Reader) {
	switch kind {
	case keyConsumerMember:
		g.replayMetadata(m, value)
	case keyMemberTarget:
		g.replayMemberTarget(m, value)
	case keyMemberAssignment:
		g.replayMemberAssignment(m, value)
	}
}

func (g *consumerGroup) replayTombstone(kind int16, name string) {
	m := g.members[name]
	switch {
	case kind == keyConsumerGroup:
		g.machine.RemoveGroup(g.id)
	case kind == keyRegex:
		g.setRegex(name, nil)
	case m == nil:
	case kind == keyConsumerMember:
		g.removeMember(m)
	case kind == keyMemberTarget:
		m.target = nil
		g.countMember(m)
	case kind == keyMemberAssignment:
		g.setAssignment(m, memberAssignment{})
	}
}
