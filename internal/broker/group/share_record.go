package group

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregorhq/gregor/internal/broker/assign"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file encodes and replays the records of share groups. They are encoded like the records of consumer groups.

const (
	keyShareMember       = 10 // the metadata of a member
	keyShareGroup        = 11 // the group epoch
	keyShareTarget       = 12 // the assignment epoch
	keyShareMemberTarget = 13 // the target assignment of a member
	keyShareAssignment   = 14 // the current assignment of a member
	keySharePartitions   = 15 // the partitions that have state in the share coordinator
)

func (g *shareGroup) epochRecord(epoch int32, metadataHash int64) Record {
	value := kbin.AppendInt64(kbin.AppendInt32([]byte{0, 0}, epoch), metadataHash)
	return Record{Key: consumerKey(keyShareGroup, g.id), Value: appendTags(value, nil, nil)}
}

func (g *shareGroup) memberRecord(m *shareMember) Record {
	value := kbin.AppendCompactNullableString([]byte{0, 0}, nullable(m.rackID))
	value = kbin.AppendCompactString(kbin.AppendCompactString(value, m.clientID), m.clientHost)
	return Record{Key: consumerKey(keyShareMember, g.id, m.id),
		Value: appendTags(appendStrings(value, m.topics), nil, nil)}
}

func (g *shareGroup) memberTargetRecord(member string, target []assign.Partition) Record {
	value := appendPartitions([]byte{0, 0}, target)
	return Record{Key: consumerKey(keyShareMemberTarget, g.id, member), Value: appendTags(value, nil, nil)}
}

func (g *shareGroup) assignmentRecord(m *shareMember) Record {
	value := kbin.AppendInt32(kbin.AppendInt32([]byte{0, 0}, m.epoch), m.previousEpoch)
	value = appendPartitions(kbin.AppendInt8(value, int8(memberStable)), m.assigned)
	return Record{Key: consumerKey(keyShareAssignment, g.id, m.id), Value: appendTags(value, nil, nil)}
}

// partitionsRecord returns the record for the partitions that have state. It omits deleted topics, because the share
// coordinator deletes their state by itself.
func (g *shareGroup) partitionsRecord(p sharePartitions) Record {
	value := []byte{0, 0}
	for phase, set := range []topicSet{p.initializing, p.initialized, p.deleting} {
		ids := set.existing(g.machine.topics)
		value = kbin.AppendCompactArrayLen(value, len(ids))
		for _, id := range ids {
			name, _ := g.machine.topics.NameOf(id)
			value = kbin.AppendCompactString(kbin.AppendUuid(value, id), name)
			if phase < 2 { // topics are deleted as a whole
				value = kbin.AppendCompactArrayLen(value, len(set[id]))
				for _, number := range set[id] {
					value = kbin.AppendInt32(value, number)
				}
			}
			value = appendTags(value, nil, nil)
		}
	}
	return Record{Key: consumerKey(keySharePartitions, g.id), Value: appendTags(value, nil, nil)}
}

func readTopicSet(r *kbin.Reader, withPartitions bool) topicSet {
	set := topicSet{}
	for n := r.CompactArrayLen(); n > 0 && r.Ok(); n-- {
		id, _ := kafka.TopicID(r.Uuid()), r.CompactString()
		var numbers []int32
		if withPartitions {
			for range r.CompactArrayLen() {
				numbers = append(numbers, r.Int32())
			}
		}
		readTags(r)
		slices.Sort(numbers)
		set[id] = slices.Compact(numbers)
	}
	return set
}

// topicSet contains the sorted partition numbers of each of several topics. The slices are never changed.
type topicSet map[kafka.TopicID][]int32

func (s topicSet) contains(p assign.Partition) bool {
	_, ok := slices.BinarySearch(s[p.Topic], p.Number)
	return ok
}

// existing returns the topics of the set that still exist, sorted by id.
func (s topicSet) existing(topics Topics) []kafka.TopicID {
	ids := slices.SortedFunc(maps.Keys(s), func(a, b kafka.TopicID) int { return slices.Compare(a[:], b[:]) })
	return slices.DeleteFunc(ids, func(id kafka.TopicID) bool { _, ok := topics.NameOf(id); return !ok })
}

// replayShare applies a share group record. A group's records can appear in any order, because the log is compacted.
func (m *Machine) replayShare(r Record) {
	key, value := &kbin.Reader{Src: r.Key}, &kbin.Reader{Src: r.Value}
	kind, id, member := key.Int16(), key.String(), ""
	if kind == keyShareMember || kind == keyShareMemberTarget || kind == keyShareAssignment {
		member = key.String()
	}
	g, ok := m.groups[id].(*shareGroup)
	switch {
	case !key.Ok(), r.Value == nil && !ok:
	case r.Value == nil:
		g.replayTombstone(kind, member)
	case value.Int16() == 0 && value.Ok():
		if !ok {
			m.dropGroup(id)
			g = newShareGroup(m, id)
			m.addGroup(g)
		}
		g.replayValue(kind, member, value)
	}
}

func (g *shareGroup) replayValue(kind int16, member string, r *kbin.Reader) {
	switch kind {
	case keyShareGroup:
		if epoch, hash := r.Int32(), r.Int64(); r.Ok() {
			setEpoch(g.machine, &g.epoch, epoch)
			g.metadataHash = hash
		}
	case keyShareTarget:
		if epoch, at := readTarget(r); r.Ok() {
			g.assignmentEpoch, g.assignedAt = epoch, at
		}
	case keySharePartitions:
		if p := (sharePartitions{readTopicSet(r, true), readTopicSet(r, true), readTopicSet(r, false)}); r.Ok() {
			g.setPartitions(p)
		}
	default:
		g.replayMember(kind, member, r)
	}
}

func (g *shareGroup) setPartitions(p sharePartitions) {
	g.use(p.size() - g.partitions.size())
	g.partitions, g.topicsVersion = p, 0
}

func (g *shareGroup) replayMember(kind int16, id string, r *kbin.Reader) {
	m := g.members[id]
	if m == nil {
		m = &shareMember{id: strings.Clone(id), session: new(deadline)}
		g.members[m.id] = m
		if g.machine.leading {
			g.renewSession(m)
		}
	}
	next := *m
	switch kind {
	case keyShareMember:
		next.rackID = optional(r.CompactNullableString())
		next.clientID, next.clientHost, next.topics = r.CompactString(), r.CompactString(), sortNames(readStrings(r))
	case keyShareMemberTarget:
		next.target = readPartitions(r)
	case keyShareAssignment:
		next.epoch, next.previousEpoch, _ = r.Int32(), r.Int32(), r.Int8()
		next.assigned = readPartitions(r)
	}
	if r.Ok() {
		*m = next
	}
	g.countMember(m)
}

func (g *shareGroup) replayTombstone(kind int16, member string) {
	m := g.members[member]
	switch {
	case kind == keyShareGroup:
		g.machine.removeGroup(g.id)
	case kind == keySharePartitions:
		g.setPartitions(sharePartitions{})
	case m == nil:
	case kind == keyShareMember:
		m.session.clear()
		delete(g.members, m.id)
		g.use(-m.bytes)
	case kind == keyShareMemberTarget:
		m.target = nil
		g.countMember(m)
	case kind == keyShareAssignment:
		m.epoch, m.previousEpoch, m.assigned = 0, 0, nil
		g.countMember(m)
	}
}
